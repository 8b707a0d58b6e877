// A start where the node's own files (control, change log) are lost or damaged. What they told is taken from what is
// left: the log's last record says which database this is and how far it was, its content says where the files are
// (recover_by_content). A log that is of no more use is put aside under lost/, never removed.
//
// A history that begins anew cannot be taken for the old one: a position's checksum is that of its content, and a
// database whose log and control are both gone gets another id.
#include "db/lifecycle/log_repair.h"

#include <algorithm>

#include "db/kept/salvaged_files.h"
#include "db/lifecycle/missing_file.h"
#include "db/state/last_loss.h"

namespace litefs {
namespace {

// If only the database's file is gone, the log still tells the most that this node can have acknowledged. An election
// needs that after the log has been put aside (node/authority/ranking.h).
Status note_last_position(CommittedState& state, MissingFile missing) REQUIRES(capture_mutex) {
  if (missing.is_awaited()) return {};
  state.status.set_diverged(std::nullopt);
  TRY(state.env.files.remove_if_there(state.paths.diverged()));
  const DivergenceNote note{.state = {Epoch(), TxId{1}, Checksum()}, .last_real = state.received()};
  const bool is_log_whole = state.log().last() ? !note.last_real.before(state.current().position)
                                               : state.log().end() == state.control().log_end;
  if (!missing.is_gone() || !is_log_whole || state.control_rebuilt || note.last_real.epoch == Epoch()) return {};
  if (note.write(state.env.files, state.paths.diverged()).ok()) state.status.set_diverged(note);
  return {};
}

}  // namespace

Status LogRepair::open_own_files() {
  TRY(state_.open());
  const ControlState& state = state_.control();
  // What this boot's page cache has is what the process before us wrote.
  std::optional<LogEnd> known_end;
  if (state_.control_existed() && state.boot == state_.boot_hash && state.log_end.offset_bytes != 0) {
    known_end = state.log_end;
  }
  TRY(open_log(known_end));
  TRY(rebuild_control());
  TRY(take_id_from_log());
  state_.publish_status();
  return {};
}

Status LogRepair::open_log(std::optional<LogEnd> known_end) {
  ChangeLogOptions options;
  options.segment_bytes = env_.segment_bytes;
  Result<std::unique_ptr<ChangeLog>> opened = ChangeLog::open(env_.files, paths_.log(), options, known_end, env_.log);
  if (opened.ok()) {
    state_.take_log(std::move(opened).value());
    return {};
  }
  if (opened.error().code() != ErrorCode::kCorrupt) return opened.error();
  return quarantine_log(opened.error().message());
}

Status LogRepair::quarantine_log(const std::string& why) {
  applier_.forget_cursor();
  state_.take_log(nullptr);
  TRY(env_.files.make_directories(paths_.lost()));
  const std::string aside = paths_.lost() + "/log-" + hex16(env_.random.nonzero_u64());
  TRY(env_.files.rename(paths_.log(), aside));
  TRY(env_.files.sync_directory(paths_.lost()));
  TRY(env_.files.sync_directory(paths_.meta()));
  env_.log.error("change log put aside, a new one begins")
      .kv("database", paths_.name())
      .kv("why", why)
      .kv("directory", aside);
  ChangeLogOptions options;
  options.segment_bytes = env_.segment_bytes;
  state_.take_log(TRY(ChangeLog::open(env_.files, paths_.log(), options, std::nullopt, env_.log)));
  return {};
}

// Where control is lost: as it would have been after the log's last record. No boot is noted, so that the content
// decides where the files are.
Status LogRepair::rebuild_control() {
  if (state_.control_existed() || !state_.log().last()) return {};
  Status rebuilt = control_from_log();
  if (rebuilt.ok() || rebuilt.error().code() == ErrorCode::kUnsupported) return rebuilt;
  return quarantine_log("the control file is lost, and the log does not tell: " + rebuilt.error().message());
}

Status LogRepair::control_from_log() {
  const LogEntryInfo last = *state_.log().last();
  std::unique_ptr<LogCursor> cursor = TRY(state_.last_entry());
  RecordReader reader = TRY(RecordReader::open(cursor->record()));
  ControlState state;
  state.id = reader.header().database;
  state.page_size = reader.header().page_size;
  state.current = ControlPoint{last.position, reader.header().size_after, WalAnchor::load(last.note.data())};
  state.log_end = state_.log().end();
  state_.amend(state);
  state_.control_rebuilt = true;
  const Result<bool> was_new = was_new_at_boot();
  (was_new.ok() && was_new.value()
       ? env_.log.info("the control file had not reached the device; taken from the change log")
       : env_.log.error("the control file was lost or damaged; taken from the change log"))
      .kv("database", paths_.name())
      .kv("file", paths_.control())
      .kv("position", last.position);
  return {};
}

// Whether all of the log was written within a moment, before the machine was started. Nobody syncs a new control file,
// and the kernel writes it to the device after some 35 s.
Result<bool> LogRepair::was_new_at_boot() {
  constexpr int64_t kWritebackMaxMs = 60'000;
  constexpr int64_t kClocksDifferMs = 2;  // by rounding
  const int64_t last_ms = state_.log().last()->wall_ms;
  if (last_ms > env_.clock.wall_ms() - env_.clock.boottime_ms() + kClocksDifferMs) return false;
  const std::optional<Position> oldest = TRY(state_.log().oldest_before());
  if (!oldest) return false;
  const std::unique_ptr<LogCursor> cursor = TRY(state_.log().read_after(*oldest));
  return TRY(cursor->next()) && last_ms - cursor->info().wall_ms <= kWritebackMaxMs;
}

// A power cut can leave control as it was before the database had its id.
Status LogRepair::take_id_from_log() {
  const std::optional<LogEntryInfo> last = state_.log().last();
  if (!last || !state_.current().position.before(last->position)) return {};
  std::unique_ptr<LogCursor> cursor = TRY(state_.last_entry());
  ControlState state = state_.control();
  state.id = TRY(RecordReader::open(cursor->record())).header().database;
  if (state.id != state_.control().id) state_.amend(state);
  return {};
}

Status LogRepair::log_meets_files() {
  const Position current = state_.current().position;
  if (!state_.log().last() || state_.log().last()->position == current) return {};
  Result<std::unique_ptr<LogCursor>> cursor = state_.log().read_after(current);
  if (cursor.ok()) return {};  // the rest is brought into the files
  if (cursor.error().code() == ErrorCode::kCorrupt) return quarantine_log(cursor.error().message());
  if (cursor.error().code() != ErrorCode::kNotFound) return cursor.error();
  return quarantine_log("it ends at " + position_text(state_.log().last()->position) + ", and the files are at " +
                        position_text(current) + ", which is not in it");
}

Status LogRepair::salvage(const std::string& why, Checksum content) {
  TRY(note_last_position(state_, MissingFile(state_, files_)));
  MissingFile(state_, files_).note();
  TRY(note_loss(env_, paths_.name()));
  TRY(env_.files.make_directories(paths_.root()));
  const std::string aside = TRY(keep_salvaged_files(
      env_.files, env_.random, paths_, {paths_.database(), paths_.wal(), paths_.journal(), paths_.log()}, content));
  TRY(files_.sync_removal());
  env_.log.error("the database cannot be opened; its files are put aside, and a copy will come from the primary")
      .kv("database", paths_.name())
      .kv("why", why)
      .kv("directory", aside);
  applier_.forget_cursor();
  files_.file.reset();
  files_.tail.forget();
  TRY(open_log(std::nullopt));
  state_.doubt_sums();
  state_.sums().shrink(0);
  // As Divergence::mark_diverged(): so a candidate knows that this node may have acknowledged more than it has.
  state_.advance(ControlPoint{Position{Epoch(), TxId{state_.control().id.value != 0}, Checksum()}, 0, WalAnchor()});
  return {};
}

Result<bool> LogRepair::sums_follow_log() {
  if (!state_.log().last() || state_.log().last()->position == state_.current().position) return true;
  if (state_.control().applied_last) return true;  // there the files may be behind the log
  Result<std::unique_ptr<LogCursor>> cursor = state_.log().read_after(state_.current().position);
  if (!cursor.ok()) {
    if (cursor.error().code() == ErrorCode::kNotFound) return false;
    return cursor.error().with_context("the change log does not continue the control file's position");
  }
  while (TRY(cursor.value()->next())) {
    RecordReader reader = TRY(RecordReader::open(cursor.value()->record()));
    TRY(sums_take(reader));
    ControlState state = state_.control();
    state.id = reader.header().database;
    state_.store(state);
    state_.advance(ControlPoint{cursor.value()->info().position, reader.header().size_after,
                                WalAnchor::load(cursor.value()->info().note.data())},
                   reader.header().page_size);
  }
  return true;
}

Status LogRepair::sums_take(RecordReader& reader) {
  if (reader.header().flags & RecordHeader::kCreate) state_.sums().shrink(0);
  TRY(state_.sums().reserve(reader.header().size_after));
  while (const std::optional<EncodedPage> page = TRY(reader.next())) state_.sums().set(page->pgno, page->hash);
  state_.sums().shrink(reader.header().size_after);
  return {};
}

// The planned transaction has been published: enters its records' sums. False: the log does not have them.
Result<bool> LogRepair::follow_planned() {
  const ControlState state = state_.control();
  Result<std::unique_ptr<LogCursor>> cursor = state_.log().read_after(state.current.position);
  if (!cursor.ok()) return false;
  Position at = state.current.position;
  while (!(at == state.planned.position) && TRY(cursor.value()->next())) {
    RecordReader reader = TRY(RecordReader::open(cursor.value()->record()));
    TRY(sums_take(reader));
    at = cursor.value()->info().position;
  }
  if (!(at == state.planned.position)) return false;
  state_.advance(state.planned);
  return true;
}

}  // namespace litefs
