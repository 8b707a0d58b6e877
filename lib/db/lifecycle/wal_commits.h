// The states to which the commits of a WAL lead, while nobody uses the database's files. After a power cut the change
// log may end at any of them. Thread rule: under the capture mutex.
#pragma once

#include <unordered_map>
#include <utility>
#include <vector>

#include "db/capture/on_disk.h"

namespace litefs {

class WalCommits {
 public:
  struct Commit {
    uint32_t frame = 0;  // 0: the file without the WAL
    Pgno size_pages = 0;
    Checksum checksum;
    size_t changes = 0;  // how many of changes_ lead there
  };

  // Reads the whole WAL. The page sums are those of its end, as rehash() leaves them.
  static Result<WalCommits> read(CommittedState& state, const OnDisk& disk) REQUIRES(capture_mutex);

  // In order, the file without the WAL first.
  const std::vector<Commit>& all() const { return all_; }
  // Makes the page sums those of that state, and answers it. They are in doubt until the position follows.
  Result<ControlPoint> go_back(const Commit& commit, const Position& position) const REQUIRES(capture_mutex);

 private:
  WalCommits(CommittedState& state, const OnDisk& disk) : state_(state), disk_(disk) {}
  Status read_all() REQUIRES(capture_mutex);
  Result<Checksum> hash_of(Pgno pgno) REQUIRES(capture_mutex);
  Status resize(Pgno size_pages) REQUIRES(capture_mutex);
  Status commit(const std::vector<std::pair<Pgno, Checksum>>& pages, Pgno size_pages) REQUIRES(capture_mutex);

  CommittedState& state_;
  const OnDisk& disk_;
  std::vector<Commit> all_;
  std::vector<std::pair<Pgno, Checksum>> changes_;  // by all commits
  std::unordered_map<Pgno, Checksum> in_file_;      // of pages whose sums tell another state's
  // While it is read: the state behind the last commit.
  std::unordered_map<Pgno, Checksum> now_;
  Pgno size_pages_ = 0;
  Checksum checksum_;
};

}  // namespace litefs
