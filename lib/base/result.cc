#include "base/result.h"

namespace litefs {

const char* error_code_name(ErrorCode code) {
  switch (code) {
    case ErrorCode::kIo: return "io";
    case ErrorCode::kCorrupt: return "corrupt";
    case ErrorCode::kNotFound: return "not found";
    case ErrorCode::kExists: return "exists";
    case ErrorCode::kInvalid: return "invalid";
    case ErrorCode::kBusy: return "busy";
    case ErrorCode::kNoSpace: return "no space";
    case ErrorCode::kReadOnly: return "read only";
    case ErrorCode::kUnsupported: return "unsupported";
    case ErrorCode::kUnavailable: return "unavailable";
    case ErrorCode::kDiverged: return "diverged";
    case ErrorCode::kTimedOut: return "timed out";
    case ErrorCode::kCancelled: return "cancelled";
    case ErrorCode::kOutcomeUnknown: return "outcome-unknown";
  }
  return "unknown";
}

}  // namespace litefs
