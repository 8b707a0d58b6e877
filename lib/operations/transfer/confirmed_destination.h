// An import's destination that waits for the durability level after its commit. The commit itself does not wait, as a
// large one would miss durability.timeout. Thread rule: one thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <string>

#include "import/vfs_destination.h"
#include "operations/client/sync_mark.h"

namespace litefs {

class ConfirmedDestination final : public ImportDestination {
 public:
  ConfirmedDestination(std::unique_ptr<ImportDestination> vfs, NodeClient& node, std::chrono::milliseconds wait)
      : vfs_(std::move(vfs)), mark_(node), wait_(std::min<std::chrono::milliseconds>(wait, std::chrono::hours(1))) {}

  std::string path() const override { return vfs_->path(); }
  Result<std::unique_ptr<SqliteConnection>> connect() override { return vfs_->connect(); }

  Result<std::string> position() override {
    std::string position = TRY(vfs_->position());
    const Status synced = mark_.wait(wait_);
    if (synced.ok()) return position;
    return synced.error().with_context("it is committed, but not confirmed");
  }

 private:
  const std::unique_ptr<ImportDestination> vfs_;
  SyncMark mark_;
  const std::chrono::milliseconds wait_;
};

}  // namespace litefs
