// Reads the application's files into chunks, and remembers enough of a file that is written in place to read it again
// quickly: a fast hash of each chunk, so that only the changed ones are stored.
//
// inotify does not tell where a file was written. A file of over 8 MB that has grown is *presumed* to be appended to if
// its first and last chunks are the same, and it is a log or has only grown so far. A whole reading follows later.
// Up to 128 MB there is no such presumption while the application has the file open as a store.
//
// Thread rule: one thread.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "files/application.h"
#include "files/chunk_writer.h"
#include "files/place.h"

namespace litefs {

class FileReader {
 public:
  struct Source {
    const std::string& path;
    const Place& place;
    int file = -1;
    FileStamp stamp;
    const FileEntry* stored = nullptr;  // of this very file, which has been written in place
    bool is_open = false;
    bool reads_all = false;
    bool is_named_as_log = false;
  };
  // One reading of a file.
  struct Reading {
    std::string hashes{};  // as FileEntry::content, with placeholders
    uint64_t size_bytes = 0;
    bool has_changed = true;  // since the reading before
    bool is_text = false;
    int appends = 0;  // that whole readings have found
    bool was_overwritten = false;

    bool only_grows() const;
  };

  FileReader(ChunkWriter& chunks, EventQueue& queue, Application* application);

  Result<Reading> read(const Source& source);
  // Stores the next few megabytes of a growing file.
  Status read_ahead(const Source& source);
  // How much of the file the last reading has had. Nothing: there is none.
  std::optional<uint64_t> size_read(const std::string& path) const;
  bool was_overwritten(const std::string& path) const;

  // Before a commit, when the entries have their hashes. Answers the chunks of pending files that no entry has.
  std::set<std::string> end_round(const StagedEntries& staged,
                                  const std::function<bool(const std::string& path)>& is_pending);
  // The archive may have lost the chunks that are remembered.
  void forget_chunks() { files_.clear(); }
  // The files whose presumed appends are due for a whole reading by that time.
  std::vector<std::string> presumed_files(int64_t until_ms) const;
  void end_presumption(const std::string& path) { presumed_.erase(path); }
  // By file_clock_ns(): all earlier changes have had a whole reading.
  int64_t verified_until_ns() const;

 private:
  struct Remembered : Reading {
    std::vector<uint64_t> fast_hashes{};  // of each chunk; 0: not known
    uint64_t tail_hash = 0;               // of all that follows the last whole chunk
    uint64_t inode = 0;
    int64_t read_ms = 0;
    bool is_open = false;
    bool is_in_place = false;
    bool is_stored = false;
  };
  struct Presumed {
    int64_t since_file_ns = 0;
    int64_t due_ms = 0;
  };

  Remembered recall(const Source& source) const;
  bool is_open_as_store(const Source& source) const;
  Result<bool> presumes_append(const Source& source, Remembered& before) const;
  Result<Remembered> read_from(const Source& source, const Remembered& before, size_t kept_chunks, bool may_spool);
  Status add_chunk(ByteView chunk, const Remembered& before, Remembered& next, bool may_spool);
  bool has_tail_of(const Remembered& before, ByteView chunk) const;
  uint64_t fast_hash(ByteView bytes) const;

  ChunkWriter& chunks_;
  EventQueue& queue_;
  Application* const application_;  // may be null
  const uint32_t seed_;             // strangers choose the bytes
  std::map<std::string, Remembered> files_;
  std::map<std::string, Presumed> presumed_;
};

}  // namespace litefs
