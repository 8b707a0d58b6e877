// Whether the primary's URL (lease.advertise-url) leads to this node, on a node that takes writes.
//
// Replicas follow the node that answers at that URL. If it is another node, this one writes for itself alone; if that
// node takes writes, too, the cluster has two primaries. So the node asks at its own URL which node answers: soon after
// its start, and then each kCheckMs. No answer means nothing, as replicas may have another way there.
// Thread rule: the loop's thread.
#pragma once

#include <memory>
#include <string>

#include "base/repeat_log.h"
#include "repl/introduction.h"

namespace litefs {

class AddressCheck {
 public:
  static constexpr int64_t kFirstMs = 500;
  static constexpr int64_t kCheckMs = 30'000;

  AddressCheck(EventLoop& loop, const Log& log, NodeId self, std::string url);
  // What is wrong, and what to do; empty: nothing that is known.
  const std::string& trouble() const { return trouble_; }

 private:
  void ask();
  void learned(const wire::Welcome& there);

  EventLoop& loop_;
  RepeatLog log_;
  const NodeId self_;
  const std::string url_;
  std::string trouble_;
  std::unique_ptr<Introduction> question_;
  std::unique_ptr<Timer> timer_;
};

}  // namespace litefs
