// A pair of nodes, and the shell commands by which people put files into a mount. Thread rule: one thread.
#pragma once

#include <string>

#include "support/cpp/system_test.h"

namespace litefs::test {

inline void run(const std::string& command) { run_command({"/bin/sh", "-ec", command}, wait_max()); }

inline std::string output(const std::string& command) { return run_command({"/bin/sh", "-ec", command}, wait_max()); }

// What `command` says on its error output; it must fail.
inline std::string failure(const std::string& command) {
  std::string text = output("( " + command + " ) 2>&1 && echo UNEXPECTED || true");
  CHECK(text.find("UNEXPECTED") == std::string::npos);
  return text;
}

inline void python(const std::string& script) { run_command({"/usr/bin/python3", "-c", script}, wait_max()); }

// The kernel tells of a close some time after it, and the mount waits for that for a moment only.
inline std::string move_when_closed(const std::string& from, const std::string& to) {
  return "import errno, os, time\ndone = False\nwhile not done:\n  try:\n    os.replace('" + from + "', '" + to +
         "')\n    done = True\n  except OSError as error:\n    if error.errno != errno.EBUSY: raise\n    "
         "time.sleep(0.05)\n";
}

inline void make_database(const std::string& path, const std::string& mode = "DELETE",
                          const std::string& value = "copied") {
  run("sqlite3 " + path + " \"PRAGMA journal_mode=" + mode +
      "; CREATE TABLE t(id INTEGER PRIMARY KEY, v); WITH c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < "
      "500)" +
      " INSERT INTO t(v) SELECT '" + value + "' FROM c\"");
}

// A copy keeps the database locked for a moment behind its end.
inline std::string patient_shell() { return "sqlite3 -cmd '.timeout " + std::to_string(wait_max().count()) + "' "; }

inline std::string rows(const std::string& path) {
  return output(patient_shell() + "-readonly " + path + " \"SELECT count(*) || ' ' || v FROM t GROUP BY v\"");
}

// Waits until the mount shows no such name: the kernel tells of a close some time after it.
inline void wait_until_gone(const std::string& path) { run("while test -e " + path + "; do sleep 0.01; done"); }

struct Pair {
  Pair() : cluster(cluster_options(2)) {
    cluster.start_primary();
    cluster.start_replica(1);
  }
  std::string at(const std::string& name) { return cluster.node(0).path(name); }
  void check_both(const std::string& name, const std::string& wanted = "500 copied\n") {
    // A copy becomes a database a moment after its writer has closed it; until then the nodes are equal without it.
    cluster.wait_for_state(0, name, "ready");
    cluster.check_same(name);
    CHECK(rows(cluster.node(0).path(name)) == wanted);
    CHECK(rows(cluster.node(1).path(name)) == wanted);
  }
  std::string rejected() { return output("cd " + cluster.node(0).data() + "; ls rejected 2>/dev/null || true"); }

  Cluster cluster;
};

}  // namespace litefs::test
