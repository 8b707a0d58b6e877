#include "embed/ipc_server.h"

#include <chrono>

#include "embed/cancellation.h"
#include "embed/ipc_handlers.h"
#include "env/held_blocks.h"
#include "env/worker_pool.h"

namespace litefs {
namespace {

// The shortest time between two events that tell of positions.
constexpr std::chrono::milliseconds kPositionsPause{1};
// After this an event is sent again to a client whose socket was full, as the client is stopped or busy.
constexpr std::chrono::milliseconds kFullPause{50};

}  // namespace

Result<std::unique_ptr<IpcServer>> IpcServer::start(const std::string& socket_path, const Log& log) {
  std::unique_ptr<LocalListener> listener = TRY(LocalListener::listen(socket_path));
  auto server = std::unique_ptr<IpcServer>(new IpcServer(std::move(listener), log));
  server->acceptor_ = std::thread([self = server.get()] { self->accept_connections(); });
  return server;
}

void IpcServer::serve(NodeCalls& node) {
  MutexLock lock(mutex_);
  node_ = &node;
  changed_.notify_all();
}

void IpcServer::stop() {
  {
    MutexLock lock(mutex_);
    if (stopping_) return;
    stopping_ = true;
    changed_.notify_all();
    for (Connection& connection : connections_) connection.channel->shut();
  }
  listener_->shut();
  if (acceptor_.joinable()) acceptor_.join();
  if (teller_.joinable()) teller_.join();
  std::list<Connection> connections;
  {
    MutexLock lock(mutex_);
    connections.swap(connections_);
  }
  for (Connection& connection : connections) connection.thread.join();
}

void IpcServer::accept_connections() {
  name_thread("clients");
  for (;;) {
    Result<std::unique_ptr<LocalChannel>> channel = listener_->accept();
    if (!channel.ok() && channel.error().code() == ErrorCode::kCancelled) return;
    if (!channel.ok()) {
      // Descriptors have run out. Clients that connect wait.
      log_.warning("a client process cannot be answered").error(channel.error());
      std::this_thread::sleep_for(kFullPause);
      continue;
    }
    reap();
    MutexLock lock(mutex_);
    if (stopping_) return;
    Connection& connection = connections_.emplace_back();
    connection.channel = std::move(channel).value();
    try {
      connection.thread = std::thread([this, &connection] { run(connection); });
    } catch (const std::system_error& error) {
      log_.warning("a client process cannot be answered").kv("error", error.what());
      connections_.pop_back();
    }
  }
}

void IpcServer::reap() {
  std::list<Connection> ended;
  {
    MutexLock lock(mutex_);
    for (auto it = connections_.begin(); it != connections_.end();) {
      const auto next = std::next(it);
      if (it->ended) ended.splice(ended.end(), connections_, it);
      it = next;
    }
  }
  for (Connection& connection : ended) connection.thread.join();
}

void IpcServer::run(Connection& connection) {
  name_thread("client");
  Status greeted = greet(connection);
  if (!greeted.ok()) log_.debug("a client process was not served").error(greeted.error());
  connection.channel->shut();
  MutexLock lock(mutex_);
  connection.ended = true;
}

NodeCalls* IpcServer::wait_node() {
  MutexLock lock(mutex_);
  while (!node_ && !stopping_) changed_.wait(mutex_);
  return stopping_ ? nullptr : node_;
}

Status IpcServer::greet(Connection& connection) {
  const Bytes hello = TRY(connection.channel->receive(kIpcRequestBytesMax));
  Result<IpcConnection> kind = decode_hello(hello);
  if (!kind.ok()) return connection.channel->send(encode_reply(kind.error()));
  NodeCalls* node = wait_node();
  if (!node) return {};
  Bytes address;
  ByteWriter(address).string(node->node().address());
  TRY(connection.channel->send(encode_reply(address)));
  if (kind.value() == IpcConnection::kCalls) {
    answer_calls(connection, *node);
    return {};
  }
  {
    MutexLock lock(mutex_);
    if (stopping_) return {};
    try {
      if (!teller_.joinable()) teller_ = std::thread([this] { tell_events(); });
    } catch (const std::system_error& error) {
      return Error(ErrorCode::kUnavailable, error.what());
    }
    connection.events = true;
    // The state may have changed since the client asked for it, before it could be told of changes.
    connection.pending = static_cast<uint8_t>(IpcEvent::kState);
    news_ |= connection.pending;
    changed_.notify_all();
  }
  static_cast<void>(connection.channel->receive(0).ok());  // until the connection ends
  return {};
}

void IpcServer::answer_calls(Connection& connection, NodeCalls& node) {
  const pid_t client = connection.channel->peer_process();
  // A client sends nothing while it waits for an answer, and hangs up if its own wait is cancelled.
  const CancelScope until_hang_up([&connection] {
    const Result<Bytes> more = connection.channel->receive(0, std::chrono::steady_clock::now());
    return more.ok() || more.error().code() != ErrorCode::kTimedOut;
  });
  for (;;) {
    Result<Bytes> message = connection.channel->receive(kIpcRequestBytesMax);
    if (!message.ok()) return;
    Result<IpcRequest> request = decode_ipc_request(message.value());
    const ipc::Unlink* unlink = request.ok() ? std::get_if<ipc::Unlink>(&request.value().message) : nullptr;
    const OwnedDescriptor blocks =
        unlink ? hold_blocks(node.node().options().data_dir + "/db/" + unlink->file) : OwnedDescriptor();
    const Result<Bytes> answered =
        request.ok() ? answer(node, request.value(), client) : Result<Bytes>(request.error());
    if (!connection.channel->send(encode_reply(answered)).ok()) return;
  }
}

Result<Bytes> IpcServer::answer(NodeCalls& node, const IpcRequest& request, pid_t client) {
  if (std::holds_alternative<ipc::FollowPositions>(request.message)) {
    MutexLock lock(mutex_);
    follow_positions_ = true;
    return Bytes();
  }
  return handle_request(node, request, client);
}

// ---- events ----

void IpcServer::note(IpcEvent event) {
  MutexLock lock(mutex_);
  if (event == IpcEvent::kPosition && !follow_positions_) return;
  if (news_ & static_cast<uint8_t>(event)) return;
  news_ |= static_cast<uint8_t>(event);
  changed_.notify_all();
}

void IpcServer::state_changed() { note(IpcEvent::kState); }
void IpcServer::position_moved() { note(IpcEvent::kPosition); }

void IpcServer::tell_events() {
  name_thread("client events");
  bool full = false;
  for (;;) {
    uint8_t news;
    {
      MutexLock lock(mutex_);
      while (news_ == 0 && !stopping_) {
        if (!full) {
          changed_.wait(mutex_);
        } else if (!changed_.wait_until(mutex_, std::chrono::steady_clock::now() + kFullPause)) {
          break;
        }
      }
      if (stopping_) return;
      news = std::exchange(news_, uint8_t{0});
      full = false;
      for (Connection& connection : connections_) {
        if (!connection.events || connection.ended) continue;
        connection.pending |= news;
        if (connection.pending == 0) continue;
        Result<bool> sent = connection.channel->try_send(ByteView(&connection.pending, 1));
        if (sent.ok() && !sent.value()) full = true;
        if (!sent.ok() || sent.value()) connection.pending = 0;
      }
    }
    if (news & static_cast<uint8_t>(IpcEvent::kPosition)) std::this_thread::sleep_for(kPositionsPause);
  }
}

}  // namespace litefs
