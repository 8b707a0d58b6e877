// A verification that a command has asked for, as lines of JSON:
//
//   {"bytes", "total_bytes"}   how far it is, of all databases together
//   {"name", "ok", …}          what was found in one database (docs/reference/commands.md has the members)
//   {"end": true}              all is there
//
// Thread rule: one worker at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "db/page_verifier.h"
#include "node/database_catalog.h"

namespace litefs {

// A PageVerifier that wakes a database at rest, and lets it rest again at its own end.
class WakingVerifier {
 public:
  WakingVerifier(DatabaseCatalog& catalog, std::shared_ptr<Database> database)
      : catalog_(catalog), database_(std::move(database)), pages_(database_) {}

  // As PageVerifier::step().
  Status step(uint64_t bytes_max);
  Database& database() { return *database_; }
  const PageVerifier& pages() const { return pages_; }

 private:
  DatabaseCatalog& catalog_;
  const std::shared_ptr<Database> database_;
  PageVerifier pages_;
  bool was_resting_ = false;
};

class VerifyWork {
 public:
  // `name` empty: all databases.
  VerifyWork(Store& store, DatabaseCatalog& catalog, std::string name)
      : store_(store), catalog_(catalog), name_(std::move(name)) {}
  // The next line; empty behind the last. kBusy: call again in a moment. kNotFound, of the first call: there is no such
  // database.
  Result<Bytes> next();

 private:
  Status begin();
  std::string progress();
  std::string result(const Status& checked);

  Store& store_;
  DatabaseCatalog& catalog_;
  const std::string name_;
  bool has_begun_ = false;
  bool has_ended_ = false;
  std::vector<std::shared_ptr<Database>> left_;  // the last one is next
  std::optional<WakingVerifier> verifier_;
  uint64_t done_bytes_ = 0;  // of the databases before the present one
  uint64_t total_bytes_ = 0;
  int busy_calls_ = 0;
};

}  // namespace litefs
