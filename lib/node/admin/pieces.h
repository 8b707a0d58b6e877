// A long answer that is produced piece by piece, such as an export or a verification.
//
// Thread rule: one thread at a time, which may wait for a disk.
#pragma once

#include <chrono>
#include <functional>
#include <utility>

#include "base/bytes.h"
#include "base/result.h"
#include "env/runtime.h"

namespace litefs {

struct Pieces {
  // Returns the next piece, or an empty one after the last. kBusy: call again after a pause. Copies of this function
  // share one position.
  std::function<Result<Bytes>()> next;
  // Encodes an error that comes after the first piece as the last piece. Null: the format cannot carry errors.
  Bytes (*failure)(const Error& error) = nullptr;
};

// Limits the wait for one piece. A database is busy while a transaction in a rollback mode writes its pages.
class PieceRetries {
 public:
  static constexpr std::chrono::milliseconds kPause{20};

  // Whether to ask for the piece again after kPause.
  bool should_retry(const Result<Bytes>& piece) {
    const bool is_busy = !piece.ok() && piece.error().code() == ErrorCode::kBusy;
    waited_ = is_busy ? waited_ + kPause : std::chrono::milliseconds(0);
    return is_busy && waited_ <= kWaitMax;
  }

 private:
  static constexpr std::chrono::seconds kWaitMax{60};
  std::chrono::milliseconds waited_{0};
};

// Passes all pieces to `take` on the caller's thread. `take` gets an empty piece before each retry, so that it can
// cancel the wait by returning an error.
inline Status read_pieces(const Pieces& pieces, Runtime& runtime, const std::function<Status(ByteView)>& take) {
  PieceRetries retries;
  for (bool has_begun = false;;) {
    const Result<Bytes> piece = pieces.next();
    if (retries.should_retry(piece)) {
      TRY(take({}));
      runtime.sleep_for(PieceRetries::kPause);
      continue;
    }
    if (!piece.ok())
      return has_begun && pieces.failure != nullptr ? take(pieces.failure(piece.error())) : piece.error();
    if (piece.value().empty()) return {};
    has_begun = true;
    TRY(take(piece.value()));
  }
}

}  // namespace litefs
