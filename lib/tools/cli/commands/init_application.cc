#include "tools/cli/commands/init_application.h"

#include <grp.h>
#include <netdb.h>
#include <pwd.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <sstream>

#include "backup/bootstrap/local_data.h"
#include "base/text.h"
#include "base/text_table.h"
#include "base/unit_text.h"
#include "db/files/open_files.h"
#include "env/process.h"
#include "sqlite/journal.h"
#include "tools/daemon/cli_config.h"
#include "tools/daemon/files_service.h"
#include "tools/daemon/program_file.h"

namespace litefs {
namespace {

constexpr size_t kSurveyLinesMax = 10;
constexpr size_t kKeptJournalsMax = 256;  // as many as serve.exclude takes

std::string survey_lines(const std::string& heading, const std::vector<std::string>& items) {
  std::string text = items.empty() ? "" : "  " + heading + "\n";
  for (size_t at = 0; at < std::min(items.size(), kSurveyLinesMax); ++at) text += "    " + printable(items[at]) + "\n";
  if (items.size() > kSurveyLinesMax) text += "    and " + std::to_string(items.size() - kSurveyLinesMax) + " more\n";
  return text;
}

// systemd replaces what follows '%' everywhere, and what follows '$' in a command.
std::string unit_value(const std::string& text) {
  std::string escaped;
  for (const char c : text) escaped.append(c == '%' ? 2 : 1, c == '\n' ? ' ' : c);
  return escaped;
}

std::string unit_word(const std::string& text) {
  if (shell_word(text) == text) return text;
  std::string quoted = "\"";
  for (const char c : unit_value(text)) {
    if (c == '"' || c == '\\') quoted += '\\';
    quoted.append(c == '$' ? 2 : 1, c);
  }
  return quoted + "\"";
}

// `file_gid` stands in for the group of a user that this machine does not know, unless it is root's.
UnitUser unit_user_of(uid_t uid, gid_t file_gid) {
  const passwd* const user = getpwuid(uid);  // NOLINT(concurrency-mt-unsafe): one thread
  const gid_t gid = user ? user->pw_gid : file_gid != 0 ? file_gid : uid;
  const group* const group = getgrgid(gid);  // NOLINT(concurrency-mt-unsafe)
  return {user ? user->pw_name : std::to_string(uid), group ? group->gr_name : std::to_string(gid)};
}

Result<bool> has_finished_journal(FileSystem& files, const std::string& path) {
  if (!S_ISREG(TRY(files.info(path + "-journal")).mode)) return false;
  const std::unique_ptr<File> file = TRY(files.open(path, OpenMode::kReadOnly));
  if (TRY(read_database_header(*file)).is_wal()) return false;
  const std::unique_ptr<File> journal = TRY(files.open(path + "-journal", OpenMode::kReadOnly));
  uint8_t first[kJournalHeaderBytes] = {};
  TRY(journal->read_at(0, first));
  return !journal_is_begun(first);
}

}  // namespace

std::vector<std::string> files_that_keep_journals(const Options& options, const DirectorySurvey& survey) {
  const ServeOptions& serve = options.program.serve;
  std::vector<std::string> names;
  if (!serve.choice.finds_by_use) return names;
  for (const std::vector<std::string>* paths : {&survey.databases, &survey.sqlite_files}) {
    for (const std::string& path : *paths) {
      if (!path.starts_with(serve.dir + "/") || printable(path) != path || names.size() == kKeptJournalsMax) continue;
      const Result<bool> keeps = has_finished_journal(*posix_file_system(), path);
      if (keeps.ok() && keeps.value()) names.push_back(path.substr(serve.dir.size() + 1));
    }
  }
  return names;
}

Result<DirectorySurvey> survey_application(Options options) {
  ServeOptions& serve = options.program.serve;
  if (serve.choice.finds_by_use) serve.choice.found = guess_databases(serve.dir, serve.choice);
  return survey_directories(options.program.files,
                            database_place_of(without_doubtful_guesses(*posix_file_system(), options)));
}

std::string survey_text(const Options& options, const DirectorySurvey& survey) {
  std::string places;
  for (const FilesOptions::Directory& one : options.program.files.directories)
    places += (places.empty() ? "" : ", ") + one.path;
  std::string ending = survey_lines("left out:", survey.left_out);
  if (options.program.serve.choice.finds_by_use)
    ending +=
        "Databases are kept in WAL mode. If a static or pure Go program sets another journal_mode or exclusive\n"
        "locking, it gets 'database is locked': list its file in serve.exclude before the first start.\n";
  ending += "\n";
  if (survey.files == 0 && survey.databases.empty())
    return "Found nothing in " + printable(places) + " on this machine.\n" + ending;
  const ServeOptions& serve = options.program.serve;
  std::vector<std::string> later_databases, ordinary;
  for (const std::string& path : survey.sqlite_files) {
    const bool is_taken = serve.choice.finds_by_use && path.starts_with(serve.dir + "/") &&
                          serve.choice.takes(path.substr(serve.dir.size() + 1));
    (is_taken ? later_databases : ordinary).push_back(path);
  }
  return "Found in " + printable(places) + ":\n  " + std::to_string(survey.files) +
         (survey.files == 1 ? " file, " : " files, ") + size_text(survey.size_bytes) + "\n" +
         survey_lines("databases:", survey.databases) +
         survey_lines("SQLite files that become databases when SQLite writes them:", later_databases) +
         survey_lines("SQLite files that are copied as ordinary files:", ordinary) + ending;
}

bool is_this_machine(const std::string& host) {
  const std::string own = lower_case(machine_hostname());
  if (host == own || host == own.substr(0, own.find('.')) || host.starts_with(own + ".")) return true;
  // Only an address of this machine can be bound. No name is looked up, as that may take long.
  addrinfo wanted{};
  wanted.ai_flags = AI_NUMERICHOST;
  addrinfo* found = nullptr;
  if (getaddrinfo(host.c_str(), nullptr, &wanted, &found) != 0) return false;
  const Descriptor probe(socket(found->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const bool is_own = probe.valid() && bind(probe.get(), found->ai_addr, found->ai_addrlen) == 0;
  freeaddrinfo(found);
  return is_own;
}

std::vector<std::string> with_absolute_program(std::vector<std::string> command) {
  if (command.empty()) return command;
  if (std::string found = find_program(command.front(), named_working_directory()); access(found.c_str(), X_OK) == 0)
    command.front() = std::move(found);
  return command;
}

Result<UnitUser> parse_unit_user(const std::string& text) {
  const size_t colon = text.find(':');
  const UnitUser given{text.substr(0, colon), colon == std::string::npos ? text : text.substr(colon + 1)};
  for (const std::string& name : {given.name, given.group}) {
    if (name.empty() || name[0] == '-' ||
        !std::ranges::all_of(name, [](char c) { return is_alphanumeric_or(c, "._-"); }))
      return Error(ErrorCode::kInvalid, "'" + printable(text) + "' is not USER or USER:GROUP");
  }
  const passwd* const known = getpwnam(text.c_str());  // NOLINT(concurrency-mt-unsafe): one thread
  return known ? unit_user_of(known->pw_uid, known->pw_gid) : given;
}

Result<UnitUser> find_unit_user(const std::vector<std::string>& paths, const std::string& new_name) {
  uid_t uid = getuid();
  std::string shared;
  for (const std::string& path : paths) {
    struct stat file = {};
    if (stat(path.c_str(), &file) != 0) continue;
    if (file.st_uid != 0) return unit_user_of(file.st_uid, file.st_gid);
    if (file.st_gid != 0 && (file.st_mode & S_IWGRP) != 0) shared = path;
    uid = 0;
  }
  if (shared.empty()) return uid != 0 ? unit_user_of(uid, getgid()) : UnitUser{new_name, new_name, true};
  return Error(ErrorCode::kInvalid,
               "root owns " + printable(shared) + ", but a group may write it: name the application's user with -user");
}

std::string application_unit(const ApplicationUnit& unit) {
  const auto& [user, directories, working_directory, stem, target, config_directory] = unit;
  const std::string config = unit_word(config_directory + "/" + stem + ".yml");
  const std::string secret = unit_word(config_directory + "/" + stem + ".secret");
  std::error_code unknown;
  std::ostringstream text;
  text << "# Runs the node, which runs the application.\n"
       << "[Unit]\nDescription=An application on replicated SQLite\nWants=network-online.target\n"
       << "After=network-online.target\n"
       << (stem == "litefs" ? "Conflicts=litefs-serve.service litefs-mount.service\n" : "")
       << "StartLimitIntervalSec=0\n";
  for (const std::string& directory : directories) text << "RequiresMountsFor=" << unit_word(directory) << "\n";
  text << "\n[Service]\nType=notify\nUser=" << user.name << "\nGroup=" << user.group << "\n"
       << "# Copy the Environment lines of the application's former unit here.\nEnvironment=HOSTNAME=%H\n"
       << "WorkingDirectory=-" << unit_value(working_directory) << "\n"
       << "# The second directory remembers that the cluster has begun. Keep it off the data's volume.\n"
       << "StateDirectory=" << stem << " " << stem << ".state\n"
       << "ExecStartPre=+chown " << user.name << " " << config << " " << secret << "\n";
  if (working_directory != absolute_path(".")) text << "Environment=" << unit_word("PWD=" + working_directory) << "\n";
  const std::string run = std::string(kUnixScheme) + "/run/";
  if (const size_t slash = target.host.rfind('/'); target.host.starts_with(run) && slash > run.size())
    text << "RuntimeDirectory=" << unit_word(target.host.substr(run.size(), slash - run.size())) << "\n";
  for (const std::string& directory : directories) {
    text << "ExecStartPre=+mkdir -p " << unit_word(directory) << "\n"
         << "ExecStartPre=-+chown --from=root " << user.name << ":" << user.group << " " << unit_word(directory)
         << "\n";
  }
  text << "ExecStart=" << unit_word(std::filesystem::read_symlink("/proc/self/exe", unknown)) << " serve -config "
       << config << "\n"
       << "ExecReload=/bin/sh -c 'kill -HUP $$MAINPID'\nRestart=always\nRestartSec=2s\n"
       << "# A replica has started when it has caught up. The node stops the application itself.\n"
       << "TimeoutStartSec=infinity\nKillMode=mixed\nTimeoutStopSec=6min\nSuccessExitStatus=143\nDelegate=yes\n\n"
       << "[Install]\nWantedBy=multi-user.target\n";
  return text.str();
}

}  // namespace litefs
