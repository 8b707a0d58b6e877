#include "embed/ipc_protocol.h"

#include <tuple>
#include <type_traits>

#include "base/error_cause.h"

namespace litefs {
namespace {

constexpr size_t kTextBytesMax = 1u << 16;
constexpr uint8_t kErrorLast = static_cast<uint8_t>(kErrorCodeLast);
constexpr const char* kWhat = "a message between processes of one data directory";

Error corrupt(const char* why) { return Error(ErrorCode::kCorrupt, std::string(kWhat) + ": " + why); }

// ---- states and statuses

// The fields of each struct in the order of their bytes, for the writer and the reader.
template <class T>
auto status_fields(T& v) {
  using Struct = std::remove_const_t<T>;
  if constexpr (std::is_same_v<Struct, IpcState>) {
    return std::tie(v.role, v.candidate, v.may_capture, v.asks_commits, v.primary_hostname, v.stopped);
  } else if constexpr (std::is_same_v<Struct, NodeStatus>) {
    return std::tie(v.version, v.role, v.hostname, v.node_id.value, v.cluster_id, v.epoch.value, v.mount, v.addr,
                    v.primary, v.lag_ms, v.detail, v.waits_for, v.databases, v.peers);
  } else if constexpr (std::is_same_v<Struct, PrimaryStatus>) {
    return std::tie(v.hostname, v.url, v.connected, v.error);
  } else if constexpr (std::is_same_v<Struct, DatabaseStatus>) {
    return std::tie(v.name, v.id.value, v.page_size, v.size_bytes, v.position, v.state, v.detail, v.lag_ms,
                    v.behind_txids, v.behind_bytes, v.log_bytes, v.progress);
  } else if constexpr (std::is_same_v<Struct, Position>) {
    return std::tie(v.epoch.value, v.txid.value, v.checksum.value);
  } else if constexpr (std::is_same_v<Struct, LoadProgress>) {
    return std::tie(v.bytes, v.total_bytes, v.bytes_per_s, v.eta_s);
  } else if constexpr (std::is_same_v<Struct, PeerStatus>) {
    return std::tie(v.node_id.value, v.hostname, v.address, v.connected_since_ms, v.databases);
  } else if constexpr (std::is_same_v<Struct, PeerDatabaseStatus>) {
    return std::tie(v.name, v.txid.value, v.behind_txids, v.detail);
  } else {
    return std::tie(v.first, v.second);
  }
}

constexpr NodeRole last_value_of(NodeRole) { return NodeRole::kSteppingDown; }
constexpr DatabaseState last_value_of(DatabaseState) { return DatabaseState::kStopped; }

template <class T>
void put_status(ByteWriter& out, const T& value) {
  if constexpr (std::is_same_v<T, std::string>) {
    out.string(value);
  } else if constexpr (std::is_enum_v<T> || std::is_same_v<T, bool>) {
    out.u8(static_cast<uint8_t>(value));
  } else if constexpr (std::is_integral_v<T>) {
    sizeof value == 4 ? out.le32(static_cast<uint32_t>(value)) : out.le64(static_cast<uint64_t>(value));
  } else if constexpr (requires { value.has_value(); }) {
    out.u8(value.has_value());
    if (value) put_status(out, *value);
  } else if constexpr (requires { value.size(); }) {
    out.varint(value.size());
    for (const auto& item : value) put_status(out, item);
  } else {
    std::apply([&](const auto&... field) { (put_status(out, field), ...); }, status_fields(value));
  }
}

template <class T>
Status get_status(ByteReader& in, T& value) {
  Status got;
  if constexpr (std::is_same_v<T, std::string>) {
    value = TRY(in.string(kTextBytesMax));
  } else if constexpr (std::is_enum_v<T>) {
    value = static_cast<T>(TRY(in.u8()));
    if (value > last_value_of(value)) return corrupt("an unknown role or state");
  } else if constexpr (std::is_same_v<T, bool>) {
    value = TRY(in.u8()) != 0;
  } else if constexpr (std::is_integral_v<T>) {
    value = static_cast<T>(sizeof value == 4 ? TRY(in.le32()) : TRY(in.le64()));
  } else if constexpr (requires { value.has_value(); }) {
    if (TRY(in.u8()) != 0) got = get_status(in, value.emplace());
  } else if constexpr (requires { value.size(); }) {
    for (uint64_t left = TRY(in.varint()); left > 0; --left) TRY(get_status(in, value.emplace_back()));
  } else {
    std::apply([&](auto&... field) { return ((got = get_status(in, field)).ok() && ...); }, status_fields(value));
  }
  return got;
}

template <class T>
Bytes encode_status(const T& value) {
  Bytes message;
  ByteWriter out(message);
  put_status(out, value);
  return message;
}

template <class T>
Result<T> decode_status(ByteView bytes) {
  ByteReader in(bytes, kWhat);
  T value;
  TRY(get_status(in, value));
  return value;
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
    return corrupt("an unknown request");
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

Bytes encode(const IpcState& state) { return encode_status(state); }
Bytes encode(const NodeStatus& status) { return encode_status(status); }
Result<IpcState> decode_ipc_state(ByteView bytes) { return decode_status<IpcState>(bytes); }
Result<NodeStatus> decode_node_status(ByteView bytes) { return decode_status<NodeStatus>(bytes); }

}  // namespace litefs
