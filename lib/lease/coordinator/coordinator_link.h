// The way to a coordinator's servers: the keys' names, time limits, the next server after a failure, and errors that
// hold no secret. One call and one watch are under way at a time; a new one replaces the old.
//
// Thread rule: the loop's thread.
#pragma once

#include "config/lease_options.h"
#include "env/net/http_client.h"
#include "lease/lease.h"

namespace litefs {

class CoordinatorLink {
 public:
  using OnAnswer = std::function<void(Result<HttpAnswer>)>;
  // For call(): the caller judges every answer itself.
  static constexpr long kAnyStatus = -1;

  // `name` is the coordinator's, for messages. kInvalid: the options cannot work.
  static Result<CoordinatorLink> open(const LeaseEnvironment& environment, const std::string& name,
                                      const CoordinatorOptions& options);

  // Resolves "." and ".." in the keys, as a server does that has keys in its URLs. kInvalid: no key is left.
  Status resolve_dot_segments();
  // Adds `advice` to the errors of reject() that have these words.
  void advise_on(const std::string& words, const std::string& advice);

  // The URLs' path, without slashes at its ends.
  const std::string& prefix() const { return prefix_; }
  const std::string& lock_key() const { return key_; }
  std::string directory() const { return key_ + "/lease/"; }
  std::string record_key() const { return directory() + "record"; }
  std::string note_key() const { return directory() + "note"; }

  const HttpUrl& server() const { return servers_[current_]; }
  // Sends this header with each request, until one fails. An empty token says that the server wants none.
  void set_token(const std::string& header, const std::string& token);
  bool has_token() const { return !token_header_.empty(); }

  // The request's URL begins with the path. Any status but 200 and `other_status` is an error.
  void call(HttpRequest request, long other_status, OnAnswer done);
  void watch(HttpRequest request, HttpEvents events);
  // Makes an error of an answer that is of no use, and turns to the next server.
  Error reject(const HttpAnswer& answer);
  // The beginning of a server's words, fit for a log.
  std::string quote(std::string text) const;

 private:
  static constexpr int64_t kCallMaxMs = 5000;
  static constexpr int64_t kWatchMaxMs = 600'000;
  static constexpr size_t kQuoteBytesMax = 200;

  CoordinatorLink() = default;
  HttpCall send(HttpRequest request, HttpEvents events);
  Error explained(const Error& error) const;
  Error leave_server(const Error& why);

  std::string name_;
  std::vector<HttpUrl> servers_;
  size_t current_ = 0;
  std::string prefix_;
  std::string key_;
  int64_t call_limit_ms_ = 0;
  std::string certificate_;  // the client's file
  std::string advised_words_;
  std::string advice_;
  std::string token_header_;
  std::string token_;
  std::unique_ptr<HttpClient> client_;
  HttpCall call_;
  HttpCall watch_;
};

}  // namespace litefs
