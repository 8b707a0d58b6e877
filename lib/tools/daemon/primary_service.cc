#include "tools/daemon/primary_service.h"

#include <cstdlib>

#include "base/repeat_log.h"
#include "db/state/status_board.h"
#include "env/net/http_pool.h"
#include "json/json.h"
#include "node/core/watchers.h"
#include "node/status/node_role.h"

namespace litefs {
namespace {

constexpr const char* kPodAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount";
// A StatefulSet gives each of its pods this label.
constexpr const char* kPodNameLabel = "statefulset.kubernetes.io/pod-name";
constexpr size_t kAccountFileBytesMax = size_t{64} << 10;
constexpr size_t kRefusalCharsMax = 400;
constexpr HttpPool::Limits kApiServerLimits{.connect_ms = 5000, .stall_s = 5};
constexpr std::chrono::seconds kServiceCheckEvery{5};
constexpr std::chrono::seconds kServiceRetryEvery{1};

// The content of a file that has one word, such as a token.
Result<std::string> read_account_word(FileSystem& files, const std::string& path) {
  const Bytes bytes = TRY(files.read_all(path, kAccountFileBytesMax));
  std::string word(bytes.begin(), bytes.end());
  word.erase(word.find_last_not_of(" \r\n") + 1);
  if (word.empty() || word.find_first_of(" \r\n/") != word.npos) {
    return Error(ErrorCode::kInvalid, path + " does not hold one word");
  }
  return word;
}

Result<std::string> api_server_url() {
  const char* host = secure_getenv("KUBERNETES_SERVICE_HOST");
  const char* port = secure_getenv("KUBERNETES_SERVICE_PORT");
  if (!host || !*host || !port || !*port) {
    return Error(ErrorCode::kInvalid,
                 "KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set, so this process is not in a pod");
  }
  const std::string name = host;
  return "https://" + (name.contains(':') ? "[" + name + "]" : name) + ":" + port;
}

class SelectorKeeper final : public PrimaryService, private NodeWatcher {
 public:
  explicit SelectorKeeper(Node& node) : node_(node) {}
  ~SelectorKeeper() override;
  SelectorKeeper(const SelectorKeeper&) = delete;
  SelectorKeeper& operator=(const SelectorKeeper&) = delete;

  Status begin();

 private:
  void role_changed() override;
  bool is_primary() { return node_.role() == NodeRole::kPrimary && node_.takes_writes(); }
  // Returns after `pause`, or after a change of the role. False: the thread is to end.
  bool wait(std::chrono::seconds pause);
  void run();
  Status point_here();
  Result<Json> ask(const std::string& method, const std::string& body);

  Node& node_;
  const NodeEnvironment& env_ = node_.environment();
  const KubernetesOptions& options_ = node_.options().program.kubernetes;
  const std::string account_dir_ = options_.account_dir.empty() ? kPodAccountDir : options_.account_dir;
  const std::string pod_ = node_.options().hostname.substr(0, node_.options().hostname.find('.'));
  std::string url_;
  std::unique_ptr<HttpPool> http_;
  Mutex mutex_;  // a leaf
  CondVar changed_;
  bool has_role_changed_ GUARDED_BY(mutex_) = false;
  bool is_ending_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

Status SelectorKeeper::begin() {
  const std::string server = TRY(api_server_url());
  const std::string space = TRY(read_account_word(env_.files, account_dir_ + "/namespace"));
  url_ = server + "/api/v1/namespaces/" + space + "/services/" + options_.primary_service;
  http_ = TRY(curl_http_pool(account_dir_ + "/ca.crt"));
  thread_ = env_.runtime.start_thread("kubernetes", [this] { run(); });
  node_.watchers().add(*this);
  return {};
}

SelectorKeeper::~SelectorKeeper() {
  if (!thread_) return;
  node_.watchers().remove(*this);
  {
    MutexLock lock(mutex_);
    is_ending_ = true;
    changed_.notify_all();
  }
  http_->cancel();
  thread_.reset();
}

void SelectorKeeper::role_changed() {
  MutexLock lock(mutex_);
  has_role_changed_ = true;
  changed_.notify_all();
}

bool SelectorKeeper::wait(std::chrono::seconds pause) {
  const Runtime::TimePoint deadline = env_.runtime.now() + pause;
  MutexLock lock(mutex_);
  while (!is_ending_ && !has_role_changed_ && env_.runtime.wait_until(changed_, mutex_, deadline)) {
  }
  has_role_changed_ = false;
  return !is_ending_;
}

void SelectorKeeper::run() {
  const std::string& name = options_.primary_service;
  RepeatLog repeats(env_.log);
  std::chrono::seconds pause = kServiceRetryEvery;
  while (wait(pause)) {
    pause = kServiceRetryEvery;
    if (!is_primary()) continue;
    const Status pointed = point_here();
    if (pointed.ok()) {
      pause = kServiceCheckEvery;
      if (repeats.over(name)) env_.log.info("the primary's Service can be set again").kv("service", name);
    } else if (const ErrorCode code = pointed.error().code(); code != ErrorCode::kCancelled) {
      repeats
          .line(LogLevel::kWarning, "the primary's Service may lead to another pod", name,
                std::to_string(static_cast<int>(code)), env_.clock.monotonic_ns() / 1'000'000)
          .kv("service", name)
          .error(pointed.error());
    }
  }
}

// kCancelled: the node is not the primary any more, or ends.
Status SelectorKeeper::point_here() {
  const Json service = TRY(ask("GET", ""));
  if (service["spec"]["selector"][kPodNameLabel].text() == pod_) return {};
  const std::string version = service["metadata"]["resourceVersion"].text();
  if (version.empty()) return Error(ErrorCode::kCorrupt, "GET " + url_ + ": the answer is not a Service");
  if (!is_primary()) return Error(ErrorCode::kCancelled, "this node is not the primary any more");
  const Json patch = Json::object({{"metadata", Json::object({{"resourceVersion", version}})},
                                   {"spec", Json::object({{"selector", Json::object({{kPodNameLabel, pod_}})}})}});
  TRY(ask("PATCH", patch.dump()));
  env_.log.info("the primary's Service now leads here").kv("service", options_.primary_service).kv("pod", pod_);
  return {};
}

Result<Json> SelectorKeeper::ask(const std::string& method, const std::string& body) {
  // Kubernetes replaces the token before it expires.
  const std::string token = TRY(read_account_word(env_.files, account_dir_ + "/token"));
  HttpPool::Request request{.method = method,
                            .url = url_,
                            .headers = {"Authorization: Bearer " + token, "Accept: application/json"},
                            .body = as_bytes(body),
                            .limits = kApiServerLimits};
  if (!body.empty()) request.headers.emplace_back("Content-Type: application/merge-patch+json");
  const Result<HttpPool::Answer> answer = http_->send(request);
  if (!answer.ok()) return answer.error().with_context(method + " " + url_);
  Json content = Json::parse(answer.value().text());
  if (answer.value().status == 200) return content;
  return Error(ErrorCode::kBusy, method + " " + url_ + " is refused with " + std::to_string(answer.value().status) +
                                     ": " + content["message"].text().substr(0, kRefusalCharsMax));
}

}  // namespace

Result<std::unique_ptr<PrimaryService>> PrimaryService::start(Node& node) {
  if (node.options().program.kubernetes.primary_service.empty()) return std::unique_ptr<PrimaryService>();
  auto keeper = std::make_unique<SelectorKeeper>(node);
  const Status begun = keeper->begin();
  if (!begun.ok()) return begun.error().with_context("kubernetes.primary-service");
  return std::unique_ptr<PrimaryService>(std::move(keeper));
}

}  // namespace litefs
