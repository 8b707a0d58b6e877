#include "node/cluster/address_check.h"

#include <utility>

namespace litefs {

AddressCheck::AddressCheck(EventLoop& loop, const Log& log, NodeId self, std::string url)
    : loop_(loop), log_(log), self_(self), url_(std::move(url)), timer_(loop.timer([this] { ask(); })) {
  timer_->start(kFirstMs, kCheckMs);
}

void AddressCheck::ask() {
  const wire::Hello hello{.kind = wire::kKindWhoIsThere, .node = self_, .epoch = {}, .hostname = "", .url = ""};
  question_ = std::make_unique<Introduction>(loop_, url_, hello,
                                             [this](const Result<wire::Welcome>& there, const std::string&) {
                                               // Anything else is no node that could take this one's place.
                                               if (there.ok()) learned(there.value());
                                             });
}

void AddressCheck::learned(const wire::Welcome& there) {
  trouble_.clear();
  if (there.node == self_) {
    log_.over(url_);
    return;
  }
  const bool takes_writes = there.epoch.value != 0;
  trouble_ = "lease.advertise-url, " + url_ + ", leads to the node '" + there.hostname + "', which is " +
             (takes_writes ? "a primary, too: both take writes, and replicas have only that one's. "
                           : "no primary: replicas do not find this one. ") +
             "lease.candidate must be true on one node only, and lease.advertise-url that node's URL on every node";
  log_.line(LogLevel::kError, "this primary is not where replicas look for it", url_, hex16(there.node.value),
            loop_.now_ms())
      .kv("why", trouble_);
}

}  // namespace litefs
