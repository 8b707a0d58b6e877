#include "repl/wire_cluster.h"

#include "base/error_cause.h"
#include "repl/wire_inside.h"
#include "repl/wire_turn.h"

namespace litefs::wire {

void Commit::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kCommit);
  w.varint(stream_id);
  w.varint(commit.value);
  w.varint(sync.value);
}

Result<Commit> Commit::parse(ByteView payload) {
  ByteReader r(payload, "COMMIT");
  Commit c;
  c.stream_id = TRY(get_stream_id(r, "COMMIT"));
  c.commit.value = TRY(r.varint());
  c.sync.value = TRY(r.varint());
  return c;
}

void Handoff::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kHandoff);
  w.u8(static_cast<uint8_t>(step));
  w.string(bounded(text));
}

Result<Handoff> Handoff::parse(ByteView payload) {
  ByteReader r(payload, "HANDOFF");
  const uint8_t step = TRY(r.u8());
  if (step > static_cast<uint8_t>(Step::kGranted)) return bad("HANDOFF", "unknown step");
  Handoff h{.step = static_cast<Step>(step)};
  h.text = TRY(r.string(kTextBytesMax));
  return h;
}

Error Handoff::refusal() const {
  return {ErrorCode::kBusy, text, text.ends_with(kLater) ? ErrorCause::kHandoffLater : ErrorCause::kNone};
}

void Synced::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kSynced);
  if (stamp != 0) w.le64(stamp);
}

Result<Synced> Synced::parse(ByteView payload) {
  return Synced{payload.size() >= sizeof(uint64_t) ? load_le64(payload.data()) : 0};
}

void Turn::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kTurn);
  w.u8(static_cast<uint8_t>(step));
  w.string(database);
  w.le64(id);
  put_position(w, position);
  w.string(bounded(text));
  w.bytes(bytes);
}

Result<Turn> Turn::parse(ByteView payload) {
  ByteReader r(payload, "TURN");
  Turn turn;
  const uint8_t step = TRY(r.u8());
  if (step > static_cast<uint8_t>(Step::kAsked)) return bad("TURN", "its step is not known");
  turn.step = static_cast<Step>(step);
  turn.database = TRY(r.string(kNameBytesMax));
  turn.id = TRY(r.le64());
  turn.position = TRY(get_position(r));
  turn.text = TRY(r.string(kTextBytesMax));
  if (r.remaining() > kTurnPieceMax) return bad("TURN", "its piece is too long");
  const ByteView bytes = TRY(r.bytes(r.remaining()));
  turn.bytes.assign(bytes.begin(), bytes.end());
  return turn;
}

}  // namespace litefs::wire
