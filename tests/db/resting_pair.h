// A primary and a replica whose databases can rest, as behind a mount.
#pragma once

#include <filesystem>

#include "db/apply/incoming_records.h"
#include "node_fixture.h"

namespace litefs::test {

inline Outside behind_a_mount() {
  Outside outside;
  outside.mounted = true;
  return outside;
}

// How many files this process has open below a directory, or mapped.
inline size_t files_held(const std::string& directory) {
  size_t held = 0;
  for (const char* list : {"/proc/self/fd", "/proc/self/map_files"}) {
    for (const auto& entry : std::filesystem::directory_iterator(list)) {
      std::error_code gone;
      if (std::filesystem::read_symlink(entry.path(), gone).string().starts_with(directory)) ++held;
    }
  }
  return held;
}

inline void write_past_mount(const std::string& file, const std::string& sql) {
  Shell shell(file);
  CHECK(shell.run(sql) == "");
}

struct RestingPair {
  TempDir a, b;
  TestNode primary{a.path(), nullptr, NodeId{1}, false, behind_a_mount()};
  TestNode replica{b.path(), nullptr, NodeId{2}, false, behind_a_mount()};
  std::shared_ptr<Database> db, copy;

  RestingPair() {
    write_past_mount(primary.file("app.db"), "CREATE TABLE t(v); INSERT INTO t VALUES(1);");
    db = primary.start_primary("app.db", 1);
    copy = replica.start_replica("app.db");
    replicate();
  }
  void replicate() {
    for (; !primary.batches().empty(); primary.batches().pop_front()) {
      for (const CommitBatch::Record& record : primary.batches().front().records) {
        const Status applied = copy->records().apply({record.bytes});
        INFO((applied.ok() ? "" : applied.error().message()));
        REQUIRE(applied.ok());
      }
    }
    CHECK(copy->position() == db->position());
  }
};

}  // namespace litefs::test
