#include "files/past_archive.h"

#include "base/file_choice.h"
#include "operations/backup/backup_session.h"

namespace litefs {
namespace {

// A round that takes longer stores a very large file.
constexpr int64_t kRoundMaxMs = 600'000;

}  // namespace

PastArchive::PastArchive(const std::shared_ptr<PastDatabase>& state)
    : vfs_(state->info().size_bytes(),
           [state](uint64_t offset_bytes, MutableByteView out) { return state->read(offset_bytes, out); }) {}

Result<std::unique_ptr<PastArchive>> PastArchive::open(const std::shared_ptr<PastDatabase>& state) {
  std::unique_ptr<PastArchive> past(new PastArchive(state));
  Result<std::unique_ptr<Archive>> opened =
      Archive::open_for_reading(std::string("/") + kArchiveName, past->vfs_.name());
  if (!opened.ok()) return past->explained(opened.error());
  past->archive_ = std::move(opened).value();
  return past;
}

Error PastArchive::explained(const Error& error) const { return vfs_.reads().ok() ? error : vfs_.reads().error(); }

namespace {

// Nothing: the state does not have that round. 0 stands for its last one.
Result<std::optional<ArchiveRound>> round_in(const std::shared_ptr<PastDatabase>& state, int64_t number) {
  const std::unique_ptr<PastArchive> past = TRY(PastArchive::open(state));
  const auto read = [&]() -> Result<std::optional<ArchiveRound>> {
    return number == 0 ? std::optional(TRY(past->archive().head())) : past->archive().round(number);
  };
  Result<std::optional<ArchiveRound>> found = read();
  return found.ok() ? found : past->explained(found.error());
}

}  // namespace

Result<std::shared_ptr<PastDatabase>> open_past_state(BackupReader& reader, const std::string& name,
                                                      const RestorePoint& point, const RestoreProgress& progress) {
  Result<std::shared_ptr<PastDatabase>> then = reader.open(name, point, progress);
  if (name != kArchiveName || !point.time_ms || (!then.ok() && then.error().code() != ErrorCode::kNotFound))
    return then;
  const int64_t next = then.ok() ? TRY(round_in(then.value(), 0)).value_or(ArchiveRound()).number + 1 : 1;
  Result<std::shared_ptr<PastDatabase>> later = reader.open(name, {.time_ms = *point.time_ms + kRoundMaxMs}, progress);
  if (!later.ok()) return ends_all_restores(later.error()) ? later : then;
  const std::optional<ArchiveRound> round = TRY(round_in(later.value(), next));
  if (!round || round->began_ms > *point.time_ms) return then;
  // The first transaction that has it.
  for (uint64_t before = then.ok() ? then.value()->info().position.txid.value : 0;;) {
    const uint64_t middle = before + (later.value()->info().position.txid.value - before) / 2;
    if (later.value()->info().position.txid.value <= before + 1) return later;
    Result<std::shared_ptr<PastDatabase>> state = reader.open(name, {.txid = TxId{middle}}, progress);
    if (!state.ok() && ends_all_restores(state.error())) return state;
    state.ok() && TRY(round_in(state.value(), next)) ? void(later = std::move(state)) : void(before = middle);
  }
}

Status leave_wal_mode(const std::string& path) {
  const auto connection = TRY(SqliteConnection::open(path, SqliteConnection::Mode::kReadWrite));
  TRY(connection->load_schema());
  return connection->exec("PRAGMA synchronous = OFF; PRAGMA journal_mode = DELETE");
}

}  // namespace litefs
