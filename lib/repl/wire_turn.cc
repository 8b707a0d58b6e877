#include "repl/wire_turn.h"

#include "repl/wire_inside.h"

namespace litefs::wire {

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
  if (step > static_cast<uint8_t>(Step::kForbidden)) return bad("TURN", "its step is not known");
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
