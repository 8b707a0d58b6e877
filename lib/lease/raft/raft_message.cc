#include "lease/raft/raft_message.h"

#include <xxhash.h>

#include <array>

namespace litefs {
namespace {

// The fields of a message in the order of their bytes, for reading and for writing.
auto raft_flags_of(auto& m) {
  return std::array{&m.from.is_candidate, &m.from.can_write, &m.from.seeks, &m.from.wants_vote, &m.yes, &m.is_trial};
}
auto raft_names_of(auto& m) {
  return std::array{&m.from.cluster, &m.from.seed, &m.from.generation, &m.from.token, &m.to_token,
                    &m.request,      &m.value};
}
auto raft_numbers_of(auto& m) {
  return std::array{&m.from.id, &m.from.term,  &m.from.commit, &m.to_id,  &m.term,
                    &m.index,   &m.index_term, &m.other_index, &m.sent_ms};
}

// libraft relies on these without a look.
bool raft_message_makes_sense(const RaftMessage& message) {
  if (message.type > RaftType::kAnswer || message.from.token == 0 || message.from.peer.url.empty()) return false;
  if (message.type < RaftType::kHello && (message.from.id == 0 || message.term == 0)) return false;
  if (!message.entries.empty() && message.entries.back().term > message.term) return false;
  switch (message.type) {
    case RaftType::kAppend:
      return message.index_term != 0 && (message.entries.empty() || message.entries[0].term >= message.index_term);
    case RaftType::kAppended: return message.other_index == 0 || message.index < message.other_index;
    case RaftType::kSnapshot:
    case RaftType::kWelcome: return message.entries.size() == 1 && message.index >= RaftImage::kFirstIndex;
    case RaftType::kAnswer: return message.value <= static_cast<uint64_t>(kErrorCodeLast);
    default: return true;
  }
}

}  // namespace

Bytes encode_raft_message(const RaftMessage& message) {
  Bytes bytes;
  bytes.reserve(256);
  ByteWriter out(bytes);
  out.u8(static_cast<uint8_t>(message.type));
  unsigned flags = 0, bit = 0;
  for (const bool* flag : raft_flags_of(message)) flags |= unsigned{*flag} << bit++;
  out.u8(static_cast<uint8_t>(flags));
  for (const uint64_t* name : raft_names_of(message)) out.le64(*name);
  for (const uint64_t* number : raft_numbers_of(message)) out.varint(*number);
  write_raft_peer(out, message.from.peer);
  out.string(std::string_view(message.text).substr(0, kRaftTextBytesMax));
  write_raft_entries(out, message.entries);
  out.le64(XXH3_64bits(bytes.data(), bytes.size()));
  return bytes;
}

Result<RaftMessage> decode_raft_message(ByteView bytes) {
  if (bytes.size() < 8 || XXH3_64bits(bytes.data(), bytes.size() - 8) != load_le64(bytes.last(8).data())) {
    return Error(ErrorCode::kCorrupt, "a raft message has a wrong checksum");
  }
  ByteReader in(bytes.first(bytes.size() - 8), "a raft message");
  RaftMessage message;
  message.type = static_cast<RaftType>(TRY(in.u8()));
  unsigned flags = TRY(in.u8()), bit = 0;
  for (bool* flag : raft_flags_of(message)) *flag = flags >> bit++ & 1;
  for (uint64_t* name : raft_names_of(message)) *name = TRY(in.le64());
  for (uint64_t* number : raft_numbers_of(message)) *number = TRY(read_raft_number(in));
  message.from.peer = TRY(read_raft_peer(in));
  message.text = TRY(in.string(kRaftTextBytesMax));
  message.entries = TRY(read_raft_entries(in));
  if (!in.at_end() || !raft_message_makes_sense(message)) {
    return Error(ErrorCode::kCorrupt, "a raft message contradicts itself");
  }
  return message;
}

}  // namespace litefs
