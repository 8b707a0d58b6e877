#include "tools/daemon/installation_survey.h"

#include <sys/stat.h>
#include <unistd.h>
#include <xxhash.h>

#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <sstream>
#include <utility>

#include "config/values.h"
#include "env/child_process.h"
#include "files/copier.h"
#include "tools/daemon/cli_config.h"
#include "tools/daemon/program_file.h"

namespace litefs {
namespace {

namespace fs = std::filesystem;

constexpr int kNotLoadedCode = 127;

// `list` has a blank before and after each word.
bool is_among(const std::string& word, std::string_view list) {
  return !word.empty() && list.contains(" " + word + " ");
}

bool is_interpreter(const fs::path& program) {
  const std::string name = program.filename();
  return is_among(name.substr(0, name.find_first_of("0123456789-")), " python node ruby php java perl deno bun lua ");
}

bool is_launcher(const fs::path& program) { return is_among(program.filename(), " sh bash dash ash env "); }

bool is_source_file(const fs::path& path) {
  return is_among(path.extension(), " .py .js .mjs .cjs .ts .rb .ru .php .jar .pl .pm .lua ") ||
         is_among(path.filename(), " package-lock.json yarn.lock Gemfile.lock composer.lock requirements.txt ");
}

// A list of versions beside them stands for the installed libraries.
bool has_no_sources(const fs::path& directory) {
  std::error_code unknown;
  return is_among(directory.filename(), " node_modules vendor tmp temp log logs cache ") ||
         fs::exists(directory / "pyvenv.cfg", unknown);
}

// The running application makes such files, so a standby lacks them.
bool is_made_at_run_time(const std::string& path) {
  return is_named_as_log(path) || is_among(fs::path(path).extension(), " .pid .lock .out ") ||
         is_inside(path, "/run") || is_inside(path, "/var/run") || is_inside(path, "/proc");
}

bool is_regular(const std::string& path) {
  std::error_code unknown;
  return fs::is_regular_file(path, unknown);
}

// With the words of a shell's script in place of that script.
std::vector<std::string> words_of_command(std::vector<std::string> argv) {
  if (argv.size() < 3 || !is_launcher(argv[0]) || argv[1] != "-c") return argv;
  const Result<std::vector<std::string>> script = split_words(argv[2]);
  argv.resize(2);
  if (script.ok()) argv.insert(argv.end(), script.value().begin(), script.value().end());
  return argv;
}

// Only a service manager sets the same ones at each start.
std::vector<std::string> variables_of_unit() {
  std::vector<std::string> names;
  if (!secure_getenv("INVOCATION_ID")) return names;
  for (char** entry = environ; *entry; ++entry) {
    const std::string name(*entry, std::string_view(*entry).find('='));
    const bool is_of_machine = name.starts_with("LC_") || name.starts_with("SYSTEMD_") || name.starts_with("MEMORY_") ||
                               is_among(name, " LANG LANGUAGE USER LOGNAME SHELL JOURNAL_STREAM ");
    if (!is_of_machine) names.push_back(name);
  }
  if (names.size() > Installation::kVariablesMax) names.clear();
  return names;
}

// Of a virtual environment of Python, in which a folder has each package's name and version.
uint64_t digest_of_packages(const fs::path& environment) {
  uint64_t sum = 1;
  std::error_code error;
  for (fs::recursive_directory_iterator at(environment / "lib", error), end; !error && at != end; at.increment(error)) {
    if (at.depth() == 2) at.disable_recursion_pending();
    const std::string name = at->path().filename();
    const bool is_installer = name.starts_with("pip-") || name.starts_with("setuptools-") || name.starts_with("wheel-");
    if (name.ends_with(".dist-info") && !is_installer) sum += XXH64(name.data(), name.size(), 0);
  }
  return error ? 0 : sum;
}

uint64_t machine_and_network() {
  std::string boot;
  std::ifstream("/proc/sys/kernel/random/boot_id") >> boot;
  struct stat network = {};
  stat("/proc/self/ns/net", &network);
  return XXH64(boot.data(), boot.size(), network.st_ino);
}

}  // namespace

Installation InstallationSurvey::take() {
  found_ = {.machine = machine_and_network(), .variables = variables_of_unit()};
  former_digests_ = std::exchange(digests_, {});
  has_script_ = false;
  size_t number = 0;
  for (const ExecCommand& command : options_.exec) {
    if (command.if_primary) look_at_command("command " + std::to_string(++number), words_of_command(command.argv));
  }
  std::error_code unknown;
  const std::string here = here_;
  if (!fs::is_directory(here_, unknown)) note_obstacle("it lacks the working directory " + here);
  const HostPort& target = options_.proxy.target;
  const std::string sockets = target.is_unix() ? fs::path(target.host.substr(kUnixScheme.size())).parent_path() : "/";
  if (!fs::is_directory(sockets, unknown)) note_obstacle("it lacks " + sockets + ", the directory of proxy.target");
  // Its content may differ between machines.
  if (!options_.application.compared && is_regular(here_ / ".env")) add_part("settings", here_ / ".env", 0);
  if (!options_.application.compared && has_script_ && !is_among(here, " / /root ") &&
      !is_in_node_directories(options_, here))
    add_part("sources", "the source files in " + here, digest_of_directory(here, true));
  for (const std::string& named : options_.application.compared.value_or(std::vector<std::string>())) {
    const std::string path = here_ / named;
    const std::string role = "path " + std::to_string(++number);
    if (is_regular(path)) add_part(role, path, digest_of_file(path));
    if (fs::is_directory(path, unknown)) add_part(role, path, digest_of_directory(path, false));
  }
  return std::move(found_);
}

void InstallationSurvey::look_at_command(const std::string& role, const std::vector<std::string>& argv) {
  bool is_program = true;
  sets_library_path_ = std::ranges::any_of(argv, [](const auto& word) { return word.starts_with("LD_LIBRARY_PATH="); });
  for (size_t i = 0; i < argv.size(); ++i) {
    const std::string& word = argv[i];
    const std::string program = is_program ? find_program(word, here_) : "";
    if (i == 0 && program.empty()) note_obstacle("it lacks the program " + word);
    if (!program.empty()) look_at_program(program);
    const fs::path environment = fs::path(program).parent_path().parent_path();
    if (!options_.application.compared && !program.empty() && is_regular(environment / "pyvenv.cfg"))
      add_part(role + ", packages", "the packages in " + environment.string(), digest_of_packages(environment));
    const std::string path = program.empty() ? absolute_path(here_ / word.substr(word.find('=') + 1)) : program;
    const bool is_compared =
        !options_.application.compared && !is_launcher(path) && !is_in_node_directories(options_, path);
    if (is_compared && is_regular(path) && !is_made_at_run_time(path))
      add_part(role + ", word " + std::to_string(i), path, digest_of_file(path));
    const bool is_prefix = is_program && (is_launcher(word) || word.contains('='));
    is_program = is_prefix || (is_program && word == "-c") || is_among(word, " exec && ; ") || word.ends_with(';');
  }
}

void InstallationSurvey::look_at_program(const std::string& path) {
  if (access(path.c_str(), X_OK) != 0) return note_obstacle("its user may not run " + path);
  has_script_ = has_script_ || is_interpreter(path);
  std::string start(256, '\0');
  std::ifstream(path).read(start.data(), std::ssize(start));
  if (!start.starts_with("#!")) return look_at_libraries(path);
  has_script_ = true;
  std::istringstream line(start.substr(2, start.find('\n') - 2));
  for (std::string word; line >> word;) {
    if (word.starts_with('-') || word.contains('=')) continue;
    if (find_program(word).empty()) note_obstacle(("it lacks " + word).append(", which is to run ").append(path));
    if (!word.ends_with("/env")) break;
  }
}

// The loader lists them without running the program. It is asked again only if one of the two has changed.
void InstallationSurvey::look_at_libraries(const std::string& path) {
  const std::string loader = loader_of(path).value_or("");
  if (loader.empty() || sets_library_path_) return;
  if (!is_regular(loader)) return note_obstacle("it lacks " + loader + ", which is to load " + path);
  const uint64_t state = digest_of_file(path) + digest_of_file("/etc/ld.so.cache");
  if (loadable_[path] == state) return;
  std::error_code unknown;  // the program's real directory may have libraries
  const Result<ChildProcess::Outcome> listed =
      ChildProcess::run("list the libraries",
                        {.words = {loader, "--list", fs::canonical(path, unknown)},
                         .descriptors = {ChildProcess::kNull, ChildProcess::kNull, ChildProcess::kOutput}},
                        {.time_max = std::chrono::seconds(5)});
  if (!listed.ok() || !listed.value().exit_code) return;
  const std::string& said = listed.value().output;
  if (listed.value().exit_code == kNotLoadedCode)
    return note_obstacle("it cannot load the program: " + said.substr(0, said.find('\n')));
  loadable_[path] = state;
}

void InstallationSurvey::add_part(const std::string& role, const std::string& name, uint64_t digest) {
  if (found_.parts.size() < Installation::kPartsMax) found_.parts.push_back({role, name, digest});
}

void InstallationSurvey::note_obstacle(const std::string& text) {
  if (found_.obstacle.empty()) found_.obstacle = text;
}

uint64_t InstallationSurvey::digest_of_file(const std::string& path) {
  struct stat file = {};
  if (stat(path.c_str(), &file) != 0) return 0;
  Digest now{{static_cast<int64_t>(file.st_ino), file.st_size, file.st_ctim.tv_sec, file.st_ctim.tv_nsec}};
  if (const auto former = former_digests_.find(path);
      former != former_digests_.end() && former->second.stamp == now.stamp)
    return (digests_[path] = former->second).value;
  // A database differs while it is written, and to close it could take this process's locks from it.
  std::error_code unknown;
  const std::string real = fs::weakly_canonical(path, unknown), &databases = options_.program.serve.dir;
  const bool is_code = is_source_file(real) || (fs::path(real).extension().empty() && access(real.c_str(), X_OK) == 0);
  if (is_in_node_directories(options_, real) || (!databases.empty() && is_inside(real, databases) && !is_code))
    return 0;
  std::ifstream in(path, std::ios::binary);
  std::string piece(size_t{64} << 10, '\0');
  for (now.value = in ? 1 : 0; !is_cancelled_ && in.read(piece.data(), std::ssize(piece)).gcount() > 0;)
    now.value = XXH64(piece.data(), static_cast<size_t>(in.gcount()), now.value);
  return (digests_[path] = now).value;
}

// A sum, as the order of the entries differs between machines.
uint64_t InstallationSurvey::digest_of_directory(const fs::path& top, bool has_only_sources) {
  uint64_t sum = 1;
  size_t entries = 0;
  std::error_code error, unknown;
  fs::recursive_directory_iterator at(top, fs::directory_options::skip_permission_denied, error);
  if (const fs::path installed = top / "node_modules/.package-lock.json"; has_only_sources && is_regular(installed))
    sum += digest_of_file(installed);
  for (; !error && at != fs::recursive_directory_iterator(); at.increment(error)) {
    if (++entries > kEntriesMax || is_cancelled_) return 0;
    const fs::path& path = at->path();
    const bool is_directory = at->is_directory(unknown);
    // Most entries end here, before the costlier questions.
    if (!is_directory && (has_only_sources ? !is_source_file(path) : is_named_as_log(path))) continue;
    if (path.filename().string().starts_with('.') || path.filename() == "__pycache__" ||
        is_in_node_directories(options_, absolute_path(path)) ||
        (is_directory && has_only_sources && has_no_sources(path))) {
      at.disable_recursion_pending();
    } else if (!is_directory && is_regular(path)) {
      const std::string name = path.lexically_relative(top);
      sum += XXH64(name.data(), name.size(), digest_of_file(absolute_path(path)));
    }
  }
  return error ? 0 : sum;
}

}  // namespace litefs
