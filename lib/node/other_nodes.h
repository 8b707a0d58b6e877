// Asks other nodes of the cluster who they are, all at once, and waits for their answers.
//
// Thread rule: any thread but the loop's: it runs a loop of its own.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "node/node_file.h"
#include "repl/wire.h"

namespace litefs {

// How long other nodes may take to answer where that decides who is the primary.
inline constexpr int64_t kAnswerMaxMs = 10'000;

struct OtherNode {
  std::string url;
  std::optional<wire::Welcome> answer{};  // nothing: it does not answer, or is of another cluster
};

// In the order of `urls`. Who has not answered after `max_ms` is not there. This node itself is left out.
std::vector<OtherNode> ask_nodes(const Log& log, NodeFile& self, const std::vector<std::string>& urls, int64_t max_ms);

}  // namespace litefs
