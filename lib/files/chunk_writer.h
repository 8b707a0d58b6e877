// Puts the chunks that a round has read into the archive, and drops those that nothing uses.
//
// SHA-256 and SQLite are too slow to keep up with a busy file. So its chunks are *spooled*: they go to a scratch file,
// and a placeholder stands for their hash. Only those in the round's last reading are hashed and stored. Such a chunk
// overwrites the one that it succeeds, so the archive's commit has only the pages that differ.
//
// A chunk that the disk has no room for is its file's error, kNoSpace. If it is spooled, it is the round's.
//
// Thread rule: one thread.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "files/archive_room.h"
#include "files/event_queue.h"

namespace litefs {

// Entries that a round is going to commit. Without a value, the path leaves the archive.
using StagedEntries = std::map<std::string, std::optional<FileEntry>>;

class ChunkWriter {
 public:
  static constexpr uint64_t kTransactionBytesMax = uint64_t{8} << 20;

  // Without `checks_room`, it writes until the disk is full.
  ChunkWriter(EventQueue& queue, const DatabasePlace& place, bool checks_room)
      : queue_(queue), scratch_directory_(place.data_dir), room_(queue, place, checks_room) {}

  // Both outlive the round.
  void begin(Archive& archive, const ArchiveRound& head);
  // Before a file is read, as what has been stored of it takes its room for good. kNoSpace: the bytes between the two
  // offsets would not fit. Those that the archive has do not count.
  Status check_room(const Place& place, int file, uint64_t begin, uint64_t end);
  // Both answer what stands for the chunk in FileEntry::content.
  Result<std::string> store(ByteView chunk);
  Result<std::string> spool(ByteView chunk);
  // Without it, spool() stores. Answers the former setting.
  bool exchange_spooling(bool spools) { return std::exchange(spools_, spools); }
  // Tells the archive's errors from those of a file.
  const Status& outcome() const { return outcome_; }

  // Replaces the placeholders in the entries.
  Status hash_spooled(StagedEntries& staged);
  // Replaces those that hash_spooled() has met. False: there are others.
  bool resolve(std::string& hashes) const;
  // Stores their chunks. The caller puts the entries in the same transaction. `pinned` chunks have no entry, and stay.
  Status store_spooled(const StagedEntries& staged, std::set<std::string> pinned);
  std::set<std::string>& maybe_unused() { return maybe_unused_; }
  Status drop_unused(const std::set<std::string>& pinned);
  // The next drop_unused() looks at all chunks, as a failed round or another primary may have left some.
  void doubt_uses() { knows_unused_ = false; }
  void release_scratch() { scratch_.reset(); }

 private:
  struct Spooled {
    uint64_t offset = 0;
    size_t size_bytes = 0;
    std::string hash{};  // empty until hash_spooled()
  };

  Result<uint64_t> estimate_new_bytes(const Place& place, int file, uint64_t begin, uint64_t end);
  Status refuse_if_lacking(const Result<uint64_t>& lack_bytes);
  Status note(const Status& of_archive);
  Status add(const std::string& hash, ByteView chunk);
  Status write(const std::string& hash, ByteView chunk);
  Result<ByteView> read_spooled(const Spooled& spooled);

  EventQueue& queue_;
  const std::string scratch_directory_;
  ArchiveRoom room_;
  Archive* archive_ = nullptr;
  const ArchiveRound* head_ = nullptr;
  Status outcome_;
  bool spools_ = true;
  uint64_t uncommitted_bytes_ = 0;
  Descriptor scratch_;
  uint64_t scratch_bytes_ = 0;
  Bytes buffer_;
  std::map<std::string, Spooled> spooled_;  // by placeholder
  std::set<std::string> maybe_unused_;
  bool knows_unused_ = false;
};

}  // namespace litefs
