#include "vfs/answers.h"

namespace litefs {
namespace {

std::string& refusal() {
  thread_local std::string text;
  return text;
}

}  // namespace

int refuse(int code, const std::string& file, const std::string& why) {
  try {
    refusal() = file + ": " + why;
  } catch (const std::bad_alloc&) {
    // The code is answered all the same.
  }
  sqlite3_log(code, "litefs: %s: %s", file.c_str(), why.c_str());
  return code;
}

std::string last_refusal() { return refusal(); }

void forget_refusal() { refusal().clear(); }

// sqlite3_is_interrupted() needs SQLite 3.41. The parser asks the same at white space, and calls no callback for it.
bool is_interrupted(sqlite3* db) {
  sqlite3_stmt* none = nullptr;
  return sqlite3_prepare_v2(db, " ", 1, &none, nullptr) == SQLITE_INTERRUPT;
}

int open_code(const Error& error) {
  switch (error.code()) {
    case ErrorCode::kTimedOut:
    case ErrorCode::kBusy: return SQLITE_BUSY;
    case ErrorCode::kReadOnly: return SQLITE_READONLY;
    case ErrorCode::kNoSpace: return SQLITE_FULL;
    default: return SQLITE_CANTOPEN;
  }
}

int io_code(const Error& error, int io_code) {
  if (error.code() == ErrorCode::kOutcomeUnknown) return kOutcomeUnknownCode;
  return error.code() == ErrorCode::kNoSpace ? SQLITE_FULL : io_code;
}

}  // namespace litefs
