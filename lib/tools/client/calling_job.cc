#include "tools/client/calling_job.h"

#include <unistd.h>

#include <fstream>
#include <iterator>
#include <sstream>
#include <vector>

#include "base/text.h"
#include "env/clock.h"
#include "env/process.h"

namespace litefs {
namespace {

struct Ancestor {
  int64_t pid = 0;
  int64_t parent = 0;
  int64_t session = 0;
  int64_t faults_of_children = 0;  // of those that have ended; each program has some
  int64_t start_ticks = 0;         // since the boot
};

// The fields are numbered as in proc(5). The second one is the program's name, which may have any characters.
std::optional<Ancestor> read_ancestor(const std::string& pid) {
  std::ifstream file("/proc/" + pid + "/stat");
  std::string text;
  std::getline(file, text, '\0');
  std::istringstream rest(text.substr(text.rfind(')') + 1));
  std::vector<std::string> fields = {text.substr(0, text.find(' ')), ""};
  fields.insert(fields.end(), std::istream_iterator<std::string>(rest), std::istream_iterator<std::string>());
  const auto read = [&](size_t number, int64_t& value) {
    return number <= fields.size() && read_number(fields[number - 1], 10, value);
  };
  Ancestor found;
  // Some sandboxes give 0 for each start.
  const bool is_read = read(1, found.pid) && read(4, found.parent) && read(6, found.session) &&
                       read(11, found.faults_of_children) && read(22, found.start_ticks);
  return is_read && found.start_ticks != 0 ? std::optional(found) : std::nullopt;
}

}  // namespace

std::optional<std::string> find_job_older_than(int64_t age_ms) {
  const int64_t then_ms = system_clock()->boottime_ms() - age_ms;
  bool has_run_program = false;
  for (auto process = read_ancestor("self"); process; process = read_ancestor(std::to_string(process->parent))) {
    if (process->start_ticks * 1000 / sysconf(_SC_CLK_TCK) <= then_ms)
      return machine_hostname() + "-" + std::to_string(process->pid) + "-" + std::to_string(process->start_ticks);
    has_run_program = has_run_program || process->faults_of_children != 0;
    if (has_run_program && (process->pid == process->session || process->pid == 1)) return std::nullopt;
  }
  return "";
}

}  // namespace litefs
