#include "embed/ipc_client.h"

#include <algorithm>

#include "embed/cancellation.h"
#include "env/data_layout.h"
#include "node/core/node_file.h"

namespace litefs {
namespace {

// Connections that are kept for later calls; a burst of threads may have more for a while.
constexpr size_t kIdleMax = 4;

// How long a call waits for the owner's answer: usually; when the owner has left a call unanswered; when the connection
// that asks is closing.
constexpr std::chrono::milliseconds kAnswerMax{30'000};
constexpr std::chrono::milliseconds kSilentAnswerMax{1'000};
constexpr std::chrono::milliseconds kPartingAnswerMax{5'000};
// So long a waiting thread does not sleep. Most answers come sooner; those that end a transaction wait for the disk.
constexpr std::chrono::microseconds kAwake{300};

template <class... Messages>
bool is_any_of(const IpcMessage& message) {
  return (std::holds_alternative<Messages>(message) || ...);
}

// Whether the owner changes a file for the request, or relies on a file's present content.
bool changes_files(const IpcMessage& message) {
  return is_any_of<ipc::WriteJournal, ipc::TruncateJournal, ipc::ResizeDatabase, ipc::SyncDatabase, ipc::ResizeWal,
                   ipc::SyncWal, ipc::Unlink, ipc::BeforePlayback, ipc::BeforeCommit, ipc::DeleteDatabase>(message);
}

// Whether the owner may sleep for the request, and nothing is lost if its answer is dropped.
bool is_wait(const IpcMessage& message) {
  return std::holds_alternative<ipc::OpenDatabase>(message) || std::visit(
                                                                   [](const auto& one) {
                                                                     return requires { one.timeout_ms; };
                                                                   },
                                                                   message);
}

// Whether the connection that asks is closing.
bool is_parting(const IpcMessage& message) { return is_any_of<ipc::IndexUnmapped, ipc::BeforeIndexUnlink>(message); }

// Whether a connection could not be made for want of an owner, not of descriptors or memory here.
bool means_ended(ErrorCode code) {
  return code == ErrorCode::kNotFound || code == ErrorCode::kUnavailable || code == ErrorCode::kCancelled;
}

Error ended() { return Error(ErrorCode::kCancelled, "the process that runs the node has ended"); }

}  // namespace

IpcClient::IpcClient(std::string path) : path_(std::move(path)) {}

IpcClient::~IpcClient() = default;

Result<std::shared_ptr<IpcClient>> IpcClient::connect(const std::string& data_dir, bool as_guest) {
  auto client = std::shared_ptr<IpcClient>(
      new IpcClient(as_guest ? sockets_dir(data_dir) + "/" + kGuestSocketName : data_dir + "/" + kIpcSocketName));
  client->events_ = TRY(client->open_channel(IpcConnection::kEvents));
  TRY(client->take_state());
  return client;
}

Result<std::unique_ptr<LocalChannel>> IpcClient::open_channel(IpcConnection kind) {
  const std::chrono::milliseconds wait_max = answer_max();
  std::unique_ptr<LocalChannel> channel = TRY(LocalChannel::connect(path_, wait_max));
  TRY(channel->send(encode_hello(kind)));
  const Result<Bytes> greeting = channel->receive(kIpcReplyBytesMax, std::chrono::steady_clock::now() + wait_max);
  if (!greeting.ok() && greeting.error().code() == ErrorCode::kTimedOut) return silent(*channel);
  const Bytes reply = TRY(decode_reply(TRY(greeting)));
  if (kind == IpcConnection::kEvents) {
    ByteReader in(reply, "an owner's greeting");
    address_ = TRY(in.string(reply.size()));
  }
  return channel;
}

Result<std::unique_ptr<LocalChannel>> IpcClient::take_channel() {
  std::unique_ptr<LocalChannel> channel;
  {
    MutexLock lock(mutex_);
    if (shut_) return ended();
    if (!idle_.empty()) {
      channel = std::move(idle_.back());
      idle_.pop_back();
    }
  }
  if (!channel) channel = TRY(open_channel(IpcConnection::kCalls));
  MutexLock lock(mutex_);
  if (shut_) return ended();
  used_.push_back(channel.get());
  return channel;
}

void IpcClient::give_back(std::unique_ptr<LocalChannel> channel) {
  MutexLock lock(mutex_);
  std::erase(used_, channel.get());
  if (idle_.size() < kIdleMax) idle_.push_back(std::move(channel));
}

std::chrono::milliseconds IpcClient::answer_max() const { return silent_ ? kSilentAnswerMax : kAnswerMax; }

LocalChannel::Deadline IpcClient::deadline(const IpcRequest& request) const {
  if (changes_files(request.message)) return std::nullopt;
  std::chrono::milliseconds wait_max = answer_max();
  if (is_parting(request.message)) wait_max = std::min(wait_max, kPartingAnswerMax);
  const auto add_timeout = [&](const auto& message) {
    if constexpr (requires { message.timeout_ms; }) wait_max += std::chrono::milliseconds(message.timeout_ms);
  };
  std::visit(add_timeout, request.message);
  return std::chrono::steady_clock::now() + wait_max;
}

Error IpcClient::silent(const LocalChannel& channel) {
  silent_ = true;
  return Error(ErrorCode::kTimedOut, "process " + std::to_string(channel.peer_process()) +
                                         ", which runs the node, does not answer: it is stopped, or starting");
}

Result<Bytes> IpcClient::exchange(LocalChannel& channel, const IpcRequest& request) {
  TRY(channel.send(encode(request)));
  const LocalChannel::Deadline until = deadline(request);
  if (!until || !is_wait(request.message)) return channel.receive(kIpcReplyBytesMax, until, kAwake);
  for (std::chrono::microseconds awake = kAwake;; awake = {}) {
    const auto look = next_look(*until);
    Result<Bytes> reply = channel.receive(kIpcReplyBytesMax, look, awake);
    if (reply.ok() || reply.error().code() != ErrorCode::kTimedOut || look == *until || is_wait_cancelled())
      return reply;
  }
}

Result<Bytes> IpcClient::call(const IpcRequest& request) {
  Result<std::unique_ptr<LocalChannel>> channel = take_channel();
  if (!channel.ok()) return means_ended(channel.error().code()) ? ended() : channel.error();
  const Result<Bytes> reply = exchange(*channel.value(), request);
  if (!reply.ok()) {
    {
      MutexLock lock(mutex_);
      std::erase(used_, channel.value().get());
    }
    if (reply.error().code() != ErrorCode::kTimedOut) return ended();
    return is_wait_cancelled() ? wait_cancelled() : silent(*channel.value());
  }
  silent_ = false;
  give_back(std::move(channel).value());
  return decode_reply(reply.value());
}

Status IpcClient::take_state() {
  IpcState state = TRY(decode_ipc_state(TRY(call({ipc::GetState()}))));
  MutexLock lock(mutex_);
  may_capture_ = state.may_capture;
  asks_commits_ = state.asks_commits;
  role_ = state.role;
  any_stopped_ = !state.stopped.empty();
  state_ = std::move(state);
  return {};
}

std::string IpcClient::primary_hostname() {
  MutexLock lock(mutex_);
  return state_.primary_hostname;
}

Status IpcClient::check_running(const std::string& database) {
  if (!any_stopped_) return {};
  MutexLock lock(mutex_);
  for (const auto& [name, why] : state_.stopped) {
    if (name == database) return Error(ErrorCode::kIo, "it is stopped: " + why);
  }
  return {};
}

Result<uint8_t> IpcClient::wait_event() {
  Result<Bytes> event = events_->receive(1);
  if (!event.ok() || event.value().size() != 1) return ended();
  if (event.value()[0] & static_cast<uint8_t>(IpcEvent::kState)) TRY(take_state());
  return event.value()[0];
}

void IpcClient::shut() {
  events_->shut();
  MutexLock lock(mutex_);
  shut_ = true;
  for (LocalChannel* channel : used_) channel->shut();
}

}  // namespace litefs
