#include "sqlite/commit_frame.h"

#include <sstream>

#include "test.h"

using namespace litefs;

namespace {

// Plays writes such as "h1 p1 c2 p2": a header, a page or a commit frame's header, with the frame's number. "|" changes
// the connection. Returns them with a "!" after each that makes a commit frame whole.
std::string play(const std::string& writes) {
  constexpr size_t kPageBytes = 4096;
  CommitFrameWatch watch;
  uint64_t writer = 1;
  std::istringstream words(writes);
  std::string played;
  for (std::string word; words >> word;) {
    if (word.ends_with('!')) word.pop_back();
    played += (played.empty() ? "" : " ") + word;
    if (word == "|") {
      ++writer;
      continue;
    }
    const uint64_t frame_at = kWalHeaderBytes + (std::stoull(word.substr(1)) - 1) * (kWalFrameHeaderBytes + kPageBytes);
    const bool is_page = word[0] == 'p';
    Bytes data(is_page ? kPageBytes : kWalFrameHeaderBytes);
    if (word[0] != 'h') store_be32(data.data() + 4, 7);
    const auto whole = watch.written(frame_at + (is_page ? kWalFrameHeaderBytes : 0), data, writer);
    if (whole) played += *whole == frame_at ? "!" : "?";
  }
  return played;
}

void check_commits(const std::string& writes) { CHECK(play(writes) == writes); }

}  // namespace

TEST_CASE("a commit frame is whole after its second part, in either order") {
  check_commits("h1 p1 c2 p2! c3 p3!");
  check_commits("p1 h1 p2 c2! p3 c3!");
}

TEST_CASE("a commit that takes a refused one's place is not whole before both its parts") {
  check_commits("c1 p1! c1 p1! h1 p1 c2 p2!");
  check_commits("p1 c1! p1 c1! p1 h1 p2 c2!");
}

TEST_CASE("a page that a rolled back transaction has overwritten is no part of the next commit") {
  check_commits("h1 p1 h2 p2 p1 c1 p1!");
  check_commits("p1 h1 p2 h2 p1 p1 c1!");
}

TEST_CASE("checksums that are written again make no second commit") {
  check_commits("h1 p1 p1 c2 p2! h1 c2 c3 p3!");
  check_commits("p1 h1 p1 p2 c2! h1 c2 p3 c3!");
  check_commits("p1 h1 p1 p2 c2! c2 p2 c2!");
}

TEST_CASE("the last frame of padding has its header first in each release") {
  check_commits("c1 p1! c2 p2! c3 p3!");
  check_commits("p1 c1! p2 c2! c3 p3! p4 c4!");
  check_commits("p1 h1 p1 p2 c2! h1 c2 c3 p3! p4 c4!");
}

TEST_CASE("a piece of a page that is as long as a header is not taken for one") {
  const Bytes bytes(4096, 1);
  const auto piece = [&](size_t size) { return ByteView(bytes).first(size); };
  for (const bool is_page_first : {false, true}) {
    for (const size_t cut : {size_t{8}, size_t{24}, size_t{488}, size_t{512}, size_t{4096 - 24}}) {
      CommitFrameWatch watch;
      const auto commit = [&](uint64_t at) {
        CHECK(!(is_page_first ? watch.written(at + 24, piece(4096)) : watch.written(at, piece(24))));
        CHECK((is_page_first ? watch.written(at, piece(24)) : watch.written(at + 24, piece(4096))) == at);
      };
      commit(32);
      CHECK(!watch.written(4152, piece(24)));
      CHECK(watch.written(4176, piece(cut)) == 4152);
      CHECK(!watch.written(4176 + cut, piece(4096 - cut)));
      commit(8272);
    }
  }
}

TEST_CASE("connections with different releases of SQLite take turns at one WAL") {
  check_commits("c1 p1! | p1 c1! | c1 p1! | p2 h2 p3 c3! | h4 p4 c5 p5!");
}

TEST_CASE("a writer that has asked the node through the preloaded library makes no second commit") {
  const Bytes page(4096, 1);
  const WithheldHeader header{.offset_bytes = 32, .bytes = {0, 0, 0, 2, 0, 0, 0, 7}};
  const WithheldHeader other{.offset_bytes = 32, .bytes = {0, 0, 0, 3, 0, 0, 0, 7}};
  CommitFrameWatch watch;
  const auto commit = [&](uint64_t writer, const WithheldHeader* asked) {
    CHECK(!watch.written(56, page, writer));
    if (asked) watch.note_asked(*asked);
    return watch.written(32, header.bytes, writer);
  };
  CHECK(!commit(1, &header));
  CHECK(!commit(1, nullptr));
  CHECK(commit(2, nullptr) == 32);
  // These questions are of other writers, which have been refused or killed.
  CHECK(commit(2, &other) == 32);
  watch.note_asked(header);
  CHECK(commit(2, nullptr) == 32);
  watch.note_asked(header);
  CHECK(!watch.written(32, header.bytes, 3));
  CHECK(watch.written(56, page, 3) == 32);
}
