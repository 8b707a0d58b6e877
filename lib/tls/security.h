// A node's current credentials, their reloading, and what it has to say about refused connections.
//
// Thread rule: any thread. reload() and refresh() read files.
#pragma once

#include <atomic>
#include <optional>

#include "base/mutex.h"
#include "base/repeat_log.h"
#include "env/clock.h"
#include "tls/credentials.h"

namespace litefs {

// Why a node with these options is open to strangers, and what to do. Empty if it is not, or if that is meant.
std::string security_risk(const SecurityOptions& options, const HostPort& listen);

struct SecurityStatus {
  std::string tls = "off";  // or "secret", "certificates"
  bool accepts_plain = true;
  std::vector<std::string> secret_ids{};          // Credentials::secret_ids()
  std::string risk{};                             // security_risk()
  std::string error{};                            // about its own certificate, or a node that was refused lately
  std::optional<int64_t> certificate_until_ms{};  // only of the user's certificate
  uint64_t failed_handshakes = 0;                 // since the start
  uint64_t failed_logins = 0;                     // with a token
};

class Security {
 public:
  // Fails if a file cannot be read or used. A certificate that peers will refuse is only logged: a replica can serve
  // reads without them.
  static Result<std::unique_ptr<Security>> create(FileSystem& files, Clock& clock, const Log& log,
                                                  const SecurityOptions& options, const NodePlace& place);

  // Null while security is off.
  Credentials::Ptr credentials() const;
  // Rises whenever credentials() changes.
  uint64_t generation() const { return generation_; }
  Clock& clock() const { return clock_; }

  // After an error the credentials are as before. Those that work are not replaced by those that peers would refuse,
  // and security goes off only if the options say that this is meant.
  Status reload(const SecurityOptions& options);
  // To be called every few seconds. Takes files that have changed and then stayed the same for one more call, and
  // renews a certificate that is made from the secret.
  void refresh();

  void note_failed_handshake(const std::string& peer, bool is_node, const Error& why);
  void note_failed_login() { ++failed_logins_; }
  // Logs the risk, if there is one.
  void announce() const;
  SecurityStatus status() const;

 private:
  static constexpr int64_t kRefusalShownMs = 30'000;

  struct Loaded {
    SecurityOptions options{};
    SecurityFiles files{};
    Credentials::Ptr credentials{};
  };

  Security(FileSystem& files, Clock& clock, const Log& log, NodePlace place)
      : files_(files), clock_(clock), log_(log), place_(std::move(place)), repeats_(log) {}
  Status take(const SecurityOptions& options, const SecurityFiles& files) REQUIRES(loading_);
  std::string trouble_of(const Credentials::Ptr& credentials) const;
  Loaded loaded() const;

  FileSystem& files_;
  Clock& clock_;
  const Log log_;
  const NodePlace place_;
  std::atomic<uint64_t> generation_{0};
  std::atomic<uint64_t> failed_handshakes_{0};
  std::atomic<uint64_t> failed_logins_{0};

  Mutex loading_;  // before mutex_; held while files are read
  SecurityFiles last_seen_ GUARDED_BY(loading_);
  SecurityFiles last_tried_ GUARDED_BY(loading_);

  mutable Mutex mutex_;
  Loaded loaded_ GUARDED_BY(mutex_);
  std::string refusal_ GUARDED_BY(mutex_);
  int64_t refusal_ms_ GUARDED_BY(mutex_) = 0;

  Mutex logging_;  // a leaf, but for the log's sink
  RepeatLog repeats_ GUARDED_BY(logging_);
};

}  // namespace litefs
