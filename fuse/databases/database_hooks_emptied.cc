// What applications do to a database's file that SQLite does not: they cut it to nothing, to begin anew or to copy
// another one over it.
#include "fuse/databases/database_hooks.h"
#include "fuse/kernel/file_locks.h"

namespace litefs {
namespace {

Error in_transaction(const std::string& name) {
  return Error(ErrorCode::kBusy, "a transaction is going on in '" + name + "': end it first");
}

}  // namespace

Status DatabaseHooks::before_emptying(const FileName& file, uint32_t pid) {
  const std::string& name = file.database;
  Status why;
  std::shared_ptr<Database> database = started(file, &why);
  if (!database) return refused(file, why);
  copies_.forget_writer(name);
  if (database->exists()) return refused(file, empty_database(*database));
  Mount* mount = mount_;
  const pid_t process = process_of(static_cast<pid_t>(pid));
  if (!mount || copies_.has(name) || mount->writer_of(name, process) == process) {
    return before_resize(file, 0);  // SQLite takes back a database's first transaction so
  }
  const Result<std::unique_ptr<MountClient::KeptOut>> kept_out = mount->keep_out(name);
  if (!kept_out.ok()) return refused(file, kept_out.error());
  // What was in the way may have been its first transaction.
  return database->exists() ? refused(file, empty_database(*database)) : before_resize(file, 0);
}

// A copy over a database that was emptied for it just now. Of a transaction that has begun since, SQLite's journal
// would cover for its bytes, too.
Status DatabaseHooks::may_write(const FileName& file, const Writer& writer) {
  const std::string& name = file.database;
  if (writer.write_only) copies_.note_writer(name, writer.pid);
  std::shared_ptr<Database> database = node_.store().find(name);
  if (!database || !node_.captures(*database) || copies_.has(name)) return {};  // before_write() has the answer
  if (writer.write_only) {
    Status why;
    if (!started(file, &why)) return refused(file, why);
    copies_.note_tried(name);
    if (database->exists()) return refused(file, Error(ErrorCode::kReadOnly, "only SQLite may write a database"));
    return refused(file, begin_copy_over(*database));
  }
  Mount* mount = mount_;
  if (!mount || database->exists() || copies_.writer(name) == writer.pid) return {};
  const pid_t asking = process_of(static_cast<pid_t>(writer.pid));
  const pid_t process = mount->writer_of(name, asking);
  if (process == 0) return {};
  if (process != asking) return refused(file, in_transaction(name));
  copies_.note_writer(name, writer.pid);
  return {};
}

// From here on those who have the database open find it locked, as long as it is copied. In this order: no journal can
// be opened or written once the copy is noted.
Status DatabaseHooks::begin_copy_over(Database& database) {
  const std::string& name = database.name();
  TRY(copies_.begin_written(name));
  Status alone = database.adoption().may_be_emptied();
  // Room that was made for the copy looks like no database.
  if (!alone.ok() && alone.error().code() == ErrorCode::kReadOnly) alone = Status();
  Mount* mount = mount_;
  if (alone.ok() && mount && copies_.count_open(name) > 1) {
    Result<std::unique_ptr<MountClient::KeptOut>> kept_out = mount->keep_out(name);
    if (kept_out.ok()) copies_.keep(name, std::move(kept_out).value());
    if (!kept_out.ok()) alone = kept_out.error();
  }
  if (!alone.ok()) copies_.cancel(name);
  return alone;
}

// SQLite never does that: a database keeps its first page. Applications do, to begin anew; an open with O_TRUNC is one.
// A transaction that is in flight would write its pages into the empty file, and one that begins meanwhile would still
// see the old ones: so nobody has a lock until the kernel knows that the file is empty.
Status DatabaseHooks::empty_database(Database& database) {
  const std::string& name = database.name();
  if (!node_.takes_writes()) return node_.read_only();
  TRY(database.adoption().may_be_emptied());
  Mount* mount = mount_;
  if (!mount) return Error(ErrorCode::kBusy, "the mount does not stand yet");
  if (copies_.count_open(name) == 0) database.journal().set_writes_unseen(false);
  const std::unique_ptr<MountClient::KeptOut> kept_out = TRY(mount->keep_out(name));
  if (!copies_.may_be_copied_over(name)) return node_.empty_database(database);
  TRY(database.adoption().keep_former());
  copies_.note_former(name);
  return node_.empty_database(database);
}

// What fails here is told by `cp` and `mv`, which then keep their source.
Status DatabaseHooks::before_close(const FileName& file, uint32_t pid) {
  const pid_t thread = static_cast<pid_t>(pid);
  // Else it only wanted to empty the database.
  if (thread != 0 && is_failing(thread)) copies_.note_tried(file.database);
  const Status whole = copies_.before_close(file.database);
  Mount* mount = mount_;
  // A shell gives its file to one program after the other, each of which closes it.
  if (whole.ok() || !mount || mount->is_written(file.database)) return {};
  // Some shells close the file for a program that they have run, and do not look at the result.
  const pid_t writer = process_of(static_cast<pid_t>(copies_.writer(file.database)));
  if (writer != 0 && writer == process_of(thread) && !is_ending(thread)) copies_.note_told(file.database);
  return refused(file, whole);
}

}  // namespace litefs
