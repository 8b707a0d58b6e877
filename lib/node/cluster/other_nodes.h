// Asks other nodes of the cluster who they are, or what they have, all at once.
#pragma once

#include <string>
#include <vector>

#include "node/authority/evidence.h"
#include "node/core/node_environment.h"
#include "node/core/node_file.h"
#include "repl/introduction.h"

namespace litefs {

// How long other nodes may take to answer where that decides who is the primary.
inline constexpr int64_t kAnswerMaxMs = 10'000;

// Thread rule: the loop's thread.
class Inquiry {
 public:
  // `heard` is called for each node, when it has answered or cannot be reached.
  Inquiry(EventLoop& loop, const std::vector<std::string>& urls, const wire::Hello& hello, std::function<void()> heard);
  const std::vector<Witness>& nodes() const { return nodes_; }
  bool is_complete() const { return left_ == 0; }
  // Whether a node runs and works on its answer, or has given that up only after a while. A node that is asked for a
  // promise first applies all that it has received, and thousands of new databases take long.
  bool has_busy_node() const;

 private:
  std::vector<Witness> nodes_;
  std::vector<std::unique_ptr<Introduction>> questions_;
  size_t left_;
  bool was_one_busy_ = false;
};

// A HELLO of this node's that asks for no promise.
wire::Hello question_of(NodeFile& self, uint8_t kind);

// What this node would answer, without its databases. `url` is its own.
Witness own_witness(NodeFile& self, const std::string& url);

// In the order of `urls`. A node that has not answered after `max_ms` has no answer.
// Thread rule: any thread but the loop's: it runs a loop of its own.
std::vector<Witness> ask_nodes(const NodeEnvironment& environment, NodeFile& self, const std::vector<std::string>& urls,
                               int64_t max_ms, uint8_t kind = wire::kKindWhoIsThere);

}  // namespace litefs
