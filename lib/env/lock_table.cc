#include "env/lock_table.h"

#include <sys/sysmacros.h>

#include <cstdlib>
#include <fstream>
#include <sstream>
#include <string>

#include "base/words.h"

namespace litefs {

// A line is "1: POSIX  ADVISORY  READ 4711 00:3c:17 123 123". That of a waiter has "->" before the kind.
// In fdinfo it begins with "lock:".
std::vector<ListedLock> parse_locks(std::istream& table) {
  std::vector<ListedLock> locks;
  for (std::string line; std::getline(table, line);) {
    Words words(std::string_view(line).substr(line.starts_with("lock:") ? line.find(':') + 1 : 0));
    std::string number, kind, advisory, type, file, last;
    ListedLock lock;
    words.word(number).word(kind).word(advisory).word(type);
    if (!words.number(lock.pid).word(file).number(lock.first).word(last)) continue;
    if (kind != "POSIX" && kind != "OFDLCK") continue;
    const auto major_number = static_cast<unsigned>(std::strtoul(file.c_str(), nullptr, 16));
    const auto minor_number = static_cast<unsigned>(std::strtoul(file.c_str() + file.find(':') + 1, nullptr, 16));
    lock.device = makedev(major_number, minor_number);
    lock.inode = std::strtoull(file.c_str() + file.rfind(':') + 1, nullptr, 10);
    lock.last = last == "EOF" ? UINT64_MAX : std::strtoull(last.c_str(), nullptr, 10);
    lock.is_exclusive = type == "WRITE";
    locks.push_back(lock);
  }
  return locks;
}

std::optional<std::vector<ListedLock>> listed_locks() {
  // The kernel hands out a page at a time, and skips lines if locks are released between two pages.
  constexpr size_t kOnePageBytes = 3900;
  constexpr int kReadsMax = 3;
  std::stringstream table;
  for (int i = 0; i < kReadsMax && (i == 0 || table.str().size() > kOnePageBytes); ++i) {
    table << std::ifstream("/proc/locks").rdbuf();
  }
  if (!table) return std::nullopt;
  return parse_locks(table);
}

}  // namespace litefs
