// Lets processes with the extension or the library join `litefs serve`. They are its *guests*: they ask it about roles
// and positions, use the files as any application does, and never run the node.
//
// Thread rule: made and destroyed by one thread, while the node exists.
#pragma once

#include <memory>

#include "embed/ipc_server.h"
#include "node/core/watchers.h"

namespace litefs {

class GuestServer final : private NodeCalls, private NodeWatcher {
 public:
  static Result<std::unique_ptr<GuestServer>> start(Node& node);
  ~GuestServer() override;

 private:
  GuestServer(Node& node, std::unique_ptr<IpcServer> server);

  // NodeCalls
  Status delete_database(const std::string& name) override;
  Status capture(const std::string& name) override;

  // NodeWatcher
  void position_moved(const std::string& name, std::span<const TransactionInfo> steps) override;
  void database_changed(const std::string& /*name*/) override { note_change(); }
  void role_changed() override;

  const std::unique_ptr<IpcServer> server_;
};

}  // namespace litefs
