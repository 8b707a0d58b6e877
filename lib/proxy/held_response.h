// The parts of a response that may not go to the client yet, in their order.
//
// Any part may tell of a commit, so each one waits for the output gate. The waits of the parts that are held overlap.
// So the proxy reads far ahead, and a download passes the gate in a few round trips. Thread rule: the proxy's loop.
#pragma once

#include <algorithm>
#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "http/parser.h"

namespace litefs {

class HeldResponse {
 public:
  struct Part {
    std::optional<ResponseHead> head{};
    BodyLength body_bytes{};  // that the head announces
    Bytes body{};
    bool is_end = false;
  };

  // Each response may hold so much.
  static constexpr size_t kOwnBytesMax = 1u << 20;
  // It may hold up to so much while all responses together stay below their limit.
  static constexpr size_t kReadAheadBytesMax = 32u << 20;
  static constexpr size_t kAllBytesMax = 64u << 20;

  // `all_bytes` counts what all responses hold.
  explicit HeldResponse(std::shared_ptr<size_t> all_bytes) : all_bytes_(std::move(all_bytes)) {}
  ~HeldResponse() { clear(); }
  HeldResponse(const HeldResponse&) = delete;
  HeldResponse& operator=(const HeldResponse&) = delete;

  // Answers the part's number.
  uint64_t add(Part part) {
    size_bytes_ += part.body.size();
    *all_bytes_ += part.body.size();
    parts_.push_back(std::move(part));
    return first_ + parts_.size() - 1;
  }
  // This part may go, and so may those before it.
  void allow(uint64_t number) { allowed_end_ = std::max(allowed_end_, number + 1); }
  // Whether the part is here, and may not go yet.
  bool holds(uint64_t number) const { return number >= std::max(first_, allowed_end_); }
  // The next part, if it may go.
  std::optional<Part> take() {
    if (parts_.empty() || first_ >= allowed_end_) return std::nullopt;
    Part part = std::move(parts_.front());
    parts_.pop_front();
    size_bytes_ -= part.body.size();
    *all_bytes_ -= part.body.size();
    ++first_;
    return part;
  }
  // Drops all parts. Their numbers are not used again.
  void clear() {
    first_ += parts_.size();
    parts_.clear();
    *all_bytes_ -= std::exchange(size_bytes_, 0);
  }

  bool is_empty() const { return parts_.empty(); }
  bool has_room() const {
    return size_bytes_ <= kOwnBytesMax || (size_bytes_ <= kReadAheadBytesMax && *all_bytes_ <= kAllBytesMax);
  }
  ResponseHead* head() { return parts_.empty() || !parts_.front().head ? nullptr : &*parts_.front().head; }

 private:
  const std::shared_ptr<size_t> all_bytes_;
  std::deque<Part> parts_;
  uint64_t first_ = 0;  // the number of the first part
  uint64_t allowed_end_ = 0;
  size_t size_bytes_ = 0;
};

}  // namespace litefs
