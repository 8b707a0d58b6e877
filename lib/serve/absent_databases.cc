#include "serve/absent_databases.h"

#include <chrono>
#include <string>

#include "db/store.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kAppearsWithin{60};

}  // namespace

void AbsentDatabases::look(bool is_stopping) {
  const NodeEnvironment& env = node_.environment();
  if (has_looked_ || !node_.is_ready() || (!is_stopping && env.runtime.now() - began_ < kAppearsWithin)) return;
  has_looked_ = true;
  const ServeOptions& serve = node_.options().program.serve;
  for (const std::string& pattern : serve.choice.patterns) {
    const std::string name = fixed_path_of(pattern);
    if (has_wildcard(pattern) || node_.store().find(name) || !serve.choice.takes(name)) continue;
    const std::string root = serve.dir.empty() ? node_.options().data_dir + "/db" : serve.dir;
    const std::string path = (root == "/" ? "" : root) + "/" + name;
    if (env.files.info(path).ok()) continue;
    env.log.warning("a named database has not appeared, so nothing of it is replicated: check its path")
        .kv("path", path);
  }
}

}  // namespace litefs
