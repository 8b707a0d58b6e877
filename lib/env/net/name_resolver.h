// Looks host names up for an event loop, and remembers the answers.
//
// A look-up may take minutes and cannot be interrupted. So each name has a thread of its own while it is looked up, and
// one look-up at a time. An answer is kept even if no caller waits for it any more. The threads are not libuv's: in a
// forked process exit() would wait for those, which are not there, and crash.
//
// Thread rule: the loop's thread. Callbacks come there, in a later turn.
#pragma once

#include <sys/socket.h>

#include <map>
#include <vector>

#include "env/net/loop.h"

namespace litefs {

// What the look-ups of a name have found so far.
struct NameRecord {
  std::vector<sockaddr_storage> addresses{};  // of the last look-up that has succeeded; their ports are 0
  std::string failure{};                      // of the last look-up; empty: none has ended, or it has succeeded
  bool is_denied = false;                     // the failure is an answer: there is no such name
  bool is_fresh = false;                      // the addresses need no further look-up now
};

// The IPv4 and IPv6 addresses of `host`, by getaddrinfo() with these flags. Waits for the name server.
NameRecord find_addresses(const std::string& host, int flags);

// "192.0.2.1" or "2001:db8::1".
std::string numeric_host(const sockaddr_storage& address);

class NameResolver {
 public:
  using OnAnswer = std::function<void(const NameRecord&)>;
  // Dropping it cancels the callback. The look-up goes on.
  using Wait = std::shared_ptr<const OnAnswer>;

  // Beyond that the name that was least recently asked for is forgotten. While all are looked up, another one fails.
  static constexpr size_t kNamesMax = 256;
  static constexpr int64_t kFreshMs = 1000;
  // A look-up that takes longer is logged.
  static constexpr int64_t kSlowMs = 1000;

  NameResolver(EventLoop& loop, Log log);
  // Waits for no look-up.
  ~NameResolver();
  NameResolver(const NameResolver&) = delete;
  NameResolver& operator=(const NameResolver&) = delete;

  // What is known without asking. A numeric host is always fresh.
  NameRecord known(const std::string& host) const;
  // Begins a look-up, unless one of this name is under way.
  void refresh(const std::string& host);
  // Refreshes the name, and calls `on_answer` when its look-up ends.
  [[nodiscard]] Wait look_up(const std::string& host, OnAnswer on_answer);

 private:
  struct Mailbox;
  struct Name {
    NameRecord record;
    std::vector<std::weak_ptr<const OnAnswer>> waits;
    bool is_under_way = false;
    bool is_logged_as_slow = false;
    int64_t begun_ms = 0;
    int64_t ended_ms = 0;
  };

  Name* find_or_add(const std::string& host);
  void begin(const std::string& host);
  void end(const std::string& host, NameRecord found);
  void log_if_slow(const std::string& host, Name& name);

  EventLoop& loop_;
  const Log log_;
  const std::shared_ptr<Mailbox> mailbox_;
  std::map<std::string, Name> names_;
};

}  // namespace litefs
