#include "db/apply/last_state.h"

#include <sys/stat.h>

#include <memory>
#include <optional>

#include "db/kept/deleted_states.h"
#include "env/new_inode.h"
#include "sqlite/file_owner.h"
#include "sqlite/header.h"
#include "sqlite/journal.h"

namespace litefs {
namespace {

Status clone_or_copy(File& from, File& to) { return to.clone_from(from).ok() ? Status() : copy_content(from, to); }

}  // namespace

LastState::LastState(CommittedState& state, const char* why)
    : env_(state.env), paths_(state.paths), shared_pages_(state.shared_pages) {
  if (!env_.deleted || !env_.deleted->is_on() || !state.is_open()) return;
  const ControlState& control = state.control();
  manifest_.database = paths_.name();
  manifest_.database_id = control.id.value != 0 ? control.id : DatabaseId{env_.random.nonzero_u64()};
  manifest_.kept_wall_ms = env_.clock.wall_ms();
  manifest_.why = why;
  manifest_.position = control.current.position;
  // The file of a stopped database may hold anything.
  if (!state.status.not_stopped().ok()) manifest_.position.checksum = Checksum();
  manifest_.page_size = valid_page_size(control.page_size) ? control.page_size : kPageBytesMax;
  manifest_.size_pages = control.current.size_pages;
  image_path_ = lost_image_path(deleted_directory(env_.data_dir), deleted_key(manifest_));
  // The deletion may be tried more than once. If this try fails, it removes its files: they must not be an earlier
  // one's.
  const Result<bool> is_kept = env_.files.exists(image_path_);
  is_wanted_ = !is_kept.ok() || !is_kept.value();
  if (is_kept.ok()) return;
  manifest_.database_id = DatabaseId{env_.random.nonzero_u64()};
  image_path_ = lost_image_path(deleted_directory(env_.data_dir), deleted_key(manifest_));
}

LastState::~LastState() {  // NOLINT(bugprone-exception-escape): only for lack of memory
  if (is_unfinished_) env_.deleted->remove_files(deleted_key(manifest_));
}

void LastState::attempt(const std::function<Status()>& step) {
  if (!is_wanted_) return;
  const Status done = step();
  if (done.ok()) return;
  is_wanted_ = false;
  env_.log.warning("the database's last state is not kept").kv("database", paths_.name()).error(done.error());
}

void LastState::add_companions() {
  attempt([this]() -> Status {
    const char* suffix = TRY(journal_is_hot(env_.files, paths_.journal())) ? "-journal" : "-wal";
    const std::unique_ptr<File> file = TRY(env_.files.open_if_there(paths_.database() + suffix, OpenMode::kReadOnly));
    const uint64_t size_bytes = file ? TRY(file->info()).size_bytes : 0;
    return size_bytes == 0 ? Status() : write(suffix, size_bytes, [&](File& to) { return clone_or_copy(*file, to); });
  });
}

void LastState::keep_file(Keep keep) {
  if (keep == Keep::kNothing) return;
  attempt([&]() -> Status {
    const std::unique_ptr<File> file = TRY(env_.files.open_if_there(paths_.database(), OpenMode::kReadOnly));
    const FileInfo info = file ? TRY(file->info()) : FileInfo();
    if (!S_ISREG(info.mode) || info.size_bytes == 0) return {};
    if (keep == Keep::kMove && info.links == 1) {
      TRY(env_.deleted->admit(written_bytes_ + info.size_bytes, 0));
      is_moved_ = publish(paths_.database()).ok();
    }
    if (!is_moved_) copy_file(*file);
    return {};
  });
}

void LastState::keep_named(Keep keep) {
  if (keep != Keep::kNothing) add_companions();
  keep_file(keep);
}

void LastState::leave_inode() {
  if (!is_moved_) return;
  const Status copied = move_to_new_inode(env_.files, image_path_, image_path_ + "-part");
  if (copied.ok()) return;
  static_cast<void>(env_.files.remove_if_there(image_path_ + "-part").ok());
  env_.log.warning("the database's last state stays locked until its connections are closed")
      .kv("database", paths_.name())
      .error(copied.error());
}

void LastState::add_wal(File& wal, const WalAnchor& end, bool with_rest) {
  shared_pages_.save_all_from(&wal, nullptr);
  attempt([&]() -> Status {
    uint8_t bytes[kWalHeaderBytes];
    const std::optional<WalHeader> header = TRY(WalHeader::parse(ByteView(bytes, TRY(wal.read_at(0, bytes)))));
    if (!header || header->salts != end.salts) return {};
    return write("-wal", TRY(wal.info()).size_bytes, [&](File& to) -> Status {
      TRY(clone_or_copy(wal, to));
      return with_rest ? Status() : to.truncate(header->frame_offset(end.frame + 1));
    });
  });
}

void LastState::keep_copy(File& file) {
  shared_pages_.save_all_from(nullptr, &file);
  copy_file(file);
}

void LastState::copy_file(File& file) {
  attempt([&]() -> Status {
    const FileInfo info = TRY(file.info());
    return write_image(info.size_bytes, info.permissions(), [&](File& to) { return clone_or_copy(file, to); });
  });
}

void LastState::keep_content(ByteView content, const Permissions& permissions) {
  attempt([&] { return write_image(content.size(), permissions, [&](File& to) { return to.write_at(0, content); }); });
  if (image_path_.empty() || !shared_pages_.any()) return;
  const Result<std::unique_ptr<File>> image = env_.files.open(image_path_, OpenMode::kReadOnly);
  if (image.ok()) shared_pages_.save_all_from(nullptr, image.value().get());
}

Status LastState::write(const char* suffix, uint64_t size_bytes, const Writer& writer) {
  written_bytes_ += size_bytes;
  TRY(env_.deleted->admit(written_bytes_, size_bytes));
  is_unfinished_ = true;
  TRY(env_.files.remove_if_there(image_path_ + suffix));
  return writer(*TRY(env_.files.open(image_path_ + suffix, OpenMode::kCreateNew)));
}

Status LastState::write_image(uint64_t size_bytes, const Permissions& permissions, const Writer& writer) {
  if (size_bytes == 0) return {};
  TRY(write("-part", size_bytes, writer));
  static_cast<void>(give_permissions(env_.files, image_path_ + "-part", permissions).ok());
  return publish(image_path_ + "-part");
}

Status LastState::publish(const std::string& path) {
  is_unfinished_ = true;
  for (const std::string& part : {image_path_ + "-wal", image_path_ + "-journal", path}) {
    const std::unique_ptr<File> file = TRY(env_.files.open_if_there(part, OpenMode::kReadOnly));
    if (file) TRY(file->sync());
  }
  const std::string directory = directory_of(image_path_);
  TRY(env_.files.write_atomically(lost_manifest_path(directory, deleted_key(manifest_)), manifest_.encode()));
  TRY(env_.files.rename(path, image_path_));
  is_unfinished_ = false;
  static_cast<void>(env_.files.sync_directory(directory).ok());  // the file has moved in any case
  env_.deleted->add(manifest_);
  env_.log.info("the database's last state is kept; 'litefs kept list' shows it").kv("database", paths_.name());
  return {};
}

}  // namespace litefs
