// The rooms of lib (docs/internals/architecture.md section 2): includes go only downward, and only env/ speaks to the
// operating system.
#include <algorithm>
#include <fstream>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <vector>

#include "test.h"

namespace litefs {
namespace {

namespace fs = std::filesystem;

// Bottom up. A room may include itself and what stands before it.
const std::vector<std::string> kRooms = {
    "base",      "preload",    "env",     "tls",     "auth",  "config",   "json",       "http",
    "changelog", "sqlite",     "db",      "repl",    "lease", "node",     "backup",     "sql",
    "rows",      "history",    "changes", "proxy",   "web",   "services", "serve",      "embed",
    "import",    "operations", "files",   "migrate", "tools", "bundle",   "precompiled"};

// The folders within a room, bottom up. A folder may include itself and those before it; "" is the room's own files.
const std::map<std::string, std::vector<std::string>> kFolders = {
    {"env", {"", "net"}},
    {"config", {"", "litestream"}},
    {"db", {"state", "kept", "files", "capture", "apply", "lifecycle", ""}},
    {"lease", {"", "raft", "coordinator"}},
    {"node",
     {"authority", "core", "status", "cluster", "primary", "replica", "failover", "forward", "incidents", "admin", ""}},
    {"backup", {"store", "format", "read", "write", "lease", "service", "bootstrap"}},
    {"serve", {"database", ""}},
    {"embed", {"", "guests"}},
    {"operations", {"client", "", "transfer", "kept", "backup", "changes", "embedded", "program"}},
    {"web", {"peers", ""}},
    {"tools", {"client", "backup", "daemon", "cli", ""}},
    {"fuse", {"kernel", "helper", "past", "fs", "databases", ""}}};

// Headers through which a file reaches the operating system or SQLite itself.
const std::set<std::string> kSystemHeaders = {"dirent.h", "fcntl.h", "netdb.h",  "poll.h", "pthread.h", "signal.h",
                                              "spawn.h",  "time.h",  "unistd.h", "uv.h",   "sqlite3.h"};

struct Include {
  std::string file;  // relative to the top of the source tree
  int line;
  std::string header;
  bool quoted;
};

// Every #include of the C and C++ files below `directory`.
std::vector<Include> includes_below(const fs::path& top, const std::string& directory) {
  std::vector<Include> found;
  if (!fs::exists(top / directory)) return found;
  for (const fs::directory_entry& entry : fs::recursive_directory_iterator(top / directory)) {
    std::string extension = entry.path().extension().string();
    if (extension != ".h" && extension != ".cc" && extension != ".c") continue;
    std::ifstream in(entry.path());
    std::string text;
    for (int line = 1; std::getline(in, text); ++line) {
      std::istringstream words(text);
      std::string directive, header;
      words >> directive;
      if (directive == "#") {
        words >> directive;
        directive = "#" + directive;
      }
      if (directive.rfind("#include", 0) != 0) continue;
      header = text.substr(text.find("include") + 7);
      size_t begin = header.find_first_of("\"<"), end = header.find_last_of("\">");
      if (begin == std::string::npos || end <= begin) continue;
      found.push_back({fs::relative(entry.path(), top).string(), line, header.substr(begin + 1, end - begin - 1),
                       header[begin] == '"'});
    }
  }
  return found;
}

std::string first_part(const std::string& path) { return path.substr(0, path.find('/')); }

// Why `file` may not include `header` of its own room; empty if it may. Both paths begin with the room.
std::string fault_within_room(const std::string& file, const std::string& header) {
  const std::string room = first_part(file);
  const auto folder_of = [&](const std::string& path) {
    return first_part(fs::path(path.substr(room.size() + 1)).parent_path().string());
  };
  const std::string from = folder_of(file), to = folder_of(header);
  const std::vector<std::string> folders = kFolders.contains(room) ? kFolders.at(room) : std::vector<std::string>{""};
  const auto place_of = [&](const std::string& folder) { return std::find(folders.begin(), folders.end(), folder); };
  if (place_of(from) == folders.end() || place_of(to) == folders.end()) return "a folder is not in kFolders";
  return place_of(to) <= place_of(from) ? "" : room + "/" + from + " stands below " + room + "/" + to;
}

// Why an include is wrong; empty when it is right.
std::string fault(const Include& include) {
  const std::string place = first_part(include.file);
  const std::string target = first_part(include.header);
  auto rank = [](const std::string& room) { return std::find(kRooms.begin(), kRooms.end(), room) - kRooms.begin(); };
  const bool target_is_room = rank(target) < static_cast<ptrdiff_t>(kRooms.size());
  const bool target_is_public = target == "litefs";
  if (!include.quoted) {
    const std::set<std::string> may_call_system = {"bundle",  "env",        "files",   "import", "include",
                                                   "migrate", "operations", "preload", "sql",    "tools"};
    bool library_room = place == "lib" && !may_call_system.contains(first_part(include.file.substr(4)));
    // Types, and the bits of FileInfo::mode, are not calls.
    bool harmless = include.header == "sys/types.h" || include.header == "sys/stat.h";
    // The standard library's condition variable makes the same calls.
    if (include.file == "lib/base/mutex.h" && include.header == "pthread.h") return "";
    bool system = kSystemHeaders.count(include.header) != 0 || (include.header.rfind("sys/", 0) == 0 && !harmless);
    return library_room && system ? "only env speaks to the operating system" : "";
  }
  if (place == "examples") {
    bool own = fs::path(include.header).parent_path().empty();
    return target_is_public || own ? "" : "examples include only the public headers";
  }
  if (place == "fuse" || place == "vfs") {
    if (target == place) return fault_within_room(include.file, include.header);
    if (place == "vfs" && target == "tools") return "the tools are no part of the library";
    return target_is_room || target_is_public ? "" : place + " may not include this";
  }
  const std::string room = first_part(include.file.substr(4));
  if (room == "include") return "a public header includes nothing of ours";
  if (target_is_public) return "";
  if (!target_is_room) return "not a room below " + room + " (an include is written room/file)";
  if (target == room) return fault_within_room(include.file.substr(4), include.header);
  return rank(target) < rank(room) ? "" : room + " stands below " + target;
}

TEST_CASE("includes go only downward") {
  const fs::path top = LITEFS_SOURCE_DIR;
  size_t seen = 0;
  for (const char* directory : {"lib", "fuse", "vfs", "examples"}) {
    for (const Include& include : includes_below(top, directory)) {
      ++seen;
      std::string why = fault(include);
      if (why.empty()) continue;
      FAIL_CHECK(include.file << ":" << include.line << ": " << include.header << ": " << why);
    }
  }
  // The walk itself works.
  CHECK(seen > 50);
}

TEST_CASE("the modules of lib/db include each other in no cycle") {
  std::map<std::string, std::set<std::string>> needs;
  for (const Include& include : includes_below(LITEFS_SOURCE_DIR, "lib/db")) {
    const std::string from = fs::path(include.file).stem(), to = fs::path(include.header).stem();
    if (first_part(include.header) == "db" && to != from) needs[from].insert(to);
  }
  CHECK(needs.size() > 30);
  // What needs none of those that are left is taken away, from the bottom up.
  const auto is_lowest = [&](const auto& module) {
    return std::none_of(module.second.begin(), module.second.end(), [&](const auto& to) { return needs.contains(to); });
  };
  while (std::erase_if(needs, is_lowest) != 0) {
  }
  for (const auto& [module, needed] : needs) FAIL_CHECK(module << " is in a cycle, or above one");
}

// An edit of a header compiles all source files that reach it.
TEST_CASE("few source files reach a part of the node or of a database") {
  std::multimap<std::string, std::string> includers;
  for (const char* directory : {"lib", "fuse", "vfs"}) {
    for (const Include& include : includes_below(LITEFS_SOURCE_DIR, directory))
      includers.emplace(include.header, include.file.starts_with("lib/") ? include.file.substr(4) : include.file);
  }
  const std::map<std::string, size_t> budgets = {{"node/scrubber.h", 30}, {"node/status/status.h", 135}};
  for (const auto& budget : budgets) {
    const std::string& header = budget.first;
    std::set<std::string> reached;
    for (std::vector<std::string> waiting = {header}; !waiting.empty();) {
      auto [at, end] = includers.equal_range(waiting.back());
      for (waiting.pop_back(); at != end; ++at) {
        if (reached.insert(at->second).second) waiting.push_back(at->second);
      }
    }
    std::erase_if(reached, [](const std::string& file) { return !file.ends_with(".cc"); });
    INFO(header, ": a header that many files include must only declare what is in it");
    CHECK(reached.size() > 0);
    CHECK(reached.size() <= budget.second);
  }
}

// Else it would mean something else in a test than in the library.
TEST_CASE("no header uses a macro whose name doctest takes") {
  const fs::path top = LITEFS_SOURCE_DIR;
  const std::regex taken("(^|[^_A-Z])CHECK(_[A-Z]+)?\\(");
  size_t seen = 0;
  for (const char* directory : {"lib", "fuse", "vfs"}) {
    for (const fs::directory_entry& entry : fs::recursive_directory_iterator(top / directory)) {
      if (entry.path().extension() != ".h" || entry.path().filename() == "check.h") continue;
      ++seen;
      CAPTURE(entry.path().string());
      std::ostringstream text;
      text << std::ifstream(entry.path()).rdbuf();
      CHECK_FALSE((text.str().contains("CHECK") && std::regex_search(text.str(), taken)));
    }
  }
  CHECK(seen > 50);
}

TEST_CASE("an include against the direction is found") {
  CHECK(fault({"lib/base/x.cc", 1, "base/y.h", true}).empty());
  CHECK(fault({"lib/db/x.cc", 1, "sqlite/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/node/x.cc", 1, "embed/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/sqlite/x.cc", 1, "db/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/node/x.cc", 1, "fuse/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/node/x.cc", 1, "y.h", true}).empty());
  CHECK_FALSE(fault({"lib/db/x.cc", 1, "unistd.h", false}).empty());
  CHECK_FALSE(fault({"lib/base/x.cc", 1, "sys/mman.h", false}).empty());
  CHECK(fault({"lib/env/x.cc", 1, "sys/mman.h", false}).empty());
  CHECK(fault({"lib/base/x.cc", 1, "vector", false}).empty());
  CHECK(fault({"lib/node/x.cc", 1, "litefs/litefs.h", true}).empty());
  CHECK_FALSE(fault({"lib/include/litefs/x.h", 1, "base/y.h", true}).empty());
  CHECK(fault({"fuse/x.cc", 1, "node/y.h", true}).empty());
  CHECK_FALSE(fault({"fuse/x.cc", 1, "vfs/y.h", true}).empty());
  CHECK(fault({"lib/db/apply/x.cc", 1, "db/state/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/db/state/x.cc", 1, "db/apply/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/db/apply/x.cc", 1, "db/database.h", true}).empty());
  CHECK_FALSE(fault({"lib/db/unknown/x.cc", 1, "db/state/y.h", true}).empty());
  CHECK_FALSE(fault({"fuse/kernel/x.cc", 1, "fuse/fs/y.h", true}).empty());
  CHECK_FALSE(fault({"lib/tools/cli/x.cc", 1, "fuse/fs/y.h", true}).empty());
  CHECK_FALSE(fault({"vfs/x.cc", 1, "tools/cli/y.h", true}).empty());
  CHECK_FALSE(fault({"examples/a/x.c", 1, "base/y.h", true}).empty());
  CHECK(fault({"examples/a/x.c", 1, "litefs/litefs.h", true}).empty());
}

}  // namespace
}  // namespace litefs
