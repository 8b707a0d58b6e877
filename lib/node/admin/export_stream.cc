#include "node/admin/export_stream.h"

#include <algorithm>

#include "base/error_cause.h"
#include "base/position_codec.h"
#include "changelog/file_record_source.h"
#include "db/apply/replica_files.h"
#include "db/state/history.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

constexpr size_t kPieceBytes = 256u << 10;
constexpr size_t kFrameHeadBytes = 5;

void add_frame(Bytes& out, char type, ByteView payload) {
  CHECK_LE(payload.size(), kExportFrameBytesMax);
  ByteWriter w(out);
  w.u8(static_cast<uint8_t>(type));
  w.le32(static_cast<uint32_t>(payload.size()));
  w.bytes(payload);
}

}  // namespace

// ---- the node's side ----

Status ExportSource::check_shown(Database& database) {
  if (!database.exists() || database.replica().shown() || database.state() == DatabaseState::kStopped) return {};
  return Error(ErrorCode::kBusy, "'" + database.name() + "' is not known to be as on the primary yet");
}

ExportSource::~ExportSource() {
  if (phase_ != Phase::kHead) database_->history().release(hold_);
}

Bytes ExportSource::failure(const Error& error) {
  Bytes out;
  const char is_damaged = error.cause() == ErrorCause::kDamagedPage ? 1 : 0;
  add_frame(out, 'X', as_bytes((is_damaged + error.message()).substr(0, kExportFrameBytesMax)));
  return out;
}

Result<Bytes> ExportSource::next() {
  Bytes out;
  switch (phase_) {
    case Phase::kHead: TRY(add_head(out)); break;
    case Phase::kPages: TRY(add_pages(out)); break;
    case Phase::kRecords: TRY(add_record_piece(out)); break;
    case Phase::kEnd:
      add_frame(out, 'Z', ByteView());
      phase_ = Phase::kDone;
      break;
    case Phase::kDone: break;
  }
  return out;
}

Status ExportSource::add_head(Bytes& out) {
  // What was committed before this request belongs to the copy (on a replica this does nothing).
  TRY(database_->wal().drain(false));
  database_->history().hold(hold_, database_->position().txid);
  phase_ = Phase::kPages;
  // After the hold: a position that is newer than the held one is in the log all the more.
  start_ = database_->info();
  if (start_.size_pages == 0) return Error(ErrorCode::kNotFound, "there is no database '" + start_.name + "'");
  Bytes payload;
  ByteWriter w(payload);
  w.le64(start_.id.value);
  put_position(w, start_.position);
  w.le32(start_.page_size);
  w.le64(static_cast<uint64_t>(start_.size_pages) * start_.page_size);
  add_frame(out, 'H', payload);
  return {};
}

Status ExportSource::add_pages(Bytes& out) {
  Result<Bytes> read = copier_.read_from(&next_, kPieceBytes / start_.page_size + 1);
  if (!read.ok() && read.error().code() == ErrorCode::kCorrupt && !database_->info().damage.empty())
    return Error(ErrorCode::kCorrupt, read.error().message(), ErrorCause::kDamagedPage);
  const Bytes pages = TRY(std::move(read));
  if (pages.empty()) return add_target(out);
  add_frame(out, 'P', pages);
  return {};
}

Status ExportSource::add_target(Bytes& out) {
  target_ = database_->position();
  Bytes payload;
  ByteWriter w(payload);
  put_position(w, target_);
  add_frame(out, 'T', payload);
  phase_ = Phase::kEnd;
  if (target_ == start_.position) return {};
  cursor_ = TRY(database_->history().read_after(start_.position));
  phase_ = Phase::kRecords;
  return {};
}

Status ExportSource::add_record_piece(Bytes& out) {
  if (!in_record_) {
    if (!TRY(cursor_->next())) {
      return Error(ErrorCode::kIo, "the change log ends before " + position_text(target_));
    }
    in_record_ = true;
    offset_bytes_ = 0;
  }
  const LogEntryInfo& info = cursor_->info();
  CHECK_LE(offset_bytes_, info.record_bytes);
  Bytes piece(static_cast<size_t>(std::min<uint64_t>(kPieceBytes, info.record_bytes - offset_bytes_)));
  TRY(cursor_->record().read(offset_bytes_, piece));
  add_frame(out, 'R', piece);
  offset_bytes_ += piece.size();
  if (offset_bytes_ < info.record_bytes) return {};
  in_record_ = false;
  add_frame(out, 'E', ByteView());
  if (info.position == target_) phase_ = Phase::kEnd;
  return {};
}

// ---- the program's side ----

ExportReceiver::~ExportReceiver() {
  record_.reset();
  load_.reset();
  // A file of ours that cannot be removed does no harm, and lies beside the copy.
  for (const char* suffix : {"-record", ".sums"}) static_cast<void>(files_.remove(path_ + suffix).ok());
}

Status ExportReceiver::take(ByteView bytes) {
  pending_.insert(pending_.end(), bytes.begin(), bytes.end());
  size_t at = 0;
  while (pending_.size() - at >= kFrameHeadBytes) {
    const uint32_t length = load_le32(pending_.data() + at + 1);
    if (length > kExportFrameBytesMax) {
      return Error(ErrorCode::kCorrupt, "export stream: a frame of " + std::to_string(length) + " bytes");
    }
    if (pending_.size() - at - kFrameHeadBytes < length) break;
    ByteView payload(pending_.data() + at + kFrameHeadBytes, length);
    TRY(take_frame(pending_[at], payload));
    at += kFrameHeadBytes + length;
  }
  pending_.erase(pending_.begin(), pending_.begin() + static_cast<ptrdiff_t>(at));
  return {};
}

Status ExportReceiver::take_frame(uint8_t type, ByteView payload) {
  if (type == 'X' && !payload.empty()) {
    const std::string text(payload.begin() + 1, payload.end());
    return Error(ErrorCode::kUnavailable, text, payload[0] != 0 ? ErrorCause::kDamagedPage : ErrorCause::kNone);
  }
  if (ended_ || (type == 'H') != (load_ == nullptr)) {
    return Error(ErrorCode::kCorrupt, "export stream: a frame is out of place");
  }
  switch (type) {
    case 'H': return take_head(payload);
    case 'P': return load_->add_pages(payload);
    case 'T': {
      ByteReader r(payload, "export stream");
      load_->set_target(TRY(get_position(r)));
      return {};
    }
    case 'R': return take_record_piece(payload);
    case 'E': return apply_record();
    case 'Z': ended_ = true; return {};
    default: return Error(ErrorCode::kCorrupt, "export stream: unknown frame " + std::to_string(type));
  }
}

Status ExportReceiver::take_head(ByteView payload) {
  ByteReader r(payload, "export stream");
  const DatabaseId id{TRY(r.le64())};
  const Position start = TRY(get_position(r));
  TRY(r.le32());  // the pages say it too
  const uint64_t total_bytes = TRY(r.le64());
  load_ = TRY(SnapshotLoad::create(files_, {.path = path_, .id = id, .start = start, .total_bytes = total_bytes}));
  return {};
}

// A record may be as large as the database (an import, a VACUUM), so it goes to a file.
Status ExportReceiver::take_record_piece(ByteView payload) {
  if (!record_) {
    record_ = TRY(files_.open(path_ + "-record", OpenMode::kCreate));
    TRY(record_->truncate(0));
  }
  TRY(record_->write_at(record_bytes_, payload));
  record_bytes_ += payload.size();
  return {};
}

Status ExportReceiver::apply_record() {
  if (!record_) return Error(ErrorCode::kCorrupt, "export stream: a record without bytes");
  FileRecordSource source(*record_, record_bytes_);
  RecordReader reader = TRY(RecordReader::open(source));
  TRY(reader.verify());
  TRY(load_->apply(source, codec_));
  record_bytes_ = 0;
  return record_->truncate(0);
}

Status ExportReceiver::finish() {
  if (!ended_ || !pending_.empty()) {
    return Error(ErrorCode::kUnavailable, "the node ended the copy before it was complete");
  }
  if (!TRY(load_->complete()) || load_->size_pages() == 0) {
    return Error(ErrorCode::kCorrupt, "export stream: it ends before the state that it is to become");
  }
  Bytes page(load_->page_size());
  TRY(load_->read_page(1, page));
  mask_local_bytes(page);
  // Rollback format: it opens anywhere, read-only media included.
  set_local_bytes(page, false, 1, load_->size_pages());
  TRY(load_->write_page(1, page));
  TRY(load_->file().truncate(static_cast<uint64_t>(load_->size_pages()) * load_->page_size()));
  return load_->file().sync();
}

}  // namespace litefs
