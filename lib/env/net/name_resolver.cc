#include "env/net/name_resolver.h"

#include <netdb.h>

#include <algorithm>
#include <cstring>
#include <system_error>
#include <thread>
#include <utility>

#include "base/mutex.h"
#include "env/quiet_signals.h"
#include "env/worker_pool.h"

namespace litefs {

NameRecord find_addresses(const std::string& host, int flags) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags;
  addrinfo* list = nullptr;
  if (const int code = getaddrinfo(host.c_str(), nullptr, &hints, &list); code != 0) {
    return {.failure = gai_strerror(code), .is_denied = code == EAI_NONAME || code == EAI_NODATA};
  }
  NameRecord found{.is_fresh = true};
  for (const addrinfo* one = list; one; one = one->ai_next) {
    if (one->ai_family != AF_INET && one->ai_family != AF_INET6) continue;
    std::memcpy(&found.addresses.emplace_back(), one->ai_addr, one->ai_addrlen);
  }
  freeaddrinfo(list);
  if (found.addresses.empty()) return {.failure = "the name has no address", .is_denied = true};
  return found;
}

std::string numeric_host(const sockaddr_storage& address) {
  char text[NI_MAXHOST] = "?";
  getnameinfo(reinterpret_cast<const sockaddr*>(&address), sizeof address, text, sizeof text, nullptr, 0,
              NI_NUMERICHOST);
  return text;
}

// The way from a look-up's thread back to the resolver, which may be gone by then. Thread rule: any thread.
struct NameResolver::Mailbox : std::enable_shared_from_this<Mailbox> {
  explicit Mailbox(NameResolver* resolver) : owner(resolver) {}

  void deliver(const std::string& host, const NameRecord& found) {
    MutexLock lock(mutex);
    if (!owner) return;
    owner->loop_.post([self = shared_from_this(), host, found] {
      if (NameResolver* resolver = self->living_owner()) resolver->end(host, found);
    });
  }

  NameResolver* living_owner() {
    MutexLock lock(mutex);
    return owner;
  }

  Mutex mutex;  // before the loop's
  NameResolver* owner GUARDED_BY(mutex);
};

NameResolver::NameResolver(EventLoop& loop, Log log)
    : loop_(loop), log_(std::move(log)), mailbox_(std::make_shared<Mailbox>(this)) {}

NameResolver::~NameResolver() {
  MutexLock lock(mailbox_->mutex);
  mailbox_->owner = nullptr;
}

NameRecord NameResolver::known(const std::string& host) const {
  const auto name = names_.find(host);
  if (name == names_.end()) {
    NameRecord number = find_addresses(host, AI_NUMERICHOST);
    return number.is_fresh ? number : NameRecord();
  }
  NameRecord record = name->second.record;
  record.is_fresh = record.is_fresh && loop_.now_ms() - name->second.ended_ms < kFreshMs;
  return record;
}

void NameResolver::refresh(const std::string& host) {
  Name* name = find_or_add(host);
  if (!name) return;
  if (name->is_under_way) return log_if_slow(host, *name);
  name->is_under_way = true;
  name->begun_ms = loop_.now_ms();
  begin(host);
}

NameResolver::Wait NameResolver::look_up(const std::string& host, OnAnswer on_answer) {
  Wait wait = std::make_shared<const OnAnswer>(std::move(on_answer));
  refresh(host);
  if (const auto name = names_.find(host); name != names_.end()) {
    std::erase_if(name->second.waits, [](const auto& other) { return other.expired(); });
    name->second.waits.emplace_back(wait);
    return wait;
  }
  loop_.post([weak = std::weak_ptr(wait)] {
    if (const Wait call = weak.lock()) (*call)({.failure = "too many names are being looked up"});
  });
  return wait;
}

// Null: there is no room.
NameResolver::Name* NameResolver::find_or_add(const std::string& host) {
  if (names_.size() >= kNamesMax && !names_.contains(host)) {
    const auto oldest = std::min_element(names_.begin(), names_.end(), [](const auto& a, const auto& b) {
      return std::pair(a.second.is_under_way, a.second.begun_ms) < std::pair(b.second.is_under_way, b.second.begun_ms);
    });
    if (oldest->second.is_under_way) return nullptr;
    names_.erase(oldest);
  }
  return &names_[host];
}

void NameResolver::begin(const std::string& host) {
  try {
    QuietSignals quiet;
    std::thread([mailbox = mailbox_, host] {
      name_thread("litefs-name");
      mailbox->deliver(host, find_addresses(host, 0));
    }).detach();
  } catch (const std::system_error& error) {
    mailbox_->deliver(host, {.failure = std::string("no thread can be started for the look-up: ") + error.what()});
  }
}

void NameResolver::end(const std::string& host, NameRecord found) {
  Name& name = names_.at(host);
  log_if_slow(host, name);
  name.is_under_way = false;
  name.ended_ms = loop_.now_ms();
  if (name.ended_ms - name.begun_ms < kSlowMs) name.is_logged_as_slow = false;
  if (!found.is_fresh) found.addresses = std::move(name.record.addresses);
  name.record = found;
  // A callback may destroy the resolver.
  for (const auto& weak : std::exchange(name.waits, {})) {
    if (const Wait call = weak.lock()) (*call)(found);
  }
}

void NameResolver::log_if_slow(const std::string& host, Name& name) {
  const int64_t waited_ms = loop_.now_ms() - name.begun_ms;
  if (waited_ms < kSlowMs || std::exchange(name.is_logged_as_slow, true)) return;
  log_.warning("the look-up of a name is slow").kv("name", host).kv("waited_ms", waited_ms);
}

}  // namespace litefs
