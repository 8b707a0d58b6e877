// Copies what has changed in the directories into the archive, on the primary. One *round*:
//
// 1. Read all events. What is owed now is awaited, open and mapped files too.
// 2. Copy the paths that are owed: a *pass*. New files' chunks are committed ahead, 8 MB at a time.
// 3. Read the events again, and drop the copies that they spoil. If anything is owed, go to 2, and if need be pause the
//    application (settling.h).
// 4. Commit all entries at once. The archive has a state that the directories have had.
//
// A round that does not settle is *late*. It copies only awaited paths and new ones. So what a stored file refers to,
// such as the objects of a Git branch, is stored too, and a file that has moved is not lost between two rounds.
//
// A crash before step 4 leaves unused chunks, which the next primary drops. Thread rule: one thread.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "files/archiver_watch.h"
#include "files/copier.h"
#include "files/keeper_protocol.h"
#include "files/settling.h"

namespace litefs {

class Recorder {
 public:
  // With the writer 0, nothing of this machine or this moment goes into the archive, and its disk's size leaves no
  // file out.
  Recorder(const KeeperParts& parts, const KeeperSettings& settings, uint64_t writer, Application* application);

  // Somebody else may have written the archive.
  void forget_archive();
  // Owes the files that are due for a whole reading (file_reader.h), or all that are going to be.
  void owe_presumed(bool all);
  // `head` is the archive's last round, before and after. A path that cannot be stored stays among the changes, with
  // its trouble. After an error of the archive all is owed as before. kBusy: the round has lacked room, and the next
  // one finds the files that do not fit.
  Status run_round(Archive& archive, ArchiveRound& head, const std::set<std::string>& mapped, bool is_for_sync);
  // By steady_ms(): a round that nobody waits for is not to begin before this, so that busy files cost little.
  int64_t next_round_ms() const { return next_round_ms_; }
  // Whether an open file has grown so much that store_ahead() has work.
  bool may_store_ahead();
  Status store_ahead(Archive& archive, const ArchiveRound& head);
  // Fills in what the rounds have left out.
  void rest(KeeperReport& report);
  const ArchiverWatch& archiver() const { return archiver_; }
  const Copier& copier() const { return copier_; }
  int64_t verified_until_ns() const { return reader_.verified_until_ns(); }

 private:
  // What lives for one round.
  struct Work {
    Round round;
    std::vector<Copier::Copy> copies{};  // of the present pass
    std::string store{};                 // one of the files that are written in place
    int64_t began_ns = 0;                // since 1970: its first change
    bool is_first_pass = true;
    bool is_settled = false;
  };

  Status fill(Work& work, const std::set<std::string>& mapped);
  Status pass(Work& work);
  Result<bool> is_wanted_late(Round& round, const std::string& path) const;
  Status accept_copies(Work& work);
  bool is_settled(const std::vector<Copier::Copy>& copies) const;
  void owe_other_names(const std::vector<Copier::Copy>& copies);
  void give_up_busy_files();
  Status commit(Work& work, Archive& archive, ArchiveRound& head);

  const KeeperParts parts_;
  const uint64_t writer_;
  const uint64_t bytes_max_;
  ChunkWriter chunks_;
  FileReader reader_;
  Copier copier_{parts_, reader_, bytes_max_};
  Settling settling_;
  ArchiverWatch archiver_{parts_};
  std::string unsettled_store_;  // of the last round, if that was late
  int64_t next_round_ms_ = 0;
  int64_t next_look_ahead_ms_ = 0;
  std::string ahead_path_;  // what may_store_ahead() has found
};

}  // namespace litefs
