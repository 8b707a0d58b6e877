// The client's side of ipc_protocol.h: its connections to the process that owns the node.
//
// Thread rule: any thread; wait_event() by one.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "embed/ipc_protocol.h"
#include "env/net/local_channel.h"

namespace litefs {

class IpcClient {
 public:
  // Waits until the node serves. kNotFound: no process listens; kUnavailable: the owner ended meanwhile; kTimedOut: the
  // owner does not answer.
  static Result<std::shared_ptr<IpcClient>> connect(const std::string& data_dir, bool as_guest = false);
  ~IpcClient();

  const std::string& address() const { return address_; }
  // The role, the primary's name and the stopped databases, as the last event had them.
  NodeRole role() const { return role_; }
  bool may_capture() const { return may_capture_; }
  bool asks_commits() const { return asks_commits_; }
  std::string primary_hostname();
  // kIo: the database is stopped, and why.
  Status check_running(const std::string& database);

  // Asks the owner and waits for its answer. kCancelled: the owner has ended, or ends; kTimedOut: it does not answer,
  // as it is stopped. A request that changes files has no deadline: a stopped owner may still carry it out when it goes
  // on.
  Result<Bytes> call(const IpcRequest& request);
  // Waits for news and takes the new state. Answers IpcEvent bits; kCancelled: the owner has ended, or shut() was
  // called.
  Result<uint8_t> wait_event();
  // From here on every call ends with kCancelled.
  void shut();

 private:
  explicit IpcClient(std::string path);
  Result<std::unique_ptr<LocalChannel>> open_channel(IpcConnection kind);
  Result<std::unique_ptr<LocalChannel>> take_channel();
  void give_back(std::unique_ptr<LocalChannel> channel);
  Result<Bytes> exchange(LocalChannel& channel, const IpcRequest& request);
  std::chrono::milliseconds answer_max() const;
  LocalChannel::Deadline deadline(const IpcRequest& request) const;
  Error silent(const LocalChannel& channel);
  Status take_state();

  const std::string path_;
  std::string address_;
  std::unique_ptr<LocalChannel> events_;
  std::atomic<NodeRole> role_{NodeRole::kStarting};
  std::atomic<bool> may_capture_{false};
  std::atomic<bool> asks_commits_{false};
  std::atomic<bool> any_stopped_{false};
  std::atomic<bool> silent_{false};  // the owner has left a call unanswered, and answered none since

  Mutex mutex_;
  bool shut_ GUARDED_BY(mutex_) = false;
  std::vector<std::unique_ptr<LocalChannel>> idle_ GUARDED_BY(mutex_);
  std::vector<LocalChannel*> used_ GUARDED_BY(mutex_);
  IpcState state_ GUARDED_BY(mutex_);
};

}  // namespace litefs
