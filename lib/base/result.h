// Errors as values.
//
// What can fail at run time returns Result<T> (or Status, when there is no value). An Error is one of
// few codes, by which callers decide, and one sentence for people that says what was attempted on what.
// TRY(expression) yields the value or returns the error from the enclosing function; context is added
// by with_context. Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <new>
#include <optional>
#include <string>
#include <utility>

#include "base/check.h"

namespace litefs {

// A new code goes into error_code_name(), fuse/kernel/errno_table.cc, vfs/answers.cc, embed/c_api.cc and litefs.h, too.
enum class ErrorCode {
  kIo,              // the operating system refused; the message holds its reason
  kCorrupt,         // bytes from a disk or a peer do not mean what they must
  kNotFound,        // the named thing does not exist
  kExists,          // the named thing exists already
  kInvalid,         // a user's or caller's input is wrong
  kBusy,            // somebody else holds what is needed; trying later may help
  kNoSpace,         // a disk or a configured limit is full
  kReadOnly,        // this node does not take writes now
  kUnsupported,     // known and deliberately not done here
  kUnavailable,     // a peer, service or kernel feature is missing
  kDiverged,        // two histories disagree
  kTimedOut,        // a deadline passed
  kCancelled,       // the node is stopping
  kOutcomeUnknown,  // a commit has failed here, and may come about all the same
};
inline constexpr ErrorCode kErrorCodeLast = ErrorCode::kOutcomeUnknown;

const char* error_code_name(ErrorCode code);

// What a caller must tell from other errors of the same code (error_cause.h).
enum class ErrorCause : uint8_t;

// What makes or copies an error is not inline: thousands of places do that, and seldom.
class [[nodiscard]] Error {
 public:
  [[gnu::cold]] Error(ErrorCode code, std::string message, ErrorCause cause = {}, int system_error = 0) noexcept;
  [[gnu::cold]] Error(ErrorCode code, const char* message);
  [[gnu::cold]] Error(const Error& other);
  [[gnu::cold]] Error(Error&& other) noexcept;
  Error& operator=(const Error& other);
  Error& operator=(Error&& other) noexcept;
  ~Error();

  ErrorCode code() const { return code_; }
  ErrorCause cause() const { return cause_; }
  int system_error() const { return system_error_; }  // errno, or 0
  const std::string& message() const { return message_; }

  // The same error in other words; with_context() says "CONTEXT: MESSAGE".
  Error with_message(std::string message) const;
  Error with_context(const std::string& context) const;

 private:
  ErrorCode code_;
  ErrorCause cause_;
  int16_t system_error_;
  std::string message_;
};

// It holds a union, as a std::variant for each T takes much longer to compile.
template <class T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)), ok_(true) {}         // NOLINT: implicit on purpose
  Result(const Error& error) : error_(error), ok_(false) {}        // NOLINT
  Result(Error&& error) : error_(std::move(error)), ok_(false) {}  // NOLINT
  Result(const Result& other) : ok_(other.ok_) {
    if (ok_) {
      new (&value_) T(other.value_);
    } else {
      new (&error_) Error(other.error_);
    }
  }
  Result(Result&& other) noexcept : ok_(other.ok_) {
    if (ok_) {
      new (&value_) T(std::move(other.value_));
    } else {
      new (&error_) Error(std::move(other.error_));
    }
  }
  // By value, as the argument may be a part of this result.
  Result& operator=(Result other) noexcept {
    this->~Result();
    return *new (this) Result(std::move(other));
  }
  ~Result() {
    if (ok_) {
      value_.~T();
    } else {
      error_.~Error();
    }
  }

  bool ok() const { return ok_; }
  explicit operator bool() const { return ok(); }

  T& value() & {
    LITEFS_CHECK(ok());
    return value_;
  }
  const T& value() const& {
    LITEFS_CHECK(ok());
    return value_;
  }
  T&& value() && {
    LITEFS_CHECK(ok());
    return std::move(value_);
  }
  const Error& error() const {
    LITEFS_CHECK(!ok());
    return error_;
  }

 private:
  union {
    T value_;
    Error error_;
  };
  bool ok_;
};

// Result without a value. A default-constructed Status is success.
template <>
class [[nodiscard]] Result<void> {
 public:
  Result() : ok_(true) {}
  [[gnu::cold]] Result(const Error& error);      // NOLINT: implicit on purpose
  [[gnu::cold]] Result(Error&& error) noexcept;  // NOLINT
  Result(const Result& other) : ok_(other.ok_) {
    if (!ok_) new (&error_) Error(other.error_);
  }
  Result(Result&& other) noexcept : ok_(other.ok_) {
    if (!ok_) new (&error_) Error(std::move(other.error_));
  }
  Result& operator=(Result other) noexcept {
    this->~Result();
    return *new (this) Result(std::move(other));
  }
  ~Result() {
    if (!ok_) error_.~Error();
  }

  bool ok() const { return ok_; }
  explicit operator bool() const { return ok(); }
  void value() const { LITEFS_CHECK(ok()); }
  const Error& error() const {
    LITEFS_CHECK(!ok());
    return error_;
  }

 private:
  union {
    Error error_;
  };
  bool ok_;
};

using Status = Result<void>;

}  // namespace litefs

// Evaluates to the value of a Result, or returns its error from the enclosing function.
#define TRY(expression)                                            \
  __extension__({                                                  \
    auto litefs_try_result = (expression);                         \
    if (!litefs_try_result.ok()) return litefs_try_result.error(); \
    std::move(litefs_try_result).value();                          \
  })
