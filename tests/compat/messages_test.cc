// What released processes say to each other outside of the frames of wire_golden_test.cc. They recognise some errors by
// their words, so none of these texts and bytes may change.
#include <string>
#include <tuple>

#include "base/error_cause.h"
#include "embed/ipc_protocol.h"
#include "node/admin/export_stream.h"
#include "node/admin/local_requests.h"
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

TEST_CASE("a deletion that could not be undone is refused in words that the command knows") {
  const std::string line =
      "error: 'a' is not deleted, as its last state cannot be kept: full; 'litefs delete --force' deletes it for "
      "good\n";
  CHECK(local_error(not_kept_error("a", Error(ErrorCode::kNoSpace, "full"))) == line);
  CHECK(parse_local_error(line).cause() == ErrorCause::kNotKept);
}

TEST_CASE("a refusal has its code in a second line, which the releases neither send nor read") {
  const std::string refusal = local_refusal(Error(ErrorCode::kNotFound, "no\nsuch"));
  CHECK(refusal == "error: no such\nnot found\n");
  CHECK(parse_local_error(refusal).code() == ErrorCode::kNotFound);
  CHECK(parse_local_error(refusal).message() == "no such");
  CHECK(parse_local_error("error: no such\n").code() == ErrorCode::kInvalid);
  CHECK(parse_local_error("error: no such\na later code\n").code() == ErrorCode::kInvalid);
}

TEST_CASE("an import over a broken database is refused in the words of the releases") {
  const std::string line = "error: 'a' is stopped; an import has to delete it first\n";
  CHECK(local_error(as_broken_database(Error(ErrorCode::kBusy, "'a' is stopped"))) == line);
  CHECK(parse_local_error(line).cause() == ErrorCause::kBrokenDatabase);
  CHECK(parse_local_error("error: 'a' is fenced\n").cause() == ErrorCause::kNone);
}

TEST_CASE("an export tells of a damaged page in the words of the releases") {
  const TempDir dir;
  const auto files = posix_file_system();
  const auto cause_of = [&](const std::string& text) {
    ExportReceiver receiver(*files, dir.path() + "/copy");
    return receiver.take(ExportSource::failure(Error(ErrorCode::kCorrupt, text))).error().cause();
  };
  CHECK(std::string(kPageIsDamaged) == " does not match its checksum");
  CHECK(cause_of("page 3 of a does not match its checksum; see 'litefs verify'") == ErrorCause::kDamagedPage);
  CHECK(cause_of("the disk is gone") == ErrorCause::kNone);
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
