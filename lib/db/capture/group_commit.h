// One transaction over several databases (ATTACH, rollback modes): one record in all their logs, or in none.
// group_commit.cc says how. Thread rule: any thread. It takes all members' capture mutexes; nobody else holds two.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "db/capture/journal_capture.h"

namespace litefs {

// What a group needs of a database, which outlives the call.
struct GroupMember {
  CommittedState& state;
  OpenFiles& files;
  SuperJournal& super;
  TransactionRecorder& recorder;
  JournalCapture& journal;

  const std::string& name() const { return state.paths.name(); }
};

class GroupCommit {
 public:
  explicit GroupCommit(const std::vector<GroupMember>& members);
  ~GroupCommit();
  GroupCommit(const GroupCommit&) = delete;
  GroupCommit& operator=(const GroupCommit&) = delete;

  // Records what has changed: the records become visible together, in the order of the databases' ids, as a group of
  // this id. An error refuses the transaction as a whole, or stops all members when one's record could not be ended any
  // more. `prepares`: the records are only prepared (prepared_commit.h).
  Status capture(uint64_t group, bool prepares = false);

 private:
  struct Changed {
    GroupMember* member;
    std::unique_ptr<FileChanges> changes;
  };
  static Result<bool> differs(GroupMember& member, const FileChanges& changes);
  Status find_changed();
  Status write_records(uint64_t group);
  Status end_records();

  std::map<std::string, GroupMember> all_;  // by name, in whose order their mutexes are taken
  std::vector<Changed> changed_;            // in the order of ids
  bool any_ended_ = false;
};

// A new id of a group, which tells its super-journal.
uint64_t new_group_id(const std::string& super, Random& random);

// At start: the group of the log's last record, where the transaction is not known to have become final.
struct OpenGroup {
  uint64_t id = 0;
  std::vector<DatabaseId> members;
  std::string super_journal;  // its path in DATA/db
};
Result<std::optional<OpenGroup>> find_open_group(GroupMember member);
// Whether this member of it has its record. One that has been made final had it.
Result<bool> has_group(GroupMember member, uint64_t group);
// Takes the log's last record back: another member has none.
Status cut_group(GroupMember member);

}  // namespace litefs
