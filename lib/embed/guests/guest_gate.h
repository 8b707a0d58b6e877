// The gate of a process that has joined `litefs serve`. That node follows plain files by itself, and commits wait by
// the hooks of preload/hooks.h. So this only gives a replica's refusals their reasons, and needs no node to be running.
//
// Thread rule: any thread.
#pragma once

#include <string>
#include <utility>

#include "embed/file_gate.h"
#include "embed/node_access.h"

namespace litefs {

class GuestGate final : public FileGate {
 public:
  GuestGate(NodeAccess& access, std::string name) : access_(access), name_(std::move(name)) {}

  Status may_write() override;
  Status open(bool create) override;

  Status opened_before() override { return {}; }
  Status wal_opened() override { return {}; }
  Status index_mapped() override { return {}; }
  Status index_unmapped() override { return {}; }
  Status before_index_unlink() override { return {}; }
  void checkpoint_begins() override {}
  void checkpoint_ended() override {}
  Status before_playback() override { return {}; }
  Status before_commit(const CommitCall& /*call*/) override { return {}; }
  Result<bool> before_write(FileKind /*kind*/, uint64_t /*offset_bytes*/, ByteView /*data*/) override { return false; }
  Result<bool> before_resize(FileKind /*kind*/, uint64_t /*size_bytes*/) override { return false; }
  Result<bool> before_unlink(const FileName& /*file*/, bool /*sync*/) override { return false; }
  Result<bool> before_sync(FileKind /*kind*/) override { return false; }
  void resized(FileKind /*kind*/, uint64_t /*size_bytes*/) override {}
  void unlinked(FileKind /*kind*/) override {}
  void synced(FileKind /*kind*/, const Status& /*synced*/) override {}
  void write_locked(bool) override {}
  void write_unlocked() override {}
  void commit_frame_written() override {}

 private:
  NodeAccess& access_;
  const std::string name_;
};

}  // namespace litefs
