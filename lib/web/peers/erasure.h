// Erases a deleted database on this node, and asks another node to do so.
//
//   dialler   kErasePreface, then one line: the cluster's id and the TXID of the deletion, as 16 hex digits each, and
//             the database's name, without blanks between them
//   acceptor  u64 its id, u8 whether it has known the name, str its error (empty: it is done), str its host name,
//             str what trace_in_files() says, v count, count × (u64 id or 0, str host name, str url) of the nodes that
//             it knows. Then it closes
//
// The notation is that of repl/wire.h.
// Thread rule: any thread that may wait, but no loop's.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "lease/lease.h"

namespace litefs {

class Node;

inline constexpr uint8_t kErasePreface[8] = {0xf1, 'e', 'r', 'a', 's', 'e', '1', '\n'};

struct Erasure {
  std::string name{};
  TxId deletion{};  // a node before it may still receive content, and one after it has another database
  std::function<bool()> is_cancelled{};
};

// kExists: it is not deleted here, or not by that deletion. Waits a few seconds for a deletion that is on its way.
Status check_erasable_soon(Node& node, const Erasure& erasure);
// Answers whether the node has known the name.
Result<bool> erase_on_node(Node& node, const Erasure& erasure);
// Says why this node may have the content among its copies of the application's files, which no erasure changes. Empty:
// it has none under that name.
std::string trace_in_files(Node& node, const Erasure& erasure);
// All other nodes that this one has heard of. Those that are connected have their ids.
std::vector<LeasePeer> known_nodes(Node& node);

struct ErasureAnswer {
  NodeId node{};
  bool has_known = false;
  std::string error{};
  std::string hostname{};
  std::string trace{};
  std::vector<LeasePeer> others{};
};
Result<ErasureAnswer> ask_to_erase(Node& node, const std::string& url, const Erasure& erasure);
// The acceptor's answer to that line.
Bytes answer_erasure(Node& node, const std::string& line, std::function<bool()> is_cancelled);

}  // namespace litefs
