// What the processes of one machine say to each other, through api.sock and clients.sock.
#include "embed/ipc_protocol.h"
#include "fuzz/memory_files.h"
#include "fuzz/records.h"
#include "node/admin/export_stream.h"

namespace litefs::fuzz {
namespace {

// Input: frames of an export, each as its type and payload. Type 0 stands for bytes without a frame around them.
void fuzz_export(ByteView input) {
  MemoryFiles files;
  ExportReceiver receiver(files, "copy");
  for (Bytes& part : split(input)) {
    if (part.empty()) continue;
    const MutableByteView payload = MutableByteView(part).subspan(1);
    if (part[0] == 'R') seal_record(payload);
    Bytes head{part[0]};
    ByteWriter(head).le32(static_cast<uint32_t>(payload.size()));
    if (part[0] != 0 && !receiver.take(head).ok()) return;
    if (!receiver.take(payload).ok()) return;
  }
  if (!receiver.finish().ok()) return;
  CHECK_EQ(files.info("copy").value().size_bytes, uint64_t{receiver.size_pages()} * receiver.page_size());
}

Inputs export_seeds() {
  SampleDatabase database(kPageBytesMin);
  Bytes head{'H'}, target{'T'};
  ByteWriter out(head), out_of_target(target);
  out.le64(SampleDatabase::kId.value);
  put_position(out, database.position());
  out.le32(kPageBytesMin);
  out.le64(uint64_t{2} * kPageBytesMin);
  const Bytes pages = with_first('P', database.piece());
  const Bytes record = with_first('R', database.commit());
  put_position(out_of_target, database.position());
  return {join({head, pages, target, record, {'E'}, {'Z'}}), join({head, copy_of("Xno")})};
}

// Input: a byte that says which kind of message follows.
void fuzz_ipc(ByteView input) {
  const auto encode_any = [](const auto& message) { return encode(message); };
  switch (take_byte(input) % 5) {
    case 0: return check_round_trip(input, decode_ipc_request, encode_any);
    case 1: return check_round_trip(input, decode_ipc_state, encode_any);
    case 2: return check_round_trip(input, decode_node_status, encode_any);
    case 3: return check_round_trip(input, decode_hello, encode_hello);
    default: {
      const Result<Bytes> reply = decode_reply(input);
      CHECK(encode_reply(decode_reply(encode_reply(reply))) == encode_reply(reply));
    }
  }
}

template <size_t... kPlaces>
Inputs every_ipc_request(std::index_sequence<kPlaces...>) {
  return {with_first(0, encode(IpcRequest{IpcMessage(std::in_place_index<kPlaces>)}))...};
}

Inputs ipc_seeds() {
  Inputs seeds = every_ipc_request(std::make_index_sequence<std::variant_size_v<IpcMessage>>());
  IpcState state;
  state.stopped = {{"a.db", "why"}};
  NodeStatus status;
  status.hostname = "one";
  status.primary = PrimaryStatus();
  status.lag_ms = 5;
  status.databases.emplace_back().progress = LoadProgress();
  status.peers.emplace_back().databases.emplace_back();
  seeds.insert(seeds.end(), {with_first(1, encode(state)), with_first(2, encode(status)),
                             with_first(3, encode_hello(IpcConnection::kCalls)), with_first(4, encode_reply(Bytes{1})),
                             with_first(4, encode_reply(Error(ErrorCode::kBusy, "later")))});
  return seeds;
}

}  // namespace

Targets local_targets() { return {{"export", export_seeds, fuzz_export}, {"ipc", ipc_seeds, fuzz_ipc}}; }

}  // namespace litefs::fuzz
