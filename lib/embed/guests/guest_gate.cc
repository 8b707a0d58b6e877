#include "embed/guests/guest_gate.h"

namespace litefs {

Status GuestGate::may_write() {
  if (access_.options().lease.promotes_on_write) return {};  // the hooks ask for the lease
  const NodeOwner owner = access_.owner().get();
  if (!owner.client || owner.client->role() != NodeRole::kReplica) return {};
  // The event of a promotion may still be on its way.
  const Result<Bytes> may = owner.client->call({ipc::BeginWrite{name_}});
  return may.ok() || may.error().code() != ErrorCode::kReadOnly ? Status() : may.error();
}

Status GuestGate::open(bool create) {
  const NodeOwner owner = access_.owner().get();
  if (!owner.client || owner.client->role() == NodeRole::kPrimary) return {};
  const Result<Bytes> shown = owner.client->call({ipc::OpenDatabase{.file = name_, .create = create}});
  return shown.ok() || shown.error().code() == ErrorCode::kCancelled ? Status() : shown.error();
}

}  // namespace litefs
