// Pages that are sent ahead of their commit: what they save, and that nothing depends on them.
#include <algorithm>
#include <random>
#include <utility>
#include <vector>

#include "repl/fixture.h"
#include "repl/sent_ahead.h"
#include "test.h"

namespace litefs::test {
namespace {

// The pages have from 3000 to 4096 bytes each.
constexpr Pgno kSpilledPages = 1500;
constexpr uint64_t kSpilledBytesMin = uint64_t{kSpilledPages} * 3000;
// The first and the last piece, and the references.
constexpr uint64_t kRestBytesMax = 2 * wire::kLogPieceMax + 50'000;

std::vector<Pgno> pages_from(Pgno first, Pgno count, Pgno step = 1) {
  std::vector<Pgno> pgnos(count);
  for (Pgno i = 0; i < count; ++i) pgnos[i] = first + i * step;
  return pgnos;
}

size_t pages_in(ByteView bytes) {
  size_t count = 0;
  for (; const auto head = RecordPageHead::parse(bytes); ++count) bytes = bytes.subspan(head->total_bytes);
  return count;
}

// A replica that has all of database "a", and verifies each record whole.
struct SpillingPair {
  explicit SpillingPair(const TestPrimaryOptions& options = {}, bool is_read_replica = false)
      : primary(dir.path(), options), replica(replica_options(is_read_replica)) {
    replica.follow(primary.address());
    REQUIRE(replica.wait_position("a", primary.commit("a")));
  }
  static TestReplicaOptions replica_options(bool is_read_replica) {
    TestReplicaOptions options{.verified_bytes_max = 64u << 20};
    options.identity.is_read_replica = is_read_replica;
    return options;
  }

  void wait_ahead(size_t pages) {
    REQUIRE(replica.wait([&] { return pages_in(replica.dbs["a"].ahead) == pages; }));
  }
  void spill_and_wait(const std::vector<Pgno>& pgnos) {
    const size_t before = pages_in(replica.db("a").ahead);
    primary.spill("a", pgnos);
    wait_ahead(before + pgnos.size());
  }
  // Answers how many bytes have travelled for it.
  uint64_t commit() {
    const uint64_t before = primary.status().at(0).bytes_sent;
    REQUIRE(replica.wait_position("a", primary.commit_spilled("a")));
    return primary.status().at(0).bytes_sent - before;
  }

  TempDir dir;
  TestPrimary primary;
  TestReplica replica;
};

TEST_CASE("pages that were sent ahead are left out of their record") {
  SpillingPair pair;
  std::vector<Pgno> pgnos = pages_from(1, kSpilledPages);
  SUBCASE("in order") {}
  SUBCASE("with gaps") { pgnos = pages_from(7, kSpilledPages, 131); }
  SUBCASE("in any order") { std::shuffle(pgnos.begin(), pgnos.end(), std::mt19937_64(test_seed())); }
  for (int transactions = 0; transactions < 2; ++transactions) {
    pair.spill_and_wait(pgnos);
    CHECK(pair.commit() < kRestBytesMax);
  }
  CHECK(pair.replica.database_error.empty());
}

TEST_CASE("pages that are rewritten after they were sent ahead come with the record") {
  SpillingPair pair;
  pair.spill_and_wait(pages_from(1, kSpilledPages));
  pair.primary.spill("a", pages_from(3, kSpilledPages / 10, 10));
  CHECK(pair.commit() < kRestBytesMax + kSpilledPages / 10 * 4200);
  CHECK(pair.replica.database_error.empty());
}

TEST_CASE("the transaction after a rollback is sent ahead too") {
  SpillingPair pair;
  pair.spill_and_wait(pages_from(1, kSpilledPages + 100));
  pair.primary.roll_back("a");
  SUBCASE("at once") {}
  SUBCASE("after a small one") { REQUIRE(pair.replica.wait_position("a", pair.primary.commit("a"))); }
  pair.spill_and_wait(pages_from(1, kSpilledPages));
  CHECK(pair.commit() < kRestBytesMax);
  CHECK(pair.replica.database_error.empty());
}

TEST_CASE("a record comes again whole if a page that was sent ahead is damaged or missing") {
  SpillingPair pair;
  pair.spill_and_wait(pages_from(1, kSpilledPages));
  TestReplica::Db db = pair.replica.db("a");
  SUBCASE("damaged") { db.ahead[db.ahead.size() / 2] ^= 1; }
  SUBCASE("missing") { db.ahead.resize(db.ahead.size() / 2); }
  pair.replica.set_db("a", db);
  const uint64_t bytes = pair.commit();
  CHECK(bytes > kSpilledBytesMin);
  CHECK(bytes < kSpilledPages * 4096 + kRestBytesMax);
  CHECK_FALSE(pair.replica.database_error.empty());
  CHECK(pair.replica.sessions == 1);
}

TEST_CASE("a new connection gets an open transaction's pages anew") {
  SpillingPair pair;
  pair.spill_and_wait(pages_from(1, kSpilledPages / 2));
  pair.replica.disconnect();
  REQUIRE(pair.replica.wait([&] { return pair.replica.sessions == 2; }));
  REQUIRE(pair.replica.wait_position("b", pair.primary.commit("b")));
  SUBCASE("if the writer goes on") {
    pair.primary.spill("a", pages_from(1 + kSpilledPages / 2, kSpilledPages / 2));
    pair.wait_ahead(kSpilledPages);
    CHECK(pair.commit() < kRestBytesMax);
  }
  SUBCASE("or else with the record") { CHECK(pair.commit() > kSpilledBytesMin / 2); }
  CHECK(pair.replica.database_error.empty());
}

TEST_CASE("a replica that declines pages ahead gets the whole record at once") {
  SpillingPair pair;
  pair.replica.thread().call([&] { pair.replica.declines_ahead = true; });
  pair.primary.spill("a", pages_from(1, kSpilledPages));
  REQUIRE(pair.replica.wait([&] { return pair.primary.spill_reads >= 2; }));
  // Its acknowledgement follows its answer to the first pages.
  pair.primary.commit("b");
  const TxId txid = pair.primary.commit("b").txid;
  REQUIRE(pair.replica.wait([&] { return pair.primary.held_through == txid.value; }));
  CHECK(pair.commit() > kSpilledBytesMin);
  CHECK(pair.replica.database_error.empty());
}

TEST_CASE("a replica is told to discard the pages of a transaction that shows no sign of life") {
  TestPrimaryOptions options;
  options.session.times.heartbeat_ms = options.session.times.tick_ms = 2;
  SpillingPair pair(options);
  pair.primary.spill("a", pages_from(1, kSpilledPages));
  REQUIRE(pair.replica.wait([&] { return pair.primary.spill_reads >= 2; }));
  REQUIRE(pair.replica.wait_position("b", pair.primary.commit("b")));
  pair.wait_ahead(0);
  CHECK(pair.commit() > kSpilledBytesMin);
  CHECK(pair.replica.database_error.empty());
}

TEST_CASE("a read replica gets no pages ahead") {
  SpillingPair pair({}, true);
  pair.primary.spill("a", pages_from(1, kSpilledPages));
  CHECK(pair.commit() > kSpilledBytesMin);
  CHECK(pair.primary.spill_reads == 0);
}

TEST_CASE("splices give the record's bytes, wherever its pieces end") {
  std::mt19937_64 random(test_seed());
  PageCodec codec;
  RecordHeader header;
  header.page_size = 512;
  header.size_after = 100'000;
  header.txid_first = header.txid_last = TxId{1};
  RecordEncoder encoder(codec, header);
  Bytes spilled;
  for (Pgno pgno = 1, count = 0; count < 60; ++count, pgno += random() % 3 == 0 ? 1 + random() % 300 : 1) {
    const Bytes bytes(random() % 50, static_cast<uint8_t>(count));
    const EncodedPage page{pgno, PageEncoding::kPatch, Checksum{random()}, bytes};
    encoder.add_encoded(page);
    if (count % 5 != 0) append_record_page(spilled, 1, page);
  }
  encoder.finish(Checksum{1});
  const Bytes record = encoder.take();
  for (size_t piece_bytes = 1; piece_bytes < 100; ++piece_bytes) {
    SentAhead sent;
    const Bytes kept = sent.add(spilled);
    CHECK(sent.add(spilled).empty());
    Bytes again;
    size_t saved_bytes = 0;
    for (size_t at = 0, size = 100; at < record.size(); at += std::exchange(size, piece_bytes)) {
      const wire::LogSplice splice = sent.splice(ByteView(record).subspan(at, std::min(size, record.size() - at)));
      ByteReader own(splice.own, "own bytes");
      for (const wire::LogSplice::Part& part : splice.parts) {
        ByteWriter(again).bytes(own.bytes(part.own_bytes).value());
        ByteWriter(again).bytes(ByteView(kept).subspan(part.ahead_offset_bytes, part.ahead_bytes));
        saved_bytes += part.ahead_bytes;
      }
      ByteWriter(again).bytes(own.bytes(own.remaining()).value());
    }
    CHECK(again == record);
    CHECK(saved_bytes > kept.size() / 2);
  }
}

}  // namespace
}  // namespace litefs::test
