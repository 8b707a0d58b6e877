// What released processes say to each other outside of the frames of wire_golden_test.cc. They recognise some errors by
// their words, so none of these texts and bytes may change.
#include <string>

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

TEST_CASE("an unknown request is refused in the words of the releases") {
  const Error unknown = decode_ipc_request(Bytes{0xff, 0}).error();
  CHECK(unknown.message() == "a message between processes of one data directory: an unknown request");
  CHECK(decode_reply(encode_reply(unknown)).error().cause() == ErrorCause::kUnknownRequest);
  CHECK(decode_reply(encode_reply(unknown.with_message("no"))).error().cause() == ErrorCause::kNone);
}

}  // namespace
}  // namespace litefs::test
