// What a litefs_node of the C interface is, for the rooms that use it too (the VFS). Promises and thread rules:
// litefs/litefs.h.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>

#include "base/mutex.h"
#include "embed/events.h"
#include "embed/node_access.h"
#include "embed/node_listener.h"
#include "env/fork_guard.h"

struct litefs_node final : private litefs::NodeListener {
 public:
  litefs::Status open(const struct litefs_options& options);
  // As a client that never runs the node itself.
  litefs::Status open_client(const std::string& data_dir);
  litefs::Status close();
  // It is open.
  litefs::Status stop(std::chrono::milliseconds timeout);

  // Null: it could not be opened, or has been stopped.
  litefs::NodeAccess* access() { return access_.get(); }
  bool forked() const { return guard_ && guard_->forked(); }
  litefs::Events& events() { return events_; }
  // What must succeed before the node may be closed; empty: nothing.
  void set_before_close(std::function<litefs::Status()> before_close);

  int fail(int result, const std::string& message);
  std::string message();

 private:
  // Ends what uses the node. kBusy: it cannot, and nothing has changed.
  litefs::Status leave();

  void role_changed() override { events_.role_changed(); }
  void position_moved(const std::string& name) override { events_.position_moved(name); }
  void process_exits() override { events_.mute(); }

  std::unique_ptr<litefs::ForkGuard> guard_;
  litefs::Events events_;
  litefs::Mutex mutex_;
  std::string message_ GUARDED_BY(mutex_);
  std::function<litefs::Status()> before_close_ GUARDED_BY(mutex_);
  std::unique_ptr<litefs::NodeAccess> access_;
};

namespace litefs {

// For the C functions of other rooms. It runs `work`, and makes a result and a message of its error or exception.
int call_with_node(litefs_node* node, const std::function<Status(NodeAccess&)>& work);
int c_result_of(ErrorCode code);
// A copy for litefs_free().
Status hand_out_text(const std::string& text, char** out);

}  // namespace litefs
