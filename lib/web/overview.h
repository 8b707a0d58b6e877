// GET /overview: all that the page shows, in a size that does not grow with the number of databases. openapi.json has
// the keys. Thread rule: overview_query() on the web loop's thread, overview_json() on a worker.
#pragma once

#include "web/totals.h"

namespace litefs {

// Which databases are listed, and whether the last minutes are.
struct OverviewQuery {
  static constexpr uint64_t kLimitMax = 200;
  // Databases of one rank are listed by name. Null: by name alone.
  using Rank = uint64_t (*)(const DatabaseStatus&);

  std::string filter;  // a part of the name, in either case
  Rank rank = nullptr;
  bool is_descending = false;
  uint64_t offset = 0;  // beyond the end: the last page
  uint64_t limit = 20;
  bool wants_history = false;
};

// kInvalid names the parameter that is wrong.
Result<OverviewQuery> overview_query(HttpExchange& exchange);
std::string overview_json(Node& node, const NodeReport& report, const WalSizes& wals, const OverviewQuery& query);

}  // namespace litefs
