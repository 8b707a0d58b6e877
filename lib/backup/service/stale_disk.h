// Gathers the evidence by which a primary decides whether it takes the backup over (node/authority/decide.h).
//
// Thread rule: any thread that may block.
#pragma once

#include "backup/format/catalog.h"
#include "backup/write/claim.h"
#include "node/authority/evidence.h"

namespace litefs {

class Node;

// For a backup whose last uploader is `last`.
Evidence upload_evidence(Node& node, const BackupOwner& owner, const RunInfo& last, bool is_forced);

// `unsent`: see UploadRecord::next_pack(). kDiverged: the node may not take the backup over.
Status admit_uploader(Node& node, Evidence evidence, const BackupCatalog& catalog,
                      const std::optional<ObjectId>& unsent);

}  // namespace litefs
