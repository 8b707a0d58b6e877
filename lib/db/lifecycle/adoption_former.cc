// What a database held before an application began to copy another file over it. Such a copy begins by cutting the
// database's file to nothing, which deletes the database; and it may turn out to be no database, or never end.
//
//   1. The content is copied to the file `former`. A crash here: the database is untouched, and `former` is put aside.
//   2. The database is deleted, and its file emptied (Adoption::empty_file). A crash from here on: where the next start
//      finds no content under the database's name, once an unfinished copy is put aside, the former one is back.
//   3. The copy becomes the database (adoption.cc), and `former` is removed. Or the copy was none, and what is in
//      `former` becomes a new database.
#include "db/lifecycle/adoption.h"
#include "db/state/rejected_files.h"

namespace litefs {

Status Adoption::copy_to_former() {
  TRY(copy_to_load(paths_.database()));
  TRY(env_.files.rename(paths_.load(), paths_.former()));
  return env_.files.sync_directory(paths_.meta());
}

Status Adoption::keep_former() {
  CaptureLock lock(state_.mutex);
  TRY(state_.usable());
  const Status kept = copy_to_former();
  if (kept.ok()) return {};
  static_cast<void>(env_.files.remove_if_there(paths_.load()).ok());
  if (kept.error().code() != ErrorCode::kNoSpace) return kept;
  return Error(ErrorCode::kNoSpace, "there is no room to keep the content of '" + paths_.name() +
                                        "' until another is in its place: remove the database first");
}

Result<std::string> Adoption::put_former_aside() {
  const RejectedName name{env_.data_dir, paths_.name(), env_.clock.wall_ms()};
  return keep_rejected_file(env_.files, name, paths_.former());
}

Status Adoption::end_former(FormerContent becomes) {
  CaptureLock lock(state_.mutex);
  if (!TRY(env_.files.exists(paths_.former()))) return {};
  if (becomes != FormerContent::kDropped) {
    const bool is_free = state_.current().size_pages == 0;
    Status back = Error(ErrorCode::kBusy, is_free ? "others have the database open" : "a new one is in its place");
    if (is_free && becomes == FormerContent::kBack) back = bring_back_file();
    if (is_free && becomes == FormerContent::kBackUnderLock) back = bring_back_content();
    if (back.ok()) {
      env_.log.warning("nothing was copied over a database: it has its former content again")
          .kv("database", paths_.name());
    } else {
      const std::string kept = TRY(put_former_aside());
      env_.log.error("nothing was copied over a database, whose former content is kept aside")
          .kv("database", paths_.name())
          .kv("kept", kept)
          .error(back.error());
    }
  }
  TRY(env_.files.remove_if_there(paths_.former()));
  return env_.files.sync_directory(paths_.meta());
}

Status Adoption::bring_back_file() {
  TRY(state_.usable());
  TRY(check_alone());
  files_.file.reset();
  TRY(env_.files.rename(paths_.former(), paths_.database()));
  Status back = env_.files.sync_directory(directory_of(paths_.database()));
  if (back.ok()) back = adopt_file();
  if (!back.ok() && state_.current().size_pages == 0) {
    files_.file.reset();
    TRY(env_.files.rename(paths_.database(), paths_.former()));
  }
  env_.observer.file_removed(paths_.name());
  return state_.current().size_pages != 0 ? Status() : back;
}

// Into the file that others have open.
Status Adoption::bring_back_content() {
  TRY(state_.usable());
  TRY(check_alone());
  const std::unique_ptr<File> from = TRY(env_.files.open(paths_.former(), OpenMode::kReadOnly));
  const std::unique_ptr<File> file = TRY(env_.files.open(paths_.database(), OpenMode::kReadWrite));
  TRY(begin_copy_mark());
  Status back = file->truncate(0);
  if (back.ok() && !file->clone_from(*from).ok()) back = copy_content(*from, *file);
  if (back.ok()) back = file->sync();
  if (back.ok()) back = end_copy_mark();
  if (back.ok()) back = adopt_file();
  if (back.ok() || state_.current().size_pages != 0) return {};
  TRY(file->truncate(0));
  TRY(end_copy_mark());
  return back;
}

Status Adoption::recover_former() {
  if (!TRY(env_.files.exists(paths_.former()))) return {};
  Result<FileInfo> there = env_.files.info(paths_.database());
  if (!there.ok() && there.error().code() != ErrorCode::kNotFound) return there.error();
  if (there.ok() && there.value().size_bytes != 0) {
    // The copy, or what an application has made before the copy came: nothing tells which.
    const std::string kept = TRY(put_former_aside());
    env_.log.warning("a database that was to be copied over has new content, and its former content is kept aside")
        .kv("database", paths_.name())
        .kv("kept", kept);
  } else {
    // Of a transaction in the empty file: it would cut the former content to nothing.
    TRY(env_.files.remove_if_there(paths_.journal()));
    TRY(env_.files.rename(paths_.former(), paths_.database()));
    TRY(env_.files.sync_directory(directory_of(paths_.database())));
    env_.log.warning("a copy over a database was not finished: it has its former content again")
        .kv("database", paths_.name());
  }
  return env_.files.sync_directory(paths_.meta());
}

}  // namespace litefs
