// Brings one database of a replica to its newest state in a backup: by the records that it lacks, or else by a copy.
// Thread rule: one thread that may block, while no primary feeds the database.
#pragma once

#include "backup/format/catalog.h"
#include "backup/read/piece_fetcher.h"
#include "db/database.h"

namespace litefs {

// Whether the database has all that the backup has of it, and more. `stored` is null if the backup has nothing.
bool is_ahead_of_backup(Database& database, const Timeline* stored);

// Whether the backup has this state of the database, by its epoch and TXID.
bool has_state(const BackupCatalog& catalog, const std::string& name, const Position& position);

// A state that the backup does not lead on from is kept under lost/.
Status catch_up_database(Database& database, const BackupCatalog& catalog, PieceFetcher& fetcher);

}  // namespace litefs
