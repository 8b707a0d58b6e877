#include "embed/role_gate.h"

namespace litefs {

FileGate& OwnerGate::in_role() {
  if (is_primary()) return *this;
  return replica_;
}

Status ReplicaGate::may_write() { return owner_.begin_forwarded(); }

Status ReplicaGate::before_commit(const CommitCall& call) { return owner_.commit_forwarded(call); }

Result<bool> ReplicaGate::before_unlink(const FileName&, bool) { return owner_.read_only(); }

Status ReplicaGate::open(bool create) { return owner_.open(create); }

Result<bool> ReplicaGate::before_sync(FileKind kind) {
  if (kind == FileKind::kWal) return owner_.before_sync(kind);
  return false;
}

void ReplicaGate::synced(FileKind kind, const Status& synced) {
  if (kind == FileKind::kWal) owner_.synced(kind, synced);
}

void ReplicaGate::checkpoint_begins() { owner_.checkpoint_begins(); }
void ReplicaGate::checkpoint_ended() { owner_.checkpoint_ended(); }
void ReplicaGate::write_locked(bool) { owner_.write_locked(false); }
void ReplicaGate::write_unlocked() { owner_.write_unlocked(); }

}  // namespace litefs
