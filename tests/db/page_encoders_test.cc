#include "db/capture/page_encoders.h"

#include <pthread.h>
#include <sys/resource.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>
#include <optional>
#include <random>
#include <set>

#include "seed.h"
#include "test.h"

using namespace litefs;

namespace {

constexpr uint32_t kPageBytes = 4096;

RecordHeader some_header() {
  RecordHeader header;
  header.database = DatabaseId{1};
  header.page_size = kPageBytes;
  header.size_after = 1000;
  header.txid_first = header.txid_last = TxId{7};
  return header;
}

// While this exists the system has no memory for another thread's stack.
class NoMoreThreads {
 public:
  NoMoreThreads() {
    REQUIRE(pthread_getattr_default_np(&attributes_) == 0);
    pthread_attr_t large = attributes_;
    REQUIRE(pthread_attr_setstacksize(&large, size_t{1} << 30) == 0);
    REQUIRE(pthread_setattr_default_np(&large) == 0);
    REQUIRE(getrlimit(RLIMIT_AS, &before_) == 0);
    const rlimit few{memory() + (256u << 20), before_.rlim_max};
    REQUIRE(setrlimit(RLIMIT_AS, &few) == 0);
  }
  ~NoMoreThreads() {
    setrlimit(RLIMIT_AS, &before_);
    pthread_setattr_default_np(&attributes_);
  }
  NoMoreThreads(const NoMoreThreads&) = delete;
  NoMoreThreads& operator=(const NoMoreThreads&) = delete;

  static rlim_t memory() {
    rlim_t pages = 0;
    std::ifstream("/proc/self/statm") >> pages;
    return pages * static_cast<rlim_t>(getpagesize());
  }

 private:
  pthread_attr_t attributes_;
  rlimit before_;
};

// Those that are not among `before`. (One that has ended may still be there for a moment.)
std::set<std::string> threads(const std::set<std::string>& before = {}) {
  std::set<std::string> ids;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    if (!before.contains(task.path())) ids.insert(task.path());
  }
  return ids;
}

}  // namespace

TEST_CASE("two threads make the record that one makes") {
  bool no_thread = false;
  SUBCASE("") {}
  SUBCASE("where there is no room for the second") {
    if (NoMoreThreads::memory() > rlim_t{1} << 40) return;  // a sanitizer's, which ends the process without memory
    no_thread = true;
  }
  std::mt19937_64 random(test::test_seed());
  for (const Pgno pages : {Pgno{0}, Pgno{1}, Pgno{64}, Pgno{65}, Pgno{128}, Pgno{500}}) {
    CAPTURE(pages);
    const RecordHeader header = some_header();
    PageCodec codec;
    RecordEncoder alone(codec, header), together(codec, header);
    const std::set<std::string> before = threads();
    std::optional<NoMoreThreads> none;
    if (no_thread) none.emplace();
    PageEncoders encoders(together, system_runtime());
    none.reset();
    CHECK(threads(before).size() == (no_thread ? 0 : 1));
    for (Pgno pgno = 1; pgno <= pages; ++pgno) {
      Bytes page(kPageBytes), previous;
      for (uint8_t& byte : page) byte = static_cast<uint8_t>(random() & (pgno % 3 == 0 ? 255 : 3));
      if (pgno % 2 == 0) {
        previous = page;
        for (int changed = static_cast<int>(random() % 600); changed > 0; --changed) ++previous[random() % kPageBytes];
      }
      alone.add_page(pgno, page, page_hash(pgno, page), previous);
      encoders.add_page(pgno, page, page_hash(pgno, page), previous);
    }
    encoders.flush();
    alone.finish(Checksum{5});
    together.finish(Checksum{5});
    CHECK(alone.buffer() == together.buffer());
  }
}

TEST_CASE("an application's signals are not taken by the second thread") {
  PageCodec codec;
  RecordEncoder record(codec, some_header());
  const std::set<std::string> before = threads();
  const PageEncoders encoders(record, system_runtime());
  for (const std::string& thread : threads(before)) {
    uint64_t blocked = 0;
    std::ifstream status(thread + "/status");
    for (std::string word; status >> word;) {
      if (word == "SigBlk:") status >> std::hex >> blocked;
    }
    CHECK((blocked >> (SIGUSR1 - 1) & 1) == 1);
  }
}
