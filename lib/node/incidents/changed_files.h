// DATA/changed-files: the last files that starts have found changed by their owner, for the status. By it the node
// tells a kept copy of such a change from the unconfirmed end of a failover.
//
// Each line has the file's checksum and the time in ms, both in hex, then the database's name, the command that
// brings the replaced state back, the file's path if it was rejected, and the position that it follows, all with tabs
// between them. A line that cannot be parsed is skipped.
//
// Thread rule: one thread at a time, which may do disk I/O.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/types.h"
#include "env/file.h"
#include "node/status/timeline_event.h"

namespace litefs {

struct ChangedFile {
  Checksum checksum{};
  int64_t found_ms = 0;
  std::string name{};
  std::string way_back{};  // empty: the file has replaced nothing
  std::string rejected{};  // where a node without a history of the database keeps the file, below DATA
  std::string follows{};   // TXID/CHECKSUM, if the node was stopped as the primary at that position
};

Result<std::vector<ChangedFile>> read_changed_files(FileSystem& files, const std::string& data_dir);
Status add_changed_file(FileSystem& files, const std::string& data_dir, const ChangedFile& file);
// The name of a database whose changed file has given way, and is still kept. Empty: there is none.
Result<std::string> find_change_set_aside(FileSystem& files, const std::string& data_dir,
                                          const std::vector<ChangedFile>& changed);

TimelineEvent file_taken_event(const ChangedFile& file);
TimelineEvent change_set_aside_event(const std::string& name);
TimelineEvent change_sent_event(const std::string& name);

}  // namespace litefs
