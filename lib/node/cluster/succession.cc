#include "node/cluster/succession.h"

#include <algorithm>
#include <utility>

namespace litefs {

Succession::Succession(EventLoop& loop, const Log& log, const std::vector<std::string>& urls, const wire::Hello& self,
                       Superseded superseded)
    : loop_(loop), log_(log), self_(self), superseded_(std::move(superseded)), timer_(loop.timer([this] { tick(); })) {
  for (const std::string& url : urls) others_.push_back({.url = url});
  timer_->start(0, kTickMs);
}

void Succession::tell_again(const std::string& url) {
  for (Other& other : others_) {
    if (url.empty() || other.url == url) other.next_ms = 0;
  }
}

void Succession::tick() {
  const int64_t now_ms = loop_.now_ms();
  for (Other& other : others_) {
    if (other.is_asked || now_ms < other.next_ms) continue;
    other.is_asked = true;
    other.introduction = std::make_unique<Introduction>(
        loop_, other.url, self_, [this, &other](const Result<wire::Welcome>& there, const std::string& primary_url) {
          other.is_asked = false;
          other.next_ms = loop_.now_ms() + other.pause_ms;
          other.pause_ms = there.ok() ? kTickMs : std::min(other.pause_ms * 5 / 4, kToldMs);
          if (there.ok()) return answered(other, there.value());
          if (there.error().code() == ErrorCode::kInvalid) refused(other, there.error(), primary_url);
        });
  }
}

// It follows a newer primary, which is told next; or it is of another cluster.
void Succession::refused(Other& other, const Error& why, const std::string& primary_url) {
  other.next_ms = loop_.now_ms() + kToldMs;
  const bool known =
      std::any_of(others_.begin(), others_.end(), [&](const Other& one) { return one.url == primary_url; });
  if (!primary_url.empty() && !known) others_.push_back({.url = primary_url});
  log_.line(LogLevel::kWarning, "another node does not take this one for its primary", other.url, why.message(),
            loop_.now_ms())
      .kv("url", other.url)
      .error(why);
}

void Succession::answered(Other& other, const wire::Welcome& there) {
  // An address may have been moved here since. And a replica follows by now.
  if (there.node == self_.node || there.epoch.value == 0) {
    other.next_ms = loop_.now_ms() + kToldMs;
  } else if (there.epoch > self_.epoch && there.cluster_id == self_.cluster_id) {
    other.next_ms = loop_.now_ms() + kToldMs;
    superseded_(there, other.url);
  } else {
    log_.line(LogLevel::kWarning, "another primary took writes, and is told that this node is the primary", other.url,
              "told", loop_.now_ms())
        .kv("url", other.url)
        .kv("host", there.hostname)
        .kv("epoch", there.epoch);
  }
}

}  // namespace litefs
