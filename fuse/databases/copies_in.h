// Files that applications put onto a primary's mount (cp, mv, cat >, dd, unzip, a file manager), under a name that has
// no database yet: written without a journal and without SQLite's locks.
//
// Where a database is that is in a rollback mode, it can be emptied first, as O_TRUNC does, which deletes it. Its
// connections then find the new one.
//
// Opens for writing alone take turns, so that of two copies at once the later one is last, and whole.
//
// Such a file is taken as it comes, as long as it begins as a database: else the write is refused, so that the program
// fails and says so, and its source stays. Until its writer has closed it, nobody else can open it (an open waits, and
// is EBUSY at the mount's deadline), and who has it open already finds it locked. Then it becomes the database of its
// name as one transaction. What is no whole database is refused at the writer's close. Then it is given up, or kept
// aside where its writer does not hear of that (db/state/rejected_files.h); and what the database held before is back.
// Where the mount has ordinary files, it becomes one until it is whole. Thread rule: any serving thread; nothing is
// called under the mutex.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "fuse/fs/hooks.h"
#include "node/node.h"

namespace litefs {

class CopiesIn {
 public:
  using Done = std::function<void(Status)>;
  using Again = std::function<void(const MountHooks::Opening&, Done)>;
  // Makes a database's file an ordinary one. False: it cannot be.
  using MakeOrdinary = std::function<bool(const std::string& database)>;

  // `again` is asked about an open that has waited for a copy's end.
  CopiesIn(Node& node, const Log& log, Again again, MakeOrdinary make_ordinary)
      : node_(node), log_(log), again_(std::move(again)), make_ordinary_(std::move(make_ordinary)) {}

  // False: the open is to be decided on as any other is, and `done` called. Else it is decided, or waits.
  bool before_open(const MountHooks::Opening& opening, Done* done);
  // An open for writing alone that was granted does not take place.
  void not_opened(const std::string& database);
  void opened(const std::string& database, const MountHooks::HowOpened& how);
  // Others have it open. True: this was the end of a copy, and `kept_out` is what was kept for it.
  bool one_closed(const std::string& database, const MountHooks::HowOpened& how, std::shared_ptr<void>* kept_out);
  void closed(const std::string& database);
  void unlinked(const std::string& database);
  // A file of this name is being copied in: its changes are asked of the copy alone.
  bool has(const std::string& database);
  // A copy has begun, or a database was emptied for one.
  bool is_pending(const std::string& database);
  // How often the database's file is open, but for the node's own opens.
  size_t count_open(const std::string& database);
  // Whether any database's is.
  bool has_open();
  // A program that may be SQLite by how it has opened the file is about to write it as SQLite never does. kBusy: others
  // have it open, and it could not be told when the copy is complete.
  Status begin_written(const std::string& database);
  // Something is to take the place of what the database held: where it does not, the former content is kept.
  void note_tried(const std::string& database);
  // Is held until the copy has become a database.
  void keep(const std::string& database, std::shared_ptr<void> kept_out);
  // Before anything of it was written.
  void cancel(const std::string& database) { end(database); }
  // The thread by which SQLite writes a database's first transaction, or another program a copy, as far as it is known;
  // 0: it is not.
  uint32_t writer(const std::string& database);
  void note_writer(const std::string& database, uint32_t thread);
  void forget_writer(const std::string& database) { note_writer(database, 0); }
  // kUnsupported: what is written is no database.
  Status before_write(const std::string& database, uint64_t offset_bytes, ByteView data);
  Status before_resize(const std::string& database, uint64_t size_bytes);
  // Whether a program other than SQLite has it open, so that its being emptied may be the beginning of a copy.
  bool may_be_copied_over(const std::string& database);
  // The database is emptied, and its content kept (Adoption::end_former).
  void note_former(const std::string& database);
  // Its writer closes the copy. An error: it will not become the database.
  Status before_close(const std::string& database);
  void note_told(const std::string& database);
  // kBusy: a whole copy of this name, or of any if the name is empty, was closed and is no database yet. The kernel
  // tells of a file's last close only after close() has returned.
  Status check_taken_in(const std::string& database);

 private:
  using Waiting = std::vector<std::pair<MountHooks::Opening, Done>>;
  struct Copy {
    bool marked = false;   // the database knows that there may be something
    bool refused = false;  // a write of it was, and so is every later one
    bool told = false;     // its writer has got an error from its close
    Waiting waiting;
    std::shared_ptr<void> kept_out;
    bool is_closed = false;  // as a whole database, and not written since
  };
  // Of a database's file, since nobody had it open.
  struct Openings {
    size_t files = 0;
    size_t writers = 0;  // of them, that can only write
    bool made = false;   // one of them has made it
    size_t plain = 0;    // of them, that can write, and are not opened as SQLite does
    uint32_t writer = 0;
    bool former = false;  // what the database held is kept
    bool tried = false;   // to copy something in, since then
  };

  // False: it is opened as any database is, and what is written tells.
  Result<bool> begin(const MountHooks::Opening& opening);
  struct End {
    bool made = false;    // by its writer
    bool others = false;  // have it open still
    bool former = false;  // as in Openings
    bool tried = false;
  };
  void finish(const std::string& database, const End& how);
  Status mark(const std::string& database);
  void forget(const std::string& database);
  void end(const std::string& database);
  void end_turn(const std::string& database);

  Node& node_;
  Log log_;
  Again again_;
  MakeOrdinary make_ordinary_;
  Mutex mutex_;
  std::map<std::string, Copy> copies_ GUARDED_BY(mutex_);
  std::map<std::string, Openings> open_ GUARDED_BY(mutex_);
  // By the database that somebody opens for writing alone, or has open so: who wants to do so next.
  std::map<std::string, Waiting> turns_ GUARDED_BY(mutex_);
};

}  // namespace litefs
