#include "backup/write/upload_record.h"

#include "base/bytes.h"

namespace litefs {
namespace {

constexpr size_t kUploadRecordBytes = 3 * sizeof(uint64_t);

}  // namespace

UploadRecord::UploadRecord(const BackupEnvironment& environment, const std::string& data_dir)
    : env_(environment), path_(path_in(data_dir)) {
  const Result<Bytes> bytes = env_.files.read_all(path_, kUploadRecordBytes);
  if (!bytes.ok() || bytes.value().size() != kUploadRecordBytes) return;
  const auto field = [&](size_t index) { return load_le64(&bytes.value()[index * sizeof(uint64_t)]); };
  backup_ = field(0);
  next_ = ObjectId::of(ObjectKind::kPack, field(1), field(2));
}

std::optional<ObjectId> UploadRecord::next_pack(uint64_t backup) const {
  return backup == backup_ ? std::optional(next_) : std::nullopt;
}

void UploadRecord::set_next_pack(uint64_t backup, ObjectId next) {
  if (backup_ != 0 && backup_ != backup)
    env_.log.warning("this node has uploaded to another backup before; if that is news, check backup.url");
  backup_ = backup;
  next_ = next;
  const Status written = write();
  if (!written.ok() && !has_failed_) env_.log.warning("cannot note how far the backup is").error(written.error());
  has_failed_ = !written.ok();
}

Status UploadRecord::write() {
  if (!file_) {
    file_ = TRY(env_.files.open(path_, OpenMode::kCreate));
    TRY(env_.files.sync_directory(directory_of(path_)));
  }
  Bytes bytes;
  ByteWriter out(bytes);
  for (const uint64_t field : {backup_, next_.run, next_.number()}) out.le64(field);
  TRY(file_->write_at(0, bytes));
  return file_->sync();
}

}  // namespace litefs
