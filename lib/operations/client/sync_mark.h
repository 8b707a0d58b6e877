// Lets a command wait until its own change has reached the durability level. Only a loss after the mark was made fails
// the wait (docs/operate/durability.md). Thread rule: one thread.
#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "operations/client/node_client.h"

namespace litefs {

class SyncMark {
 public:
  // Call this before the change. If the node refuses to give a mark, wait() meets the same refusal and reports it.
  explicit SyncMark(NodeClient& node) : node_(node) {
    if (const Result<op::LossMark> now = node.run(op::GetLossMark()); now.ok()) since_ = now.value().mark;
  }

  // A timeout of 0 stands for durability.timeout.
  Status wait(std::chrono::milliseconds timeout = {}) {
    const auto synced = node_.run(op::Sync{timeout, since_}, {.silence_max = HttpPatience::kLong});
    if (synced.ok()) return {};
    // The change has been committed. But callers read these codes as a refusal that has changed nothing: for example,
    // kDiverged tells of conflicts in an undo.
    switch (const Error& why = synced.error(); why.code()) {
      case ErrorCode::kDiverged: return Error(ErrorCode::kInvalid, why.message());
      case ErrorCode::kReadOnly: return Error(ErrorCode::kBusy, why.message());
      default: return why;
    }
  }

 private:
  NodeClient& node_;
  std::optional<std::string> since_;
};

}  // namespace litefs
