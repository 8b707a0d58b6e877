// The keys below `changes` (docs/develop/changes.md). Thread rule: plain values, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/key_parsers.h"

namespace litefs {

struct ChangesOptions {
  std::vector<std::string> databases{};        // patterns (base/glob.h)
  std::vector<std::string> excluded_tables{};  // patterns, in lower case
  bool has_shadow_tables = false;
  int64_t retention_ms = int64_t{24} * 3'600'000;
  uint64_t log_bytes_max = uint64_t{1} << 30;  // of each database's row log

  bool is_on() const { return !databases.empty(); }
};

namespace parser {
Status feed_databases(const KeyValue& value, std::vector<std::string>& patterns);
Status excluded_tables(const KeyValue& value, std::vector<std::string>& patterns);
}  // namespace parser

void add_changes_keys(auto& keys, ChangesOptions& changes) {
  keys.add("changes.databases", changes.databases, parser::feed_databases,
           "Names or patterns of the databases that have a feed; at most 256. Each takes the room of one more copy.");
  keys.add("changes.exclude-tables", changes.excluded_tables, parser::excluded_tables,
           "Names or patterns of tables that no feed shows; at most 256.");
  keys.add("changes.shadow-tables", changes.has_shadow_tables,
           "Also shows the tables in which virtual tables, such as those of FTS5, keep their data.");
  keys.add("changes.retention", changes.retention_ms,
           parser::Duration{.min_ms = 1000, .key_error = "must be at least 1s"},
           "How long events are kept, so that a client can resume.");
  keys.add(
      "changes.max-size", changes.log_bytes_max,
      parser::Size{.min_bytes = 1'000'000, .key_error = "must be at least 1MB", .printed_suffix = "iB"},
      "About how much of each database's events is kept; at most a tenth of the disk. Beyond it, the oldest go early.");
}

}  // namespace litefs
