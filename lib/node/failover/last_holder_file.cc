#include "node/failover/last_holder_file.h"

#include "base/text.h"

namespace litefs {

void LastHolderFile::read() {
  constexpr size_t kBytesMax = 32;
  const Result<Bytes> bytes = files_.read_all(path_, kBytesMax);
  if (!bytes.ok() || bytes.value().empty() || bytes.value().back() != '\n') return;
  const std::string digits(bytes.value().begin(), bytes.value().end() - 1);
  if (uint64_t number = 0; read_number(digits, 10, number)) epoch_ = stored_ = Epoch{number};
}

void LastHolderFile::store() {
  const Epoch epoch = epoch_;
  if (epoch == stored_) return;
  const Status written = write(epoch);
  if (written.ok()) stored_ = epoch;
  if (!written.ok()) log_.warning("cannot note whether this node has last held the lease").error(written.error());
}

Status LastHolderFile::write(Epoch epoch) {
  if (epoch != Epoch()) return files_.write_atomically(path_, as_bytes(std::to_string(epoch.value) + "\n"));
  TRY(files_.remove_if_there(path_));
  return files_.sync_directory(directory_);
}

}  // namespace litefs
