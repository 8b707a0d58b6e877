// What `litefs init` finds out about an application on this machine, and the unit that runs it.
//
// Thread rule: the main thread.
#pragma once

#include <string>
#include <vector>

#include "config/options.h"
#include "files/survey.h"

namespace litefs {

// Of the directories that a node with these options would replicate.
Result<DirectorySurvey> survey_application(Options options);
// The names of the SQLite files among the databases whose journal has outlasted its transaction. Their programs ask for
// journal_mode=TRUNCATE or PERSIST at each open, which fails on a file that the node keeps in WAL mode.
std::vector<std::string> files_that_keep_journals(const Options& options, const DirectorySurvey& survey);
// What has been found, and what is left out.
std::string survey_text(const Options& options, const DirectorySurvey& survey);

// Whether a name or an address stands for this machine.
bool is_this_machine(const std::string& host);

// The command with its program's absolute path, as a service has another PATH and working directory.
std::vector<std::string> with_absolute_program(std::vector<std::string> command);

// Names, or numbers if this machine has no names for them.
struct UnitUser {
  std::string name{};
  std::string group{};
  bool is_new = false;  // init has chosen it in place of root, so the machines may lack it
};
// From USER or USER:GROUP. The user need not exist on this machine.
Result<UnitUser> parse_unit_user(const std::string& text);
// The first owner of these files and directories who is not root, with that user's own group. If none of them exists,
// the user of this process. It is never root: `new_name` takes root's place. kInvalid: root shares one with a group.
Result<UnitUser> find_unit_user(const std::vector<std::string>& paths, const std::string& new_name);

struct ApplicationUnit {
  UnitUser user{};
  std::vector<std::string> directories{};
  std::string working_directory{};
  std::string stem{};  // of the names of its configuration, secret and data directory
  HostPort target{};
  std::string config_directory = "/etc";  // has the first two
};
// The package's unit keeps its service from all files but the node's own, which suits no application.
std::string application_unit(const ApplicationUnit& unit);

}  // namespace litefs
