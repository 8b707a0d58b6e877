// Decides whether databases that a primary cannot read may hold commits that no replica has (output_gate.h).
//
// Applications can commit to a file that is fenced, stopped or refused, and the node cannot capture that. So the times
// of the file and its WAL decide. A file is *excused* while it has not been written since the node last captured all
// databases, since the node first became the primary, or since the link to it was made. One that has been written is a
// *gap* until the node can read it or it is gone.
//
// A gap is in the way of all output, as a client that repeats its request may find its write there. But once the node
// has reported the file, and has another database to serve, requests that have begun after its last write go on.
//
// Thread rule: one thread at a time, which may do disk I/O.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "db/store.h"
#include "env/file.h"

namespace litefs {

class UnreadableFiles {
 public:
  // What a capture of all databases has found.
  struct Capture {
    std::map<std::string, Error> unreadable{};      // by name
    std::map<std::string, std::string> reported{};  // FrontEnd::unreplicated()
    int64_t began_wall_ms = 0;
    int64_t first_term_wall_ms = 0;  // when the node first became the primary in this run
    // The commits to confirm may be of any age, so only a link that was never written through is excused.
    bool covers_past = false;
  };

  struct Gap {
    std::string name;
    Error why;
    int64_t written_wall_ms = INT64_MAX;  // it is not in the way of requests that have begun later
    int64_t copied_ns = 0;                // as in FileSharing
  };

  // `root`: the databases' directory, with a slash. `may_open`: a close() drops no lock of this process's SQLite.
  UnreadableFiles(FileSystem& files, Store& store, std::string root, bool may_open)
      : files_(files), store_(store), root_(std::move(root)), may_open_(may_open) {}

  std::vector<Gap> check(const Capture& capture);
  // As of the last check, but for one that covers the past and has found gaps.
  bool is_excused(const std::string& name) const { return excused_.contains(name); }

 private:
  // When the file was last written, in nanoseconds since 1970; 0 if it can hold no commit. Nothing: it is not excused.
  using Excuse = std::optional<int64_t>;

  Excuse excuse_file(const std::string& name, const Capture& capture);
  Excuse excuse_link(const std::string& name, const FileInfo& link, const Capture& capture);
  Excuse excuse_if_unwritten(const std::string& name, int64_t written_ns) const;
  int64_t last_write_wall_ms(const std::string& name);
  int64_t last_write_beside(const std::string& path);
  bool is_malformed(const std::string& path, uint64_t size_bytes);

  FileSystem& files_;
  Store& store_;
  const std::string root_;
  const bool may_open_;
  int64_t captured_ns_ = 0;     // what was written before this time is captured, a gap, or older than the first term
  bool is_first_check_ = true;  // none has counted yet
  std::map<std::string, int64_t> excused_;
  std::map<std::string, int64_t> gaps_;  // each with the time in ms of a write that its files' times may not show
};

}  // namespace litefs
