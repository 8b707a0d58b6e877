#include "operations/client/node_client.h"

#include <algorithm>

#include "base/text_table.h"
#include "config/options.h"
#include "env/data_layout.h"
#include "env/file.h"
#include "env/net/unix_client.h"
#include "node/admin/local_requests.h"
#include "node/status/status.h"

namespace litefs {
namespace {

constexpr int kAnswerMs = 30'000;
// A node that copies a database may have to wait for its disk, or for a long transaction's end.
constexpr int kSilenceMs = 90'000;
constexpr size_t kReasonBytesMax = 4096;
constexpr size_t kAnswerBytesMax = 64 << 20;

}  // namespace

bool is_data_dir_locked(const std::string& data_dir) {
  const Result<std::unique_ptr<File>> lock = posix_file_system()->open(data_dir + "/lock", OpenMode::kReadOnly);
  const Result<bool> is_locked = lock.ok() ? lock.value()->is_locked(0, 1) : Result<bool>(false);
  return is_locked.ok() && is_locked.value();
}

std::string NodeClient::socket_path() const { return sockets_dir(data_dir_) + "/" + kStatusSocketName; }

Error NodeClient::explained(const Error& error) const {
  if (error.code() == ErrorCode::kReadOnly) {
    return Error(error.code(), error.message() + " (users other than the node's need -url)");
  }
  if (error.code() != ErrorCode::kNotFound) return error;
  const Result<Bytes> why = posix_file_system()->read_all(data_dir_ + "/" + kWaitReasonName, kReasonBytesMax);
  const std::string waits =
      why.ok() ? "; its last start has had to wait: " + printable(std::string(why.value().begin(), why.value().end()))
               : "";
  if (is_data_dir_locked(data_dir_)) {
    const char* const causes =
        ": it starts or stops, its sockets were removed, or they are in another container's /dev/shm";
    return Error(ErrorCode::kNotFound, "a node has the data directory " + data_dir_ + ", but cannot be reached" +
                                           (why.ok() ? waits : causes));
  }
  return Error(ErrorCode::kNotFound, "no node runs with the data directory " + data_dir_ + waits);
}

Error NodeClient::stopping() const {
  return Error(ErrorCode::kUnavailable, "the node with the data directory " + data_dir_ + " is stopping");
}

Result<std::string> NodeClient::ask(const std::string& request) {
  Result<std::string> reply = unix_exchange({.path = socket_path(),
                                             .request = request,
                                             .reply_bytes_max = kAnswerBytesMax,
                                             .timeout_ms = kAnswerMs,
                                             .check = check_});
  if (!reply.ok()) return explained(reply.error());
  if (reply.value().empty()) return stopping();
  if (reply.value().rfind(kLocalError, 0) == 0) return parse_local_error(reply.value());
  return reply;
}

Status NodeClient::receive(const std::string& request, const std::function<Status(ByteView)>& take,
                           const std::function<Status()>& check) {
  std::string first;  // until its line end; a refusal has two lines
  bool greeted = false;
  auto greet = [&](ByteView bytes) -> Status {
    if (first.starts_with(kLocalError) && first.find('\n') != std::string::npos) {
      first.append(bytes.begin(), bytes.end());
      return first.size() > kReasonBytesMax ? Status(parse_local_error(first)) : Status();
    }
    auto end = std::find(bytes.begin(), bytes.end(), '\n');
    bool whole = end != bytes.end();
    first.append(bytes.begin(), whole ? end + 1 : end);
    if (!whole && first.size() <= kLocalRequestBytesMax) return {};
    if (first.starts_with(kLocalError)) {
      if (!whole) return parse_local_error(first);
      first.append(end + 1, bytes.end());
      return {};
    }
    if (first != kLocalOk) return Error(ErrorCode::kUnsupported, "the node answers in a way that is not understood");
    greeted = true;
    ByteView rest = bytes.subspan(static_cast<size_t>(end + 1 - bytes.begin()));
    return rest.empty() ? Status() : take(rest);
  };
  // Why the caller did not want more, as against why nothing came.
  Status taken;
  const auto go_on = [&] { return taken = check ? check() : check_ ? check_() : Status(); };
  const int silence_ms = std::max(kSilenceMs, static_cast<int>(silence_max_.count()));
  Status received = unix_receive({.path = socket_path(), .request = request, .timeout_ms = silence_ms, .check = go_on},
                                 [&](ByteView bytes) { return taken = greeted ? take(bytes) : greet(bytes); });
  if (!taken.ok()) return taken;
  if (first.starts_with(kLocalError)) return parse_local_error(first);
  if (!received.ok()) return explained(received.error());
  return greeted ? Status() : stopping();
}

Result<std::string> NodeClient::receive_text(const std::string& request, const std::function<Status()>& check) {
  std::string text;
  const auto take = [&](ByteView bytes) {
    text.append(bytes.begin(), bytes.end());
    return Status();
  };
  TRY(receive(request, take, check));
  if (text.ends_with('\n')) text.pop_back();
  return text;
}

Result<Json> parse_answer(std::string_view text) {
  if (std::optional<Json> json = Json::parse_written(text)) return *std::move(json);
  return Error(ErrorCode::kCorrupt, "the answer is no JSON: is that the port of a node (http.addr)?");
}

NodeClient NodeClient::guessed(const std::string& why) {
  NodeClient client("", reachable_here(Options().listen));
  client.why_guessed_ = why;
  return client;
}

Result<NodeClient::Report> NodeClient::status(const StatusView& view, const HttpPatience& patience) {
  const std::string request = status_request(view);
  Result<std::string> reply =
      is_remote() ? fetch("GET", "/status?view=" + percent_encode(request), patience) : ask(request);
  if (!reply.ok() && reply.error().code() == ErrorCode::kInvalid) return reply.error().with_context("the node answers");
  Report report{TRY(std::move(reply))};
  report.is_starting = report.text.starts_with(kStatusStarting);
  if (report.is_starting) report.text.erase(0, std::string_view(kStatusStarting).size());
  return report;
}

Result<Json> NodeClient::summary() { return parse_answer(TRY(status(no_databases())).text); }

// The node itself knows best: its configuration may name port 0, or a port that another node has taken.
Result<std::optional<HostPort>> NodeClient::find_address() {
  if (is_remote()) return std::optional(address_);
  const Result<Report> report = status(no_databases());
  if (!report.ok() && report.error().code() == ErrorCode::kReadOnly) {
    if (address_.port == 0) return report.error();
    return std::optional(reachable_here(address_));
  }
  if (!report.ok()) return Error(ErrorCode::kUnavailable, report.error().message());
  const Json node = TRY(parse_answer(report.value().text));
  if (const std::string tls = node["security"]["tls"].text(); !tls.empty() && tls != "off")
    return std::optional<HostPort>();
  const Result<HostPort> listen = parse_address(node["addr"].text());
  login_sources_.reset();
  if (node["addr"].text().empty()) return std::optional<HostPort>();  // http.addr: none
  if (!listen.ok()) return Error(ErrorCode::kUnavailable, "the node does not listen on a port yet");
  return std::optional(reachable_here(listen.value()));
}

Status NodeClient::connect(BlockingHttp& http) {
  const std::optional<HostPort> address = TRY(find_address());
  // The socket comes first, as `http.control` allows more there. Other users, and nodes before 0.2.0, need the port.
  if (!is_remote()) {
    Status local = http.connect_local(sockets_dir(data_dir_) + "/" + kApiSocketName);
    if (local.ok() || !address) return local;
  }
  const Status connected = http.connect(*address, login_sources_ ? TRY(NodeLogin::find(*login_sources_)) : NodeLogin());
  if (connected.ok() || why_guessed_.empty()) return connected;
  return Error(connected.error().code(),
               why_guessed_ + ", and " + connected.error().message() + " (-url URL names another node)");
}

Status NodeClient::call(BlockingHttp& http, const std::string& method, const std::string& target) {
  TRY(connect(http));
  TRY(http.begin(method, target));
  return http.answer();
}

Result<std::string> NodeClient::fetch(const std::string& method, const std::string& target,
                                      const HttpPatience& patience) {
  BlockingHttp http({patience.silence_max, patience.check ? patience.check : check_});
  TRY(call(http, method, target));
  return http.read_all();
}

bool NodeClient::may_pass(const Error& error) {
  const ErrorCode code = error.code();
  return code == ErrorCode::kUnavailable || code == ErrorCode::kBusy || code == ErrorCode::kTimedOut;
}

}  // namespace litefs
