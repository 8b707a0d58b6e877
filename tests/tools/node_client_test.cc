#include "operations/client/node_client.h"

#include <chrono>
#include <filesystem>
#include <string>

#include "base/error_cause.h"
#include "env/data_layout.h"
#include "env/unix_server.h"

namespace litefs {
namespace {

using test::UnixServer;

Result<std::string> ask_position(const std::string& data_dir, const HttpPatience& patience = {}) {
  return NodeClient(data_dir).run(op::CapturePosition{"a b.db"}, patience);
}

// What a caller gets if the node refuses with this header.
Error refusal_with(const std::string& header) {
  const test::TempDir dir;
  const UnixServer server(dir.path(), kApiSocketName, [&](int fd) {
    UnixServer::read_request(fd);
    UnixServer::respond(fd, "no\nsuch\n", 503, header);
  });
  return ask_position(dir.path()).error();
}

TEST_CASE("a request is sent whole and the answer read to its end") {
  const test::TempDir dir;
  const std::string answer(300'000, 'x');
  RequestHead request;
  {
    const UnixServer server(dir.path(), kApiSocketName, [&](int fd) {
      request = UnixServer::read_request(fd);
      UnixServer::respond(fd, answer);
    });
    CHECK(ask_position(dir.path()).value() == answer);
  }
  CHECK(request.method + " " + request.target == "GET /local/position?name=a%20b.db");
}

TEST_CASE("a request's fields arrive as they were sent, whatever bytes they have") {
  for (int byte = 0; byte < 256; ++byte) {
    const op::ChangeMembers sent{"join", {'a', static_cast<char>(byte), '&', '{', '}', ' '}, "", byte % 2 == 0};
    const op::ChangeMembers got = op::read_request<op::ChangeMembers>({.target = op::target_of(sent)}).value();
    CHECK((got.action == sent.action && got.node == sent.node && got.is_non_voter == sent.is_non_voter));
  }
  CHECK(op::target_of(op::GetDatabase{"a/b"}) == "/databases/a%2Fb");
  CHECK(op::read_request<op::Sync>({.target = "/sync?timeout=soon"}).error().message().starts_with("timeout: "));
}

TEST_CASE("a refusal keeps its code and its cause") {
  CHECK(refusal_with("not found").code() == ErrorCode::kNotFound);
  CHECK(refusal_with("not found").message() == "no such");
  CHECK(refusal_with("not found").cause() == ErrorCause::kNone);
  CHECK(refusal_with("no space; not-kept").cause() == ErrorCause::kNotKept);
  CHECK(refusal_with("busy; broken-database").cause() == ErrorCause::kBrokenDatabase);
  CHECK(refusal_with("").code() == ErrorCode::kBusy);
  CHECK(refusal_with("a later code").code() == ErrorCode::kBusy);
}

TEST_CASE("a long answer is handed over as it comes, until its end or an error of who takes it") {
  const test::TempDir dir;
  const std::string answer(3'000'000, 'x');
  for (const size_t take_max : {answer.size(), size_t{100'000}}) {
    std::filesystem::remove(dir.file(kApiSocketName));
    const UnixServer server(dir.path(), kApiSocketName, [&](int fd) {
      UnixServer::read_request(fd);
      UnixServer::respond(fd, answer);
    });
    size_t taken = 0;
    const auto take = [&](ByteView bytes) {
      taken += bytes.size();
      return taken > take_max ? Error(ErrorCode::kCancelled, "enough") : Status();
    };
    const Status received = NodeClient(dir.path()).receive(op::Export{"db"}, take, [] { return Status(); });
    CHECK(received.ok() == (take_max == answer.size()));
    if (received.ok()) CHECK(taken == answer.size());
    if (!received.ok()) CHECK(received.error().code() == ErrorCode::kCancelled);
  }
}

TEST_CASE("a socket deeper than an address can say is reached") {
  const test::TempDir dir;
  const std::string deep = dir.path() + "/" + std::string(120, 'd');
  std::filesystem::create_directory(deep);
  const UnixServer server(deep, kApiSocketName, [](int fd) {
    UnixServer::read_request(fd);
    UnixServer::respond(fd, "ok");
  });
  CHECK(ask_position(deep).value() == "ok");
}

TEST_CASE("no socket, no directory and nobody listening are all not found") {
  const test::TempDir dir;
  CHECK(ask_position(dir.path()).error().code() == ErrorCode::kNotFound);
  CHECK(ask_position(dir.file("none")).error().code() == ErrorCode::kNotFound);
  { const UnixServer left_behind(dir.path(), kApiSocketName, nullptr); }
  REQUIRE(std::filesystem::exists(dir.file(kApiSocketName)));
  CHECK(ask_position(dir.path()).error().code() == ErrorCode::kNotFound);
}

TEST_CASE("a node that closes without a word is stopping") {
  const test::TempDir dir;
  const UnixServer server(dir.path(), kApiSocketName, [](int) {});
  CHECK(ask_position(dir.path()).error().code() == ErrorCode::kUnavailable);
}

TEST_CASE("a node that does not answer is given up at the deadline") {
  const test::TempDir dir;
  const UnixServer silent(dir.path(), kApiSocketName, nullptr);
  CHECK(ask_position(dir.path(), {std::chrono::milliseconds(20)}).error().code() == ErrorCode::kTimedOut);
}

TEST_CASE("an answer without an end is refused") {
  const test::TempDir dir;
  const UnixServer server(dir.path(), kApiSocketName, [](int fd) {
    UnixServer::read_request(fd);
    UnixServer::respond(fd, "");
    const std::string part(1 << 20, 'x');
    while (send(fd, part.data(), part.size(), MSG_NOSIGNAL) > 0) continue;
  });
  CHECK(ask_position(dir.path()).error().code() == ErrorCode::kNoSpace);
}

}  // namespace
}  // namespace litefs
