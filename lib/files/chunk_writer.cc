#include "files/chunk_writer.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <cerrno>
#include <vector>

#include "base/types.h"
#include "env/file.h"

namespace litefs {
namespace {

constexpr std::string_view kPlaceholderStart = "spooled chunk at";
constexpr uint64_t kScratchBytesMax = uint64_t{1} << 30;

}  // namespace

void ChunkWriter::begin(Archive& archive, const ArchiveRound& head) {
  archive_ = &archive;
  head_ = &head;
  outcome_ = {};
  uncommitted_bytes_ = scratch_bytes_ = 0;
  spooled_.clear();
}

Status ChunkWriter::add(const std::string& hash, ByteView chunk) {
  TRY(archive_->begin_writing(*head_));
  const size_t stored_bytes = TRY(archive_->add_chunk(hash, chunk)) ? chunk.size() : 0;
  if (stored_bytes != 0) maybe_unused_.insert(hash);
  queue_.add_progress(stored_bytes);
  uncommitted_bytes_ += stored_bytes;
  if (uncommitted_bytes_ + kChunkBytes <= kTransactionBytesMax) return {};
  uncommitted_bytes_ = 0;
  return archive_->commit();
}

Result<std::string> ChunkWriter::store(ByteView chunk) {
  std::string hash = chunk_hash(chunk);
  outcome_ = add(hash, chunk);
  TRY(outcome_);
  return hash;
}

Result<std::string> ChunkWriter::spool(ByteView chunk) {
  if (!scratch_.valid())
    scratch_ = Descriptor(open(scratch_directory_.c_str(), O_TMPFILE | O_RDWR | O_CLOEXEC, S_IRUSR | S_IWUSR));
  const bool is_written =
      scratch_bytes_ < kScratchBytesMax &&
      pwrite(scratch_.get(), chunk.data(), chunk.size(), static_cast<off_t>(scratch_bytes_)) == std::ssize(chunk);
  if (!is_written) return store(chunk);
  std::string placeholder = std::string(kPlaceholderStart) + hex16(scratch_bytes_);
  CHECK_EQ(placeholder.size(), kChunkHashBytes);
  spooled_[placeholder] = {scratch_bytes_, chunk.size()};
  scratch_bytes_ += chunk.size();
  return placeholder;
}

Result<ByteView> ChunkWriter::read_spooled(const Spooled& spooled) {
  buffer_.resize(spooled.size_bytes);
  errno = EIO;  // the cause of a short read
  if (pread(scratch_.get(), buffer_.data(), buffer_.size(), static_cast<off_t>(spooled.offset)) != std::ssize(buffer_))
    return errno_error(errno, "read a scratch file in " + scratch_directory_);
  queue_.add_progress();
  return ByteView(buffer_);
}

Status ChunkWriter::hash_spooled(StagedEntries& staged) {
  if (spooled_.empty()) return {};
  for (auto& [path, entry] : staged) {
    if (!entry || entry->kind != FileEntry::Kind::kFile) continue;
    for (size_t number = 0; number < count_chunks(entry->content); ++number) {
      const auto found = spooled_.find(hash_at(entry->content, number));
      if (found != spooled_.end()) found->second.hash = chunk_hash(TRY(read_spooled(found->second)));
    }
    const bool is_resolved = resolve(entry->content);
    CHECK(is_resolved);
  }
  return {};
}

bool ChunkWriter::resolve(std::string& hashes) const {
  for (size_t at = 0; at < hashes.size(); at += kChunkHashBytes) {
    if (!std::string_view(hashes).substr(at).starts_with(kPlaceholderStart)) continue;
    const auto found = spooled_.find(hashes.substr(at, kChunkHashBytes));
    if (found == spooled_.end() || found->second.hash.empty()) return false;
    hashes.replace(at, kChunkHashBytes, found->second.hash);
  }
  return true;
}

Status ChunkWriter::store_spooled(const StagedEntries& staged, std::set<std::string> pinned) {
  std::map<std::string, std::string> predecessors;  // by the hash of a spooled chunk
  for (const auto& [placeholder, spooled] : spooled_) predecessors[spooled.hash];
  if (predecessors.empty()) return {};
  for (const auto& [path, entry] : staged) {
    if (!entry || entry->kind != FileEntry::Kind::kFile) continue;
    const std::optional<FileEntry> old = TRY(archive_->find(path));
    for (size_t number = 0; number < count_chunks(entry->content); ++number) {
      const auto found = predecessors.find(*pinned.insert(hash_at(entry->content, number)).first);
      if (found != predecessors.end() && old && old->kind == entry->kind) found->second = hash_at(old->content, number);
    }
  }
  std::vector<Spooled> overwriting;
  for (const auto& [placeholder, spooled] : spooled_) {
    if (spooled.hash.empty()) continue;
    const std::string& predecessor = predecessors.at(spooled.hash);
    if (predecessor.empty() || pinned.contains(predecessor)) {
      TRY(add(spooled.hash, TRY(read_spooled(spooled))));
    } else {
      overwriting.push_back(spooled);
    }
  }
  // From here on nothing is committed, as the old entries lose their chunks.
  for (const Spooled& spooled : overwriting) {
    TRY(archive_->begin_writing(*head_));
    TRY(archive_->replace_chunk(predecessors.at(spooled.hash), spooled.hash, TRY(read_spooled(spooled))));
  }
  return {};
}

Status ChunkWriter::drop_unused(const std::set<std::string>& pinned) {
  if (!std::exchange(knows_unused_, true)) maybe_unused_.merge(TRY(archive_->unused_chunks()));
  for (const std::string& hash : std::exchange(maybe_unused_, {})) {
    if (pinned.contains(hash)) {
      maybe_unused_.insert(hash);
      continue;
    }
    TRY(archive_->begin_writing(*head_));
    TRY(archive_->drop_if_unused(hash));
    queue_.add_progress();
  }
  return {};
}

}  // namespace litefs
