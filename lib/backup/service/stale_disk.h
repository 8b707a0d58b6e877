// Keeps a node from taking the backup over with a data directory that was copied, or put back to a snapshot.
//
// Such a node lacks commits that it, or the node that it is a copy of, has uploaded. Another node may lack them with
// good right: that is a failover. A copy that lacks nothing cannot be told from a disk that has moved.
//
// Thread rule: any thread that may block.
#pragma once

#include "backup/format/catalog.h"
#include "backup/write/claim.h"

namespace litefs {

class Node;

// `unsent`: see UploadRecord::next_pack(). kDiverged: the disk is stale.
Status check_not_stale(Node& node, const BackupOwner& owner, const BackupCatalog& catalog,
                       const std::optional<ObjectId>& unsent);

}  // namespace litefs
