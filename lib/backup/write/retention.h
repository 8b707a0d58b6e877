// Takes out of a catalog what no moment within the retention needs. Thread rule: a plain function.
#pragma once

#include "backup/format/catalog.h"

namespace litefs {

struct RetentionWindow {
  int64_t horizon_ms = 0;
  int64_t now_ms = 0;
};

// Keeps every state from the horizon on, and the state at that time. Answers whether anything has expired.
bool expire_before(BackupCatalog& catalog, const RetentionWindow& window);

// Replaces all timelines of a deleted database by one without content, which says that it has been deleted at all
// times. So a restore of all databases passes over it, a follower learns of the deletion, and the name expires as
// usual. kExists: it is not deleted, or has been made again since `deletion`, if that is known.
Status erase_history(BackupCatalog& catalog, const std::string& name, const Position& deletion);

}  // namespace litefs
