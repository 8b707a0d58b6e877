// The objects in `run/`, by which uploaders find each other in a store without conditional writes.
//
// A new run stores its marker, and then reads the packs. An old run stores a pack, and then lists the markers. So the
// new run has the pack, or the old one knows that the pack does not count.
//
// Thread rule: any thread that may block.
#pragma once

#include "backup/format/catalog.h"
#include "backup/store/object_store.h"

namespace litefs {

Status put_run_marker(ObjectStore& store, const RunInfo& run);
// The newest first, and no more than one listing has.
Result<std::vector<RunInfo>> list_run_markers(ObjectStore& store);
// Ignores a failure, as the right to delete is optional.
void remove_run_marker(ObjectStore& store, const RunInfo& run);

}  // namespace litefs
