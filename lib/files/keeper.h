// The keeper keeps the application's directories and the archive alike (docs/internals/files.md).
//
// It is an ordinary SQLite client of its node. For each request it makes two steps:
//
// 1. place(): the directories get what the archive has. On a replica, what others have written there is put aside.
// 2. store(): on the primary, the archive gets what has changed in the directories.
//
// Changes in the directories *count* on a primary, and on a former one until it knows of a successor. So a restart or a
// late lease undoes nothing. Changes that count are held until the node leads.
//
// kBusy of either step means "not yet". Thread rule: one thread.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "files/brought_files.h"
#include "files/database_attributes.h"
#include "files/keeper_note.h"
#include "files/keeper_protocol.h"
#include "files/mapped_files.h"
#include "files/mirror.h"
#include "files/recorder.h"
#include "files/slow_scan.h"

namespace litefs {

class Keeper {
 public:
  Keeper(KeeperSettings settings, KeeperNote note, EventQueue& queue, Application* application);

  Status place(const KeeperRequest& request);
  // After a place() that has succeeded.
  Status store();
  // The same. Says why the archive may have bytes of this database; empty: it has never had that name.
  std::string trace_of(const std::string& database);
  // Ends the steps of one request. Fills in all but the tickets and the errors.
  void rest(KeeperReport& report, bool has_succeeded);
  // Whether the next request should be made at once, as a large file is growing.
  bool has_more_work() const { return has_more_work_; }
  // Syncs the directories, so that the next start need not read them after a reboot.
  void stop();

 private:
  // What the last comparison with the archive has found. The top directories are named by their keys.
  struct Compared {
    std::map<std::string, FileStamp> roots;  // empty: all must be compared
    std::set<std::string> unmarked;          // those that are to get their marker when they have all files
    std::set<std::string> unarchived;        // those that the archive does not have
    std::string mass_removal;                // in words, with the way back
  };

  bool leads() const { return request_.role == KeeperRequest::Role::kLead; }
  bool do_changes_count() const { return settings_.keeps_own_changes || note_.content().has_led != 0; }
  Status set_has_led(bool has_led);
  void set_stray_duty();
  void look_while_placing();
  Status check_roots();
  Result<Archive*> open_archive(bool creates = false);
  Status follow(Archive& archive);
  Status compare(Archive& archive, const ArchiveRound& head, bool was_replaced);
  Status sift_changes(Archive& archive);
  Result<bool> is_foreign(Archive& archive, const std::string& path, const Need& need, std::vector<std::string>& more);
  Status mark_roots();
  Status store_beside_rounds();
  Status note_round();
  bool is_sync_waiting() const { return request_.syncs != stored_.syncs; }
  bool do_responses_scan_files();
  bool is_round_due();
  void report_troubles(KeeperReport& report);
  int64_t done_until_ns() const;

  KeeperSettings settings_;
  KeeperNote note_;
  FileTree tree_;
  KnownFiles known_;
  Changes changes_;
  const KeeperParts parts_;
  Recorder recorder_;
  MappedFiles mapped_;
  Mirror mirror_{parts_, settings_.databases.data_dir, [this] { look_while_placing(); }};
  SlowScan scan_{parts_};
  BroughtFiles brought_{parts_, settings_};
  DatabaseAttributes database_attributes_{parts_};

  KeeperRequest request_;
  KeeperRequest stored_;                   // the last request whose waits have had their round
  std::optional<KeeperRequest> followed_;  // the last request for which the archive has been read
  std::unique_ptr<Archive> archive_;
  FileStamp archive_file_;
  int64_t worked_ms_ = 0;  // when the archive was last used
  ArchiveRound head_;      // as last read or written
  std::set<std::string> to_place_;
  Compared compared_;
  int64_t next_marking_ms_ = 0;
  bool may_have_git_locks_ = true;
  bool must_scan_ = false;
  bool has_more_work_ = false;
};

}  // namespace litefs
