#include "node/failover/last_holder_file.h"

#include <sstream>
#include <string_view>

#include "base/text.h"

namespace litefs {
namespace {

std::optional<LastHolder> parse_last_holder(const Bytes& bytes) {
  constexpr std::string_view kPledge = "pledge ", kAsked = "asked ";
  if (bytes.empty() || bytes.back() != '\n') return std::nullopt;
  std::istringstream lines(std::string(bytes.begin(), bytes.end()));
  LastHolder found;
  std::string line;
  if (!std::getline(lines, line) || !read_number(line, 10, found.epoch.value)) return std::nullopt;
  while (std::getline(lines, line)) {
    if (line.starts_with(kPledge)) {
      found.pledge = line.substr(kPledge.size());
    } else if (line == "held 0" || line == "held 1") {
      found.holds_application = line == "held 1";
    } else if (!line.starts_with(kAsked) || !read_number(line.substr(kAsked.size()), 10, found.resumable.value)) {
      return std::nullopt;
    }
  }
  return found;
}

}  // namespace

Status LastHolderFile::read() {
  constexpr size_t kBytesMax = 4096;
  const Result<FileInfo> info = files_.info(path_);
  if (!info.ok()) return info.error().code() == ErrorCode::kNotFound ? Status() : info.error();
  stored_.reset();
  if (info.value().size_bytes <= kBytesMax) stored_ = parse_last_holder(TRY(files_.read_all(path_, kBytesMax)));
  set(stored_.value_or(LastHolder{.resumable = LastHolder::kUnknownEpoch}));
  if (!stored_) {
    log_.warning("a file is damaged, so this node leads only after it has reached the lease's store")
        .kv("file", path_)
        .kv("to_mend", "if you have run 'litefs app stop' or 'start' while that store was away, repeat it");
  }
  MutexLock lock(mutex_);
  stored_resumable_ = stored_.value_or(LastHolder()).resumable;
  return {};
}

LastHolder LastHolderFile::get() const {
  MutexLock lock(mutex_);
  return content_;
}

void LastHolderFile::set(const LastHolder& content) {
  MutexLock lock(mutex_);
  content_ = content;
  if (!content.pledge.empty()) may_have_pledge_ = true;
}

bool LastHolderFile::may_have_pledge() const {
  MutexLock lock(mutex_);
  return may_have_pledge_;
}

Epoch LastHolderFile::stored_resumable() const {
  MutexLock lock(mutex_);
  return stored_resumable_;
}

Status LastHolderFile::store() {
  const LastHolder content = get();
  if (const Status written = content == stored_ ? Status() : write(content); !written.ok()) {
    if (stored_) log_.warning("cannot note whether this node has last held the lease").error(written.error());
    stored_.reset();
    return written;
  }
  stored_ = content;
  MutexLock lock(mutex_);
  may_have_pledge_ = !content.pledge.empty() || !content_.pledge.empty();
  stored_resumable_ = content.resumable;
  return {};
}

Status LastHolderFile::write(const LastHolder& content) {
  if (content == LastHolder()) {
    TRY(files_.remove_if_there(path_));
    return files_.sync_directory(directory_);
  }
  std::string text = std::to_string(content.epoch.value) + "\n";
  if (!content.pledge.empty()) text += "pledge " + content.pledge + "\n";
  if (content.resumable != Epoch()) text += "asked " + std::to_string(content.resumable.value) + "\n";
  if (content.holds_application) text += *content.holds_application ? "held 1\n" : "held 0\n";
  return files_.write_atomically(path_, as_bytes(text));
}

}  // namespace litefs
