#include "backup/bootstrap/placed_notes.h"

#include <memory>
#include <optional>
#include <string>

#include "backup/bootstrap/file_match.h"
#include "backup/bootstrap/local_data.h"
#include "backup/bootstrap/restore_note.h"
#include "backup/bootstrap/store_access.h"

namespace litefs {

Status note_files_as_placed(const NodeEnvironment& environment, const Options& options, Epoch own,
                            const std::function<bool()>& is_cancelled) {
  const std::unique_ptr<StoreAccess> store = TRY(StoreAccess::open(environment, options.backup, options.data_dir));
  return store->run({is_cancelled}, "this node waits for the backup, to go on with the new files", [&]() -> Status {
    const std::optional<BackupSummary> summary = TRY(store->summary());
    if (!summary || summary->epoch > own) return {};
    for (const std::string& name : TRY(find_sqlite_files(environment.files, options))) {
      const BackedUpDatabase* const database = find_database(*summary, name);
      if (database == nullptr || database->spans.empty()) continue;
      const RestoreNote note{database->spans.back().last, true, summary->cluster, environment.clock.wall_ms(),
                             environment.clock.boot_id()};
      TRY(note.write(environment.files, DatabasePaths(options.data_dir, name).database()));
    }
    return {};
  });
}

}  // namespace litefs
