// The route /sync: waits for the output gate, and tells a job of writes that this node has lost since the job began.
//
// A *mark* names the data directory and its last loss (db/state/last_loss.h). A job that has taken one at its start
// gets an exact answer. Of any other caller the node does not know when it began, so each is told of a loss, and again
// until it may have repeated its job. Each line of DATA/last-loss-told is a hash of a fact, the loss and a caller, in
// 16 hex digits. The facts are "told", the databases' content at that time, and "" once the caller has had a success.
//
// Thread rule: the web loop's thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "base/mutex.h"
#include "db/state/last_loss.h"
#include "node/node.h"
#include "web/operations.h"
#include "web/web_threads.h"

namespace litefs {

class SyncApi {
 public:
  SyncApi(Node& node, WebThreads& threads) : node_(node), threads_(threads) {}

  Status run(const op::Call<op::GetLossMark>& call);
  Status run(const op::Call<op::Sync>& call);

 private:
  static constexpr size_t kSyncsMax = 1024;

  void finish(const op::Call<op::Sync>& call, const Status& reached);
  // These are for workers.
  Result<std::optional<LastLoss>> last_loss();
  std::string mark_of(const std::optional<LastLoss>& loss);
  Status check_nothing_lost(const op::Sync& job);
  std::string content_stamp();
  Result<bool> may_have_repeated(const LastLoss& loss, const std::string& caller);

  Node& node_;
  WebThreads& threads_;
  size_t syncs_ = 0;  // that are under way
  Mutex told_mutex_;  // for DATA/last-loss-told
};

}  // namespace litefs
