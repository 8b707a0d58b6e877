// A Coordinator by Consul's HTTP interface. A version is a key's ModifyIndex. Sessions and the catalog's node have
// LiteFS's names, as tokens are issued for those.
#include <algorithm>
#include <cstdlib>

#include "base/text.h"
#include "json/json.h"
#include "lease/coordinator/coordinator.h"
#include "lease/coordinator/coordinator_lease.h"
#include "lease/coordinator/coordinator_link.h"

namespace litefs {
namespace {

// The token for URLs that have none, from where Consul's own clients take it. Empty: there is none.
Result<std::string> consul_token_of_environment(FileSystem& files) {
  constexpr size_t kTokenBytesMax = 4096;
  const char* path = secure_getenv("CONSUL_HTTP_TOKEN_FILE");
  const bool has_file = path && *path;
  const char* source = has_file ? "CONSUL_HTTP_TOKEN_FILE" : "CONSUL_HTTP_TOKEN";
  std::string token;
  if (has_file) {
    const Result<Bytes> bytes = files.read_all(path, kTokenBytesMax);
    if (!bytes) return Error(ErrorCode::kInvalid, bytes.error().message()).with_context(source);
    token.assign(bytes.value().begin(), bytes.value().end());
  } else if (const char* value = secure_getenv(source)) {
    token = value;
  }
  token = without_blanks(token);
  if (std::none_of(token.begin(), token.end(), [](unsigned char c) { return c < ' '; })) return token;
  return Error(ErrorCode::kInvalid, "the token has several lines, or a control character").with_context(source);
}

// Takes the files that the configuration does not name from where Consul's own clients take them.
Result<CoordinatorOptions> with_consul_variables(CoordinatorOptions options) {
  const auto is_tls = [](const std::string& url) { return url.starts_with("https://"); };
  if (std::none_of(options.urls.begin(), options.urls.end(), is_tls)) return options;
  const auto variable = [](const char* name) -> Result<std::string> {
    const char* value = secure_getenv(name);
    const std::string path = value ? value : "";
    if (path.find("-----BEGIN") == std::string::npos) return path;
    return Error(ErrorCode::kInvalid, std::string(name) + " is the path of a file, not its content");
  };
  if (options.ca_file.empty()) options.ca_file = TRY(variable("CONSUL_CACERT"));
  if (!options.cert_file.empty()) return options;
  options.cert_file = TRY(variable("CONSUL_CLIENT_CERT"));
  options.key_file = TRY(variable("CONSUL_CLIENT_KEY"));
  if (options.cert_file.empty() == options.key_file.empty()) return options;
  return Error(ErrorCode::kInvalid, "the Consul lease needs both CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY, or neither");
}

class Consul final : public Coordinator {
 public:
  Consul(CoordinatorLink link, const CoordinatorOptions& options, std::string default_token)
      : link_(std::move(link)),
        default_token_(std::move(default_token)),
        session_ttl_ms_(std::max(options.ttl_ms, kSessionTtlMinMs)),
        lock_delay_ms_(options.lock_delay_ms) {
    link_.advise_on("it answers 403", needed_rights());
  }

  // Two requests: one for all that begins with the lock's key would bring other clusters' keys too.
  void read(OnRead done) override {
    get(key_path(link_.directory()) + "?recurse&consistent", [this, done](Result<Json> durable) {
      if (!durable) return done(durable.error());
      get(key_path(link_.lock_key()) + "?consistent", [this, done, durable](Result<Json> lock) {
        if (!lock) return done(lock.error());
        CoordinatorEntries entries{find(lock.value(), link_.lock_key()), find(durable.value(), link_.record_key()),
                                   find(durable.value(), link_.note_key())};
        if (lock.value().at(0)["Session"].text().empty()) entries.lock.value.clear();
        const bool has_cluster = entries.note.version != 0 && !entries.note.value.starts_with(hex16(0));
        has_cluster ? done(std::move(entries)) : add_trace(std::move(entries), done);
      });
    });
  }

  // Sessions belong to a node of the catalog that is no agent's: an agent that leaves takes its sessions along. Without
  // a prefix LiteFS has no such node, so a token may not allow it. The agent's node has to do then.
  void begin_session(LeaseDone done) override {
    const Json entry = Json::object({{"Node", catalog_node()}, {"Address", "localhost"}});
    put("/v1/catalog/register", entry.dump(), tolerated_refusal(), [this, done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      create_session(answer.value().status == 200 ? catalog_node() : "", done);
    });
  }

  void keep_session(LeaseDone done) override {
    put("/v1/session/renew/" + percent_encode(session_, '/'), "", 404, [done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      if (answer.value().status == 404) return done(Error(ErrorCode::kBusy, "the session in Consul is gone"));
      done({});
    });
  }

  void commit(const CoordinatorChange& change, LeaseDone done) override {
    put("/v1/txn", transaction(change).dump(), 409, [this, done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      const Json json = Json::parse(answer.value().body);
      if (answer.value().status == 409) {
        const std::string why = "Consul refuses: " + link_.quote(json["Errors"].at(0)["What"].text());
        if (why.find("Permission denied") == std::string::npos) return done(Error(ErrorCode::kBusy, why));
        return done(Error(ErrorCode::kUnavailable, why + "; " + needed_rights()));
      }
      if (json["Results"].size() == 0) return done(link_.reject(answer.value()));
      done({});
    });
  }

  void watch(std::function<void()> on_hint, std::function<void()> on_end) override { watch_from(0, on_hint, on_end); }

 private:
  // Consul takes no less. A shorter TTL holds all the same, as candidates go by the record.
  static constexpr int64_t kSessionTtlMinMs = 10'000;
  static constexpr const char* kIndexHeader = "X-Consul-Index";

  static std::string key_path(const std::string& key) { return "/v1/kv/" + percent_encode(key, '/'); }

  std::string catalog_node() const { return (link_.prefix().empty() ? link_.lock_key() : link_.prefix()) + "/litefs"; }
  long tolerated_refusal() const { return link_.prefix().empty() ? 403 : 200; }

  // LiteFS keeps its cluster's id beside the lock, and never removes it.
  void add_trace(CoordinatorEntries entries, const OnRead& done) {
    const std::string key = link_.lock_key() + "/clusterid";
    const HttpRequest request{.method = "GET", .url = key_path(key) + "?consistent"};
    authorized().call(request, CoordinatorLink::kAnyStatus, [=, this](Result<HttpAnswer> answer) mutable {
      if (!answer) return done(answer.error());
      if (answer.value().status == 200) {
        entries.trace = "Consul's key " + key +
                        " shows that LiteFS has had data here. Stop this node, bring that data in by 'litefs migrate "
                        "OLD-DATA-DIR' and start it again";
      } else if (answer.value().status == 403) {
        entries.trace = "it cannot tell whether LiteFS has had data here. Give Consul's token read access to key \"" +
                        key + "\"";
      } else if (answer.value().status != 404) {
        return done(link_.reject(answer.value()));
      }
      done(std::move(entries));
    });
  }

  std::string needed_rights() const {
    return "the token (the URL's password, CONSUL_HTTP_TOKEN_FILE or CONSUL_HTTP_TOKEN) needs write access to key \"" +
           link_.lock_key() + "\", key_prefix \"" + link_.directory() + "\", node \"" + catalog_node() +
           "\" and session \"" + catalog_node() + "\"";
  }

  static CoordinatorEntry find(const Json& list, const std::string& key) {
    for (size_t i = 0; i < list.size(); ++i) {
      const Json entry = list.at(i);
      if (entry["Key"].text() == key) return {entry["ModifyIndex"].number(), entry["Value"].bytes()};
    }
    return {};
  }

  Json transaction(const CoordinatorChange& change) const {
    std::vector<Json> operations;
    const auto add = [&](const char* verb, const std::string& key) {
      operations.push_back(Json::object({{"KV", Json::object({{"Verb", verb}, {"Key", key}})}}));
      return operations.back()["KV"];
    };
    const auto check = [&](const std::string& key, uint64_t version) {
      add(version == 0 ? "check-not-exists" : "check-index", key).set("Index", version);
    };
    check(link_.record_key(), change.record_version);
    check(link_.lock_key(), change.lock_version);
    if (change.needs_session()) add("check-session", link_.lock_key()).set("Session", session_);
    // Deleting the key frees it of its session without a lock-delay.
    if (change.lock != CoordinatorChange::Lock::kKeep) add("delete", link_.lock_key());
    if (change.lock == CoordinatorChange::Lock::kTake) {
      Json lock = add("lock", link_.lock_key());
      lock.set("Session", session_);
      lock.set("Value", Json::base64(change.lock_value));
    }
    add("set", link_.record_key()).set("Value", Json::base64(change.record));
    if (change.note) add("set", link_.note_key()).set("Value", Json::base64(*change.note));
    return Json::array(operations);
  }

  void create_session(const std::string& node, const LeaseDone& done) {
    Json session = Json::object({{"Name", "litefs"},
                                 {"Behavior", "delete"},
                                 {"TTL", std::to_string(session_ttl_ms_) + "ms"},
                                 {"LockDelay", std::to_string(lock_delay_ms_) + "ms"},
                                 {"Checks", Json::array({})},
                                 {"NodeChecks", Json::array({})}});
    if (!node.empty()) session.set("Node", node);
    const long other_status = node.empty() ? 200 : tolerated_refusal();
    put("/v1/session/create", session.dump(), other_status, [this, done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      if (answer.value().status != 200) return create_session("", done);
      session_ = Json::parse(answer.value().body)["ID"].text();
      if (session_.empty()) return done(link_.reject(answer.value()));
      done({});
    });
  }

  // Blocking queries, one after the other. An index that does not grow ends the watch, and the next one begins at 0.
  void watch_from(uint64_t index, const std::function<void()>& on_hint, const std::function<void()>& on_end) {
    const auto on_answer = [this, index, on_hint, on_end](Result<HttpAnswer> answer) {
      const uint64_t next = answer ? Json(answer.value().header).number() : 0;
      if (next <= index) return on_end();
      watch_from(next, on_hint, on_end);
      on_hint();
    };
    const std::string path = key_path(link_.directory()) + "?keys&index=" + std::to_string(index);
    authorized().watch({.method = "GET", .url = path, .wanted_header = kIndexHeader}, {.on_end = on_answer});
  }

  void get(const std::string& path, const std::function<void(Result<Json>)>& done) {
    const HttpRequest request{.method = "GET", .url = path, .wanted_header = kIndexHeader};
    authorized().call(request, 404, [this, done](Result<HttpAnswer> answer) {
      if (!answer) return done(answer.error());
      const Json list = Json::parse(answer.value().body);
      // A 404 without an index is some other server's, and does not say that the key is absent.
      const bool is_absent = answer.value().status == 404 && !answer.value().header.empty();
      if (list.size() == 0 && !is_absent) return done(link_.reject(answer.value()));
      done(list);
    });
  }

  void put(const std::string& path, const std::string& body, long other_status, CoordinatorLink::OnAnswer done) {
    authorized().call({.method = "PUT", .url = path, .body = body}, other_status, std::move(done));
  }

  CoordinatorLink& authorized() {
    const std::string& password = link_.server().password;
    link_.set_token("X-Consul-Token", password.empty() ? default_token_ : password);
    return link_;
  }

  CoordinatorLink link_;
  const std::string default_token_;
  const int64_t session_ttl_ms_;
  const int64_t lock_delay_ms_;
  std::string session_;
};

}  // namespace

Result<std::unique_ptr<Lease>> consul_lease(const LeaseEnvironment& environment, const LeaseOptions& options) {
  const CoordinatorOptions completed = TRY(with_consul_variables(options.coordinator));
  CoordinatorLink link = TRY(CoordinatorLink::open(environment, "Consul", completed));
  TRY(link.resolve_dot_segments());
  const std::vector<std::string>& urls = options.coordinator.urls;
  const bool lacks_token = std::any_of(
      urls.begin(), urls.end(), [](const std::string& url) { return parse_server_url(url).value().password.empty(); });
  const std::string token = lacks_token ? TRY(consul_token_of_environment(environment.files)) : "";
  return coordinator_lease(environment, options, std::make_unique<Consul>(std::move(link), options.coordinator, token));
}

}  // namespace litefs
