// One pass over a database, while applications go on writing: each page is compared with its stored checksum, and then
// those with the position's checksum. Nodes at one position have one checksum, so those that pass have the same pages.
//
// It changes nothing, and its memory does not grow with the database. It does not cover page 1's local bytes, nor what
// the file has under a newer frame of the WAL. Thread rule: one thread at a time, which may do disk I/O.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "db/page_copier.h"

namespace litefs {

class PageVerifier {
 public:
  explicit PageVerifier(std::shared_ptr<Database> database) : database_(std::move(database)), copier_(database_) {}

  // Goes on for about this many bytes. At the end the database's status names all damage that is known and still
  // there. kBusy: something is in the way, and the next call goes on. kTimedOut: that has been so for kPatienceMs.
  Status step(uint64_t bytes_max);
  bool is_done() const { return is_done_; }
  uint64_t checked_bytes() const { return checked_bytes_; }
  const Damage& damage() const { return damage_; }

 private:
  static constexpr int64_t kPatienceMs = 30'000;

  // Answers the bytes that it has read.
  Result<uint64_t> check_piece();
  Status finish();

  const std::shared_ptr<Database> database_;
  PageCopier copier_;
  Pgno next_ = 1;
  uint64_t checked_bytes_ = 0;
  bool follows_damage_ = false;
  std::optional<int64_t> busy_since_ms_;
  Damage damage_;
  bool is_done_ = false;
};

}  // namespace litefs
