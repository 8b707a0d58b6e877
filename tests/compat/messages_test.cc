// What released processes say to each other outside of the frames of wire_golden_test.cc. They recognise some errors by
// their words, so none of these texts and bytes may change.
#include <string>
#include <tuple>

#include "base/error_cause.h"
#include "embed/ipc_protocol.h"
#include "repl/wire_cluster.h"
#include "test.h"
#include "tls/crypto.h"

namespace litefs::test {
namespace {

TEST_CASE("a handoff that is worth asking for again is refused in the words of the releases") {
  const std::string text = "another handoff is under way, or the first commands of exec run";
  CHECK(text == wire::Handoff::kLater);
  CHECK(wire::Handoff{.text = text}.refusal().cause() == ErrorCause::kHandoffLater);
  CHECK(wire::Handoff{.text = "no"}.refusal().cause() == ErrorCause::kNone);
}

TEST_CASE("a node tells its state and status to other processes in the bytes of the releases") {
  NodeStatus status;
  std::tie(status.version, status.hostname, status.mount, status.addr, status.detail, status.waits_for) =
      std::tuple("a", "b", "c", "d", "e", "f");
  std::tie(status.role, status.node_id.value, status.cluster_id, status.epoch.value) =
      std::tuple(NodeRole::kReplica, 3, 4, 5);
  status.primary = PrimaryStatus{"g", "h", true, "i"};
  status.databases = {
      {"j", {6}, 7, 8, {{9}, {10}, {11}}, DatabaseState::kStopped, "k", -1, 12, LoadProgress{13, 14, 15, 16}, 17, {}}};
  status.peers = {{{18}, "l", "m", 19, {{"n", {20}, 21, "o"}}}};
  const IpcState state{NodeRole::kCatchingUp, true, false, false, "a", {{"b", "c"}}};
  CHECK(hex_text(encode(status)) ==
        "0161020162030000000000000004000000000000000500000000000000016301640101670168010169000165016601016a06"
        "0000000000000007000000080000000000000009000000000000000a000000000000000b0000000000000004016b01ffffff"
        "ffffffffff011100000000000000000c00000000000000010d000000000000000e000000000000000f000000000000000110"
        "00000000000000011200000000000000016c016d130000000000000001016e14000000000000001500000000000000016f");
  CHECK(hex_text(encode(state)) == "0301000001610101620163");
  CHECK(encode(decode_node_status(encode(status)).value()) == encode(status));
  CHECK(encode(decode_ipc_state(encode(state)).value()) == encode(state));
  for (Bytes cut = encode(status); !cut.empty();) {
    cut.pop_back();
    CHECK_FALSE(decode_node_status(cut).ok());
  }
}

}  // namespace
}  // namespace litefs::test
