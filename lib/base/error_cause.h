// What a caller must tell from other errors of the same code. No caller decides by the wording of a message.
//
// A cause is not stored. A job's child sends it, and a node names it to local commands (web/answers.h).
#pragma once

#include <cstdint>

#include "base/result.h"

namespace litefs {

enum class ErrorCause : uint8_t {
  kNone,
  kDamagedPage,     // a page does not match its checksum, so reading it again is of no use
  kBrokenDatabase,  // waiting does not help the database: an import has to delete it first
  kHandoffLater,    // the primary cannot hand off now, but soon
  kNeedsToken,      // the node asks for a token, and none was given
  kMissingKey,      // the configuration lacks a key
  kSqlError,        // SQLITE_ERROR: the statement or the schema is at fault
  kBadImport,       // an import's file or name is at fault, so trying again is of no use
  kNoBackup,        // the store has answered, and has no backup
  kNotKept,         // a deletion could not keep the database's last state
  kImported,        // an import has failed after its commit, so the database has the new content
  kNotFollowed,     // a commit has come before the node has taken in the database's new or replaced file
};

inline Error bad_import(ErrorCode code, std::string message) {
  return {code, std::move(message), ErrorCause::kBadImport};
}

}  // namespace litefs
