#include "operations/client/node_client.h"

#include "base/text_table.h"
#include "config/options.h"
#include "env/data_layout.h"
#include "env/file.h"
#include "env/runtime.h"
#include "web/web_service.h"

namespace litefs {
namespace {

constexpr size_t kReasonBytesMax = 4096;

}  // namespace

bool is_data_dir_locked(const std::string& data_dir) {
  const Result<std::unique_ptr<File>> lock = posix_file_system()->open(data_dir + "/lock", OpenMode::kReadOnly);
  const Result<bool> is_locked = lock.ok() ? lock.value()->is_locked(0, 1) : Result<bool>(false);
  return is_locked.ok() && is_locked.value();
}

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

HttpPatience NodeClient::with_check(const HttpPatience& patience) const {
  return {patience.silence_max, patience.check ? patience.check : check_};
}

Status NodeClient::post_and_wait(op::DirectCall call, const std::future<void>& is_done, const HttpPatience& patience) {
  find_own_node_()->post(std::exchange(call, {}));
  const auto until = std::chrono::steady_clock::now() + patience.silence_max;
  do {
    if (patience.check) TRY(patience.check());
    if (is_done.wait_for(HttpPatience::kCheckEvery) == std::future_status::ready) return {};
  } while (std::chrono::steady_clock::now() < until);
  return Error(ErrorCode::kTimedOut, "the node does not answer");
}

Status NodeClient::receive_directly(const Pieces& pieces, const std::function<Status(ByteView)>& take,
                                    const std::function<Status()>& check) {
  return read_pieces(pieces, system_runtime(), [&](ByteView piece) { return piece.empty() ? check() : take(piece); });
}

Status NodeClient::send(BlockingHttp& http, std::string_view method, const std::string& target) {
  // status() tells whether a node runs with the data directory. Whatever listens on the port does not prove that.
  const bool needs_socket = target.starts_with(op::kLocalPrefix) || target.starts_with("/status?view=");
  TRY(needs_socket && !is_remote() ? connect_to_socket(http) : connect(http));
  TRY(http.begin(std::string(method), target));
  const Status answered = http.answer();
  if (answered.ok()) return {};
  // The message of a documented route also names the HTTP status, so that the user can look it up.
  if (const std::optional<Error> exact = read_error(http.header(kErrorHeader), http.refusal()))
    return needs_socket ? *exact : exact->with_message(answered.error().message());
  const bool has_hung_up = http.status() == 0 && answered.error().code() == ErrorCode::kUnavailable;
  return has_hung_up && !is_remote() ? stopping() : answered.error();
}

NodeClient NodeClient::guessed(const std::string& why) {
  NodeClient client("", reachable_here(Options().listen));
  client.why_guessed_ = why;
  return client;
}

Result<NodeClient::Report> NodeClient::status(const StatusView& view, const HttpPatience& patience) {
  Result<std::string> reply = run(op::GetStatus{view}, patience);
  if (!reply.ok() && reply.error().code() == ErrorCode::kInvalid) return reply.error().with_context("the node answers");
  Report report{TRY(std::move(reply))};
  report.is_starting = report.text.starts_with(kStatusStarting);
  if (report.is_starting) report.text.erase(0, std::string_view(kStatusStarting).size());
  return report;
}

Result<Json> NodeClient::summary() { return parse_answer(TRY(status(no_databases())).text); }

Status NodeClient::connect_to_socket(BlockingHttp& http) const {
  const Status connected = http.connect_local(sockets_dir(data_dir_) + "/" + kApiSocketName);
  return connected.ok() ? connected : explained(connected.error());
}

Status NodeClient::connect(BlockingHttp& http) {
  // The socket comes first, as `http.control` allows more there. Only users who may not open it use the port.
  if (!is_remote()) {
    Status local = connect_to_socket(http);
    if (local.ok()) return local;
    if (local.error().code() != ErrorCode::kReadOnly) return Error(ErrorCode::kUnavailable, local.error().message());
    if (address_.port == 0) return local;
  }
  const HostPort address = is_remote() ? address_ : reachable_here(address_);
  const Status connected = http.connect(address, login_sources_ ? TRY(NodeLogin::find(*login_sources_)) : NodeLogin());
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
  BlockingHttp http(with_check(patience));
  TRY(call(http, method, target));
  return http.read_all();
}

bool NodeClient::may_pass(const Error& error) {
  const ErrorCode code = error.code();
  return code == ErrorCode::kUnavailable || code == ErrorCode::kBusy || code == ErrorCode::kTimedOut;
}

}  // namespace litefs
