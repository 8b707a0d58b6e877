// A Coordinator by etcd's v3 JSON gateway. A version is a key's mod_revision; the session is what etcd calls a lease.
#include "json/json.h"
#include "lease/coordinator/coordinator.h"
#include "lease/coordinator/coordinator_lease.h"
#include "lease/coordinator/coordinator_link.h"

namespace litefs {
namespace {

class Etcd final : public Coordinator {
 public:
  Etcd(CoordinatorLink link, int64_t ttl_ms) : link_(std::move(link)), ttl_ms_(ttl_ms) {
    link_.advise_on("404 page not found",
                    "etcd's gRPC gateway may be off: its configuration file needs 'enable-grpc-gateway: true'");
  }

  void read(OnRead done) override {
    std::vector<Json> ranges;
    for (const std::string& key : {link_.lock_key(), link_.record_key(), link_.note_key()}) {
      ranges.push_back(on_key("request_range", key));
    }
    call("/v3/kv/txn", Json::object({{"success", Json::array(ranges)}}), [this, done](Result<Json> answer) {
      if (!answer) return done(answer.error());
      const Json responses = answer.value()["responses"];
      if (responses.size() != 3) return done(link_.reject({.status = 200, .body = answer.value().dump()}));
      const auto entry = [&](size_t index) {
        const Json found = responses.at(index)["response_range"]["kvs"].at(0);
        return CoordinatorEntry{found["mod_revision"].number(), found["value"].bytes()};
      };
      done(CoordinatorEntries{entry(0), entry(1), entry(2)});
    });
  }

  void begin_session(LeaseDone done) override {
    const auto seconds = static_cast<uint64_t>((ttl_ms_ + 999) / 1000);
    call("/v3/lease/grant", Json::object({{"TTL", seconds}}), [this, done](Result<Json> answer) {
      if (!answer) return done(answer.error());
      session_ = answer.value()["ID"].text();
      done({});
    });
  }

  void keep_session(LeaseDone done) override {
    call("/v3/lease/keepalive", Json::object({{"ID", session_}}), [done](Result<Json> answer) {
      if (!answer) return done(answer.error());
      // For a lease that is gone etcd answers 200 too, without a TTL.
      if (answer.value()["TTL"].number() == 0) return done(Error(ErrorCode::kBusy, "the lease in etcd is gone"));
      done({});
    });
  }

  void commit(const CoordinatorChange& change, LeaseDone done) override {
    std::vector<Json> conditions{equal(link_.record_key(), "MOD", "mod_revision", change.record_version),
                                 equal(link_.lock_key(), "MOD", "mod_revision", change.lock_version)};
    std::vector<Json> writes{put(link_.record_key(), change.record)};
    if (change.note) writes.push_back(put(link_.note_key(), *change.note));
    if (change.lock == CoordinatorChange::Lock::kTake) {
      writes.push_back(put(link_.lock_key(), change.lock_value));
      writes.back()["request_put"].set("lease", session_);
    } else if (change.lock != CoordinatorChange::Lock::kKeep) {
      writes.push_back(on_key("request_delete_range", link_.lock_key()));
    }
    if (change.needs_session()) conditions.push_back(equal(link_.lock_key(), "LEASE", "lease", session_));
    const Json transaction = Json::object({{"compare", Json::array(conditions)}, {"success", Json::array(writes)}});
    call("/v3/kv/txn", transaction, [done](Result<Json> answer) {
      if (!answer) return done(answer.error());
      if (!answer.value()["succeeded"].is_true()) return done(Error(ErrorCode::kBusy, "the keys in etcd have changed"));
      done({});
    });
  }

  // The watch names no revision, so none can be compacted or lie in the future. Its first line, "created", is the hint
  // that covers what came before.
  void watch(std::function<void()> on_hint, std::function<void()> on_end) override {
    link_.watch({.method = "POST", .url = "/v3/watch", .body = on_key("create_request", link_.record_key()).dump()},
                {.on_end = [on_end](Result<HttpAnswer>) { on_end(); }, .on_part = on_hint});
  }

 private:
  using OnJson = std::function<void(Result<Json>)>;

  static Json on_key(const char* request, const std::string& key) {
    return Json::object({{request, Json::object({{"key", Json::base64(key)}})}});
  }

  static Json put(const std::string& key, const std::string& value) {
    return Json::object({{"request_put", Json::object({{"key", Json::base64(key)}, {"value", Json::base64(value)}})}});
  }

  static Json equal(const std::string& key, const char* target, const char* field, const Json& value) {
    return Json::object({{"key", Json::base64(key)}, {"target", target}, {"result", "EQUAL"}, {field, value}});
  }

  // Logs in first where that is needed. A login that has expired fails one call, at which the link forgets it. That is
  // also what happens when etcd's authentication is switched on or off.
  void call(const std::string& path, const Json& body, const OnJson& done) {
    if (link_.server().user.empty() || link_.has_token()) return post(path, body, done);
    const Json login = Json::object({{"name", link_.server().user}, {"password", link_.server().password}});
    const HttpRequest request{.method = "POST", .url = "/v3/auth/authenticate", .body = login.dump()};
    link_.call(request, CoordinatorLink::kAnyStatus, [this, path, body, done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      const std::string token = Json::parse(answer.value().body)["token"].text();
      // etcd's own client goes on without a token after this answer, too. Its status is 400 or 412, by etcd's build.
      const bool needs_none = answer.value().body.find("authentication is not enabled") != std::string::npos;
      if (token.empty() && !needs_none) return done(link_.reject(answer.value()));
      link_.set_token("Authorization", token);
      post(path, body, done);
    });
  }

  void post(const std::string& path, const Json& body, const OnJson& done) {
    link_.call({.method = "POST", .url = path, .body = body.dump()}, 200, [this, done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      Json json = Json::parse(answer.value().body);
      // The gateway wraps the answers of a stream, which keepalive is.
      if (json["result"].is_object()) json = json["result"];
      if (!json["header"].is_object()) return done(link_.reject(answer.value()));
      done(json);
    });
  }

  CoordinatorLink link_;
  const int64_t ttl_ms_;
  std::string session_;
};

}  // namespace

Result<std::unique_ptr<Lease>> etcd_lease(const LeaseEnvironment& environment, const LeaseOptions& options) {
  CoordinatorLink link = TRY(CoordinatorLink::open(environment, "etcd", options.coordinator));
  LeaseOptions undelayed = options;
  undelayed.coordinator.lock_delay_ms = 0;
  return coordinator_lease(environment, undelayed, std::make_unique<Etcd>(std::move(link), options.coordinator.ttl_ms));
}

}  // namespace litefs
