#include "embed/ipc_protocol.h"

namespace litefs {
namespace {

constexpr size_t kTextBytesMax = 1u << 16;
constexpr uint8_t kErrorLast = static_cast<uint8_t>(kErrorCodeLast);
constexpr const char* kWhat = "a message between processes of one data directory";
constexpr const char* kUnknownRequest = "an unknown request";  // earlier releases say the same

Error corrupt(const char* why) { return Error(ErrorCode::kCorrupt, std::string(kWhat) + ": " + why); }

void put_optional(ByteWriter& out, const std::optional<int64_t>& value) {
  out.u8(value.has_value());
  if (value) out.le64(static_cast<uint64_t>(*value));
}

Result<std::optional<int64_t>> get_optional(ByteReader& in) {
  if (TRY(in.u8()) == 0) return std::optional<int64_t>();
  return std::optional<int64_t>(static_cast<int64_t>(TRY(in.le64())));
}

void put_database(ByteWriter& out, const DatabaseStatus& database) {
  out.string(database.name);
  out.le64(database.id.value);
  out.le32(database.page_size);
  out.le64(database.size_bytes);
  put_position(out, database.position);
  out.u8(static_cast<uint8_t>(database.state));
  out.string(database.detail);
  put_optional(out, database.lag_ms);
  put_optional(out, database.behind_txids);
  put_optional(out, database.behind_bytes);
  out.le64(database.log_bytes);
  out.u8(database.progress.has_value());
  if (!database.progress) return;
  out.le64(database.progress->bytes);
  out.le64(database.progress->total_bytes);
  out.le64(database.progress->bytes_per_s);
  put_optional(out, database.progress->eta_s);
}

Result<DatabaseStatus> get_database(ByteReader& in) {
  DatabaseStatus database;
  database.name = TRY(in.string(kTextBytesMax));
  database.id.value = TRY(in.le64());
  database.page_size = TRY(in.le32());
  database.size_bytes = TRY(in.le64());
  database.position = TRY(get_position(in));
  const uint8_t state = TRY(in.u8());
  if (state > static_cast<uint8_t>(DatabaseState::kStopped)) return corrupt("an unknown state");
  database.state = static_cast<DatabaseState>(state);
  database.detail = TRY(in.string(kTextBytesMax));
  database.lag_ms = TRY(get_optional(in));
  database.behind_txids = TRY(get_optional(in));
  database.behind_bytes = TRY(get_optional(in));
  database.log_bytes = TRY(in.le64());
  if (TRY(in.u8()) == 0) return database;
  LoadProgress progress;
  progress.bytes = TRY(in.le64());
  progress.total_bytes = TRY(in.le64());
  progress.bytes_per_s = TRY(in.le64());
  progress.eta_s = TRY(get_optional(in));
  database.progress = progress;
  return database;
}

void put_peer(ByteWriter& out, const PeerStatus& peer) {
  out.le64(peer.node_id.value);
  out.string(peer.hostname);
  out.string(peer.address);
  out.le64(static_cast<uint64_t>(peer.connected_since_ms));
  out.varint(peer.databases.size());
  for (const PeerDatabaseStatus& database : peer.databases) {
    out.string(database.name);
    out.le64(database.txid.value);
    out.le64(database.behind_txids);
    out.string(database.detail);
  }
}

Result<PeerStatus> get_peer(ByteReader& in) {
  PeerStatus peer;
  peer.node_id = NodeId{TRY(in.le64())};
  peer.hostname = TRY(in.string(kTextBytesMax));
  peer.address = TRY(in.string(kTextBytesMax));
  peer.connected_since_ms = static_cast<int64_t>(TRY(in.le64()));
  for (uint64_t left = TRY(in.varint()); left > 0; --left) {
    PeerDatabaseStatus database;
    database.name = TRY(in.string(kTextBytesMax));
    database.txid = TxId{TRY(in.le64())};
    database.behind_txids = TRY(in.le64());
    database.detail = TRY(in.string(kTextBytesMax));
    peer.databases.push_back(std::move(database));
  }
  return peer;
}

Result<NodeRole> get_role(ByteReader& in) {
  const uint8_t role = TRY(in.u8());
  if (role > static_cast<uint8_t>(NodeRole::kSteppingDown)) return corrupt("an unknown role");
  return static_cast<NodeRole>(role);
}

// ---- the fields of requests

void put(ByteWriter& out, const std::string& text) { out.string(text); }
void put(ByteWriter& out, uint64_t number) { out.varint(number); }
void put(ByteWriter& out, bool yes) { out.u8(yes); }
void put(ByteWriter& out, const Position& position) { put_position(out, position); }

Status get(ByteReader& in, std::string& text) {
  text = TRY(in.string(kIpcRequestBytesMax));
  return {};
}
Status get(ByteReader& in, uint64_t& number) {
  number = TRY(in.varint());
  return {};
}
Status get(ByteReader& in, bool& yes) {
  yes = TRY(in.u8()) != 0;
  return {};
}
Status get(ByteReader& in, Position& position) {
  position = TRY(get_position(in));
  return {};
}

// `kind`: the place of the message's struct in IpcMessage.
template <size_t kPlace = 0>
Result<IpcMessage> get_message(ByteReader& in, size_t kind) {
  if constexpr (kPlace == std::variant_size_v<IpcMessage>) {
    return corrupt(kUnknownRequest);
  } else {
    if (kind != kPlace) return get_message<kPlace + 1>(in, kind);
    std::variant_alternative_t<kPlace, IpcMessage> message;
    Status got;
    std::apply([&](auto&... field) { static_cast<void>(((got = get(in, field)).ok() && ...)); },
               message.fields(message));
    TRY(got);
    return IpcMessage(std::move(message));
  }
}

}  // namespace

bool is_unknown_request(const Error& error) { return error.message() == corrupt(kUnknownRequest).message(); }

Bytes encode(const IpcRequest& request) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.u8(static_cast<uint8_t>(request.message.index()));
  out.u8(request.synced);
  std::visit(
      [&](const auto& message) {
        std::apply([&](const auto&... field) { (put(out, field), ...); }, message.fields(message));
      },
      request.message);
  return bytes;
}

Result<IpcRequest> decode_ipc_request(ByteView bytes) {
  ByteReader in(bytes, kWhat);
  const uint8_t kind = TRY(in.u8());
  const bool synced = TRY(in.u8()) != 0;
  return IpcRequest{TRY(get_message(in, kind)), synced};
}

Bytes encode_reply(const Result<Bytes>& answer) {
  Bytes message;
  ByteWriter out(message);
  if (answer.ok()) {
    out.u8(0);
    out.bytes(answer.value());
  } else {
    out.u8(static_cast<uint8_t>(1 + static_cast<uint8_t>(answer.error().code())));
    out.string(answer.error().message());
  }
  return message;
}

Result<Bytes> decode_reply(ByteView message) {
  ByteReader in(message, kWhat);
  const uint8_t code = TRY(in.u8());
  if (code == 0) {
    const ByteView rest = TRY(in.bytes(in.remaining()));
    return Bytes(rest.begin(), rest.end());
  }
  if (code > 1 + kErrorLast) return corrupt("an unknown error");
  return Error(static_cast<ErrorCode>(code - 1), TRY(in.string(kTextBytesMax)));
}

Bytes encode_hello(IpcConnection kind) {
  Bytes message;
  ByteWriter out(message);
  out.string(kIpcHello);
  out.u8(static_cast<uint8_t>(kind));
  return message;
}

Result<IpcConnection> decode_hello(ByteView message) {
  ByteReader in(message, kWhat);
  const std::string hello = TRY(in.string(kTextBytesMax));
  if (hello != kIpcHello) {
    return Error(ErrorCode::kUnsupported, "the process that runs the node has another version of litefs");
  }
  const uint8_t kind = TRY(in.u8());
  if (kind != 1 && kind != 2) return corrupt("an unknown kind of connection");
  return static_cast<IpcConnection>(kind);
}

Bytes encode(const IpcState& state) {
  Bytes message;
  ByteWriter out(message);
  out.u8(static_cast<uint8_t>(state.role));
  out.u8(state.candidate);
  out.u8(state.may_capture);
  out.u8(state.asks_commits);
  out.string(state.primary_hostname);
  out.varint(state.stopped.size());
  for (const auto& [name, why] : state.stopped) {
    out.string(name);
    out.string(why);
  }
  return message;
}

Result<IpcState> decode_ipc_state(ByteView bytes) {
  ByteReader in(bytes, kWhat);
  IpcState state;
  state.role = TRY(get_role(in));
  state.candidate = TRY(in.u8()) != 0;
  state.may_capture = TRY(in.u8()) != 0;
  state.asks_commits = TRY(in.u8()) != 0;
  state.primary_hostname = TRY(in.string(kTextBytesMax));
  for (uint64_t left = TRY(in.varint()); left > 0; --left) {
    std::string name = TRY(in.string(kTextBytesMax));
    state.stopped.emplace_back(std::move(name), TRY(in.string(kTextBytesMax)));
  }
  return state;
}

Bytes encode(const NodeStatus& status) {
  Bytes message;
  ByteWriter out(message);
  out.string(status.version);
  out.u8(static_cast<uint8_t>(status.role));
  out.string(status.hostname);
  out.le64(status.node_id.value);
  out.le64(status.cluster_id);
  out.le64(status.epoch.value);
  out.string(status.mount);
  out.string(status.addr);
  out.u8(status.primary.has_value());
  if (status.primary) {
    out.string(status.primary->hostname);
    out.string(status.primary->url);
    out.u8(status.primary->connected);
    out.string(status.primary->error);
  }
  put_optional(out, status.lag_ms);
  out.string(status.detail);
  out.string(status.waits_for);
  out.varint(status.databases.size());
  for (const DatabaseStatus& database : status.databases) put_database(out, database);
  out.varint(status.peers.size());
  for (const PeerStatus& peer : status.peers) put_peer(out, peer);
  return message;
}

Result<NodeStatus> decode_node_status(ByteView bytes) {
  ByteReader in(bytes, kWhat);
  NodeStatus status;
  status.version = TRY(in.string(kTextBytesMax));
  status.role = TRY(get_role(in));
  status.hostname = TRY(in.string(kTextBytesMax));
  status.node_id = NodeId{TRY(in.le64())};
  status.cluster_id = TRY(in.le64());
  status.epoch = Epoch{TRY(in.le64())};
  status.mount = TRY(in.string(kTextBytesMax));
  status.addr = TRY(in.string(kTextBytesMax));
  if (TRY(in.u8()) != 0) {
    PrimaryStatus primary;
    primary.hostname = TRY(in.string(kTextBytesMax));
    primary.url = TRY(in.string(kTextBytesMax));
    primary.connected = TRY(in.u8()) != 0;
    primary.error = TRY(in.string(kTextBytesMax));
    status.primary = std::move(primary);
  }
  status.lag_ms = TRY(get_optional(in));
  status.detail = TRY(in.string(kTextBytesMax));
  status.waits_for = TRY(in.string(kTextBytesMax));
  for (uint64_t left = TRY(in.varint()); left > 0; --left) status.databases.push_back(TRY(get_database(in)));
  for (uint64_t left = TRY(in.varint()); left > 0; --left) status.peers.push_back(TRY(get_peer(in)));
  return status;
}

}  // namespace litefs
