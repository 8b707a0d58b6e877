// Whole files that become a database as one transaction: copies that applications write onto the mount, and renames
// (adoption.cc). Thread rule: any thread; the capture mutex is taken where REQUIRES does not ask for it.
#pragma once

#include <functional>
#include <string>

#include "db/capture/on_disk.h"
#include "db/lifecycle/removal.h"

namespace litefs {

// How a copy has ended.
struct CopyEnd {
  bool others_have_it_open = false;
  // Its writer knows that the copy has failed: so it is not kept aside.
  bool is_writer_told = false;
  // Takes a file that is no whole database yet to where it may become one. False: it stays.
  std::function<bool()> take_unfinished{};
};

// What becomes of the content that a database had before another file was copied over it.
enum class FormerContent {
  kDropped,        // the database was only emptied
  kBack,           // the copy was none: nobody has the file open
  kBackUnderLock,  // others have, and are kept out
  kAside,          // others have, and may be writing the database anew
};

class Adoption {
 public:
  Adoption(CommittedState& state, OpenFiles& files, TransactionRecorder& recorder, JournalCapture& journal,
           Removal& removal)
      : state_(state),
        env_(state.env),
        paths_(state.paths),
        files_(files),
        recorder_(recorder),
        journal_(journal),
        removal_(removal) {}

  // An application is about to write a file under this name that may become the database. kExists: there is one.
  Status begin_copy();
  // Its last writer has closed it. What cannot be the database is moved to where it is kept, and the log says why. An
  // empty file stays, and is no transaction.
  Status finish_copy(const CopyEnd& how = {});
  // Whether the copy could be the database by now. kIo, with the reason: not yet.
  Status check_copy();
  Status cancel_copy();  // it has been unlinked
  // Of a file that a program has made and was not allowed to write.
  Status remove_if_empty();
  // Whether its file alone can be emptied or overwritten. kReadOnly: it is in WAL mode; kBusy: a transaction goes on.
  Status may_be_emptied();
  // An application cuts the database to nothing, which others may have open: it is deleted, and its file stays, empty.
  Status empty_file();
  // Before that, with everybody kept out: keeps a copy of the content until end_former(). kNoSpace: there is no room.
  Status keep_former();
  // Where there is another database by now, all but kDropped keeps it aside.
  Status end_former(FormerContent becomes);
  // Makes the database, which nobody has open, a copy of a closed one, whole and recorded as one transaction.
  Status become_copy_of(const std::string& path);
  // The file has been replaced by one with the same bytes.
  void file_replaced();

  // Records what the files hold as one transaction: all pages, or those that differ from the captured state. A large
  // new database, and pages for which the log has no room, are not logged: replicas and the backup take a snapshot.
  Status record_content(const OnDisk& disk, bool replaces, Doubt doubt = Doubt::kNone) REQUIRES(capture_mutex);
  // A file that the log does not know: what it holds becomes the next transaction.
  Status adopt_content(const OnDisk& disk) REQUIRES(capture_mutex);
  // At a start: a copy whose writer had not closed it.
  Status reject_unfinished_copy() REQUIRES(capture_mutex);
  // At a start, after that: the content from before a copy that was not finished.
  Status recover_former() REQUIRES(capture_mutex);

 private:
  Status check_alone() REQUIRES(capture_mutex);
  Status check_emptiable() REQUIRES(capture_mutex);
  Status record_copy_of(const std::string& path) REQUIRES(capture_mutex);
  Status copy_to_load(const std::string& path) REQUIRES(capture_mutex);
  Status adopt_file() REQUIRES(capture_mutex);
  Status begin_copy_mark() REQUIRES(capture_mutex);
  Status end_copy_mark() REQUIRES(capture_mutex);
  Status reject_file(const Error& why, const CopyEnd& how) REQUIRES(capture_mutex);
  Status copy_to_former() REQUIRES(capture_mutex);
  // Answers where it is kept.
  Result<std::string> put_former_aside() REQUIRES(capture_mutex);
  Status bring_back_file() REQUIRES(capture_mutex);
  Status bring_back_content() REQUIRES(capture_mutex);

  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  TransactionRecorder& recorder_;
  JournalCapture& journal_;
  Removal& removal_;
};

}  // namespace litefs
