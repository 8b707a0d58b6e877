#include "vfs/confirmation.h"

#include <utility>

#include "base/planted_bug.h"
#include "embed/cancellation.h"
#include "vfs/answers.h"

namespace litefs {

// With `group`, a connection that keeps its lock after the commit waits before it, and so shows nothing too early.
bool is_to_be_confirmed(const VfsFile::State& database) {
  if (*database.durability || !database.binding->access().confirms_commits(database.name.database)) return false;
  return database.index_told || !database.binding->options().durability.groups_commits;
}

void mark_commit(VfsFile::State& database) {
  if (is_to_be_confirmed(database)) database.mark = database.binding->access().mark_commit(database.name.database);
}

int confirm_commit(VfsFile::State& database) try {
  if (!database.mark) mark_commit(database);  // the transaction has written nothing
  const std::optional<Result<CommitMark>> mark = std::exchange(database.mark, std::nullopt);
  if (!mark || PLANTED("early-group-return")) return SQLITE_OK;
  const CancelScope until_interrupt([&] { return database.handle && is_interrupted(*database.handle); });
  const Status confirmed = database.binding->access().confirm_commit(database.name.database, *mark);
  database.restart.wait_ended(database.index);
  return confirmed.ok() ? SQLITE_OK : refuse(kOutcomeUnknownCode, database.name.text(), confirmed.error().message());
} catch (const std::exception& error) {
  return refuse(kOutcomeUnknownCode, database.name.text(), error.what());
}

void mark_read(VfsFile::State& database) { database.read_term = database.binding->access().last_term(); }

Status confirm_read(VfsFile::State& database) try {
  if (!database.read_term) return {};
  return database.binding->access().confirm_read(database.name.database, *database.read_term);
} catch (const std::exception& error) {
  return Error(ErrorCode::kIo, error.what());
}

}  // namespace litefs
