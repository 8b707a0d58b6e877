// GET /metrics, in Prometheus's text format. The tables of docs/reference/metrics.md are generated from it.
// Thread rule: a worker, as the system is asked.
#pragma once

#include "web/operations.h"
#include "web/totals.h"

namespace litefs {

inline constexpr const char* kMetricsType = "text/plain; version=0.0.4; charset=utf-8";

// Only databases that match `pattern` have series of their own. Sums are of all. The result has either the samples or
// the text.
op::Metrics collect_metrics(Node& node, const NodeReport& report, const WalSizes& wals, const std::string& pattern,
                            bool wants_samples);

}  // namespace litefs
