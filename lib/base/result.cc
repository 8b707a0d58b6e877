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

Error::Error(ErrorCode code, std::string message, ErrorCause cause, int system_error) noexcept
    : code_(code), cause_(cause), system_error_(static_cast<int16_t>(system_error)), message_(std::move(message)) {}
Error::Error(ErrorCode code, const char* message) : Error(code, std::string(message)) {}
Error::Error(const Error& other) = default;
Error::Error(Error&& other) noexcept = default;
Error& Error::operator=(const Error& other) = default;
Error& Error::operator=(Error&& other) noexcept = default;
Error::~Error() = default;

Error Error::with_message(std::string message) const { return {code_, std::move(message), cause_, system_error_}; }
Error Error::with_context(const std::string& context) const { return with_message(context + ": " + message_); }

Result<void>::Result(const Error& error) : error_(error), ok_(false) {}
Result<void>::Result(Error&& error) noexcept : error_(std::move(error)), ok_(false) {}

}  // namespace litefs
