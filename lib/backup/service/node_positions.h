// What a node's backup must have: the positions of its databases, and the files that no position accounts for.
// Thread rule: any thread. Those that read a file or a log may block.
#pragma once

#include "backup/service/backup_progress.h"
#include "db/store.h"
#include "node/core/front_end.h"
#include "node/node.h"

namespace litefs {

BackupProgress::Positions positions_of(const std::vector<std::shared_ptr<Database>>& databases);
// What a sync waits for.
Result<BackupProgress::Positions> positions_now(Node& node, const BackupControl::Wait& wait);
// What a primary of this epoch has to leave in the backup.
BackupProgress::Positions positions_owed(Store& databases, Epoch epoch);
// Brings the positions up to the files. Goes on after an error, and answers the first.
Status drain_databases(const std::vector<std::shared_ptr<Database>>& databases);

// An error if the file of a database may have commits beyond its position. An empty name stands for all.
// `before_ns`: only commits before this time count, by Clock::monotonic_ns().
Status check_captured(Store& databases, const std::string& name, int64_t before_ns = INT64_MAX);
// FrontEnd::catch_up_with(), for those commits.
Status catch_up_before(Node& node, const std::string& name, int64_t before_ns);
// Empty: the node replicates all database files.
std::string unreplicated_text(FrontEnd* front_end);
// The files that the node has not taken in, each with its database's position.
std::map<std::string, Position> files_left_out(Node& node);
// A demotion tries those files once more.
bool has_taken_in(Node& node, const std::map<std::string, Position>& left_out, Epoch epoch);

}  // namespace litefs
