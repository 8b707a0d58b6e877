// A program that links the library can do what the command can. Each command has its C function here, or the reason why
// it has none.
#include <fstream>
#include <map>
#include <set>
#include <sstream>
#include <string>

#include "test.h"
#include "tools/cli/cli_table.h"

namespace litefs {
namespace {

// A command with verbs has a line for each of them.
const std::map<std::string, std::string> kCFunctions = {
    {"serve", "litefs_open"},
    {"replicate", "litefs_open"},
    {"status", "litefs_get_status"},
    {"list", "litefs_list_databases"},
    {"events", "litefs_on_transaction"},
    {"changes", "litefs_follow"},
    {"position", "litefs_get_position"},
    {"wait", "litefs_wait_position"},
    {"sync", "litefs_sync"},
    {"verify", "litefs_verify"},
    {"restore", "litefs_restore"},
    {"undo", "litefs_undo"},
    {"history", "litefs_history"},
    {"diff", "litefs_diff"},
    {"kept list", "litefs_list_kept"},
    {"kept export", "litefs_export_kept"},
    {"kept restore", "litefs_restore_kept"},
    {"kept remove", "litefs_remove_kept"},
    {"lost export", "litefs_export_kept"},
    {"deleted", "litefs_list_kept"},
    {"backup list", "litefs_list_backup"},
    {"backup verify", "litefs_verify_backup"},
    {"backup sync", "litefs_backup_sync"},
    {"backup status", "litefs_get_status"},
    {"snapshots", "litefs_list_backup"},
    {"undelete", "litefs_undelete"},
    {"import", "litefs_import"},
    {"export", "litefs_export"},
    {"delete", "litefs_delete_confirmed"},
    {"handoff", "litefs_handoff"},
    {"promote", "litefs_promote"},
    {"cluster list", "litefs_list_members"},
    {"cluster init", "litefs_change_members"},
    {"cluster join", "litefs_change_members"},
    {"cluster add", "litefs_change_members"},
    {"cluster remove", "litefs_change_members"},
    {"cluster recover", "litefs_change_members"},
    {"version", "litefs_version"},
};

// A line without a verb holds for all verbs of its command.
const std::map<std::string, std::string> kWithoutCFunction = {
    {"init", "it writes a configuration file, which a linking program does not need"},
    {"config", "litefs_open() checks the configuration, and the program has written it"},
    {"databases", "it prints a part of Litestream's configuration file"},
    {"run", "it starts another program"},
    {"app", "it controls a program that the node starts, and a linking program is the application itself"},
    {"mount", "a linking program has the VFS in place of a mount"},
    {"page", "it prints a link for a browser"},
    {"doctor", "it checks a machine for an operator, also when no node can start"},
    {"log", "it prints the change log's own format, for debugging; litefs_history() lists transactions"},
    {"files", "only the program `litefs` copies an application's files"},
    {"resolve", "an operator decides it while the node is stopped"},
    {"erase", "an operator confirms it; a program that must erase sends POST /erase to its node"},
    {"migrate", "it runs once, and needs LiteFS's formats, which only the program has"},
    {"secret", "a secret is made before any node, and a program gives it as a setting"},
    {"token", "tokens are for clients of the port; a program's own calls need none"},
    {"help", "it is about the command line"},
    {"completion", "it is about the command line"},
};

std::set<std::string> commands_and_verbs() {
  std::set<std::string> names;
  for (const CliCommand& command : cli_commands()) {
    const size_t before = names.size();
    for (const CliTerm& term : command.terms) {
      if (term.is_verb() && !kWithoutCFunction.contains(command.name))
        names.insert(command.name + " " + term.first_word());
    }
    if (names.size() == before) names.insert(command.name);
  }
  return names;
}

TEST_CASE("every command has a C function, or a reason why it has none") {
  const std::set<std::string> names = commands_and_verbs();
  for (const std::string& name : names) {
    INFO("litefs ", name);
    CHECK(kCFunctions.contains(name) != kWithoutCFunction.contains(name));
  }
  CHECK(names.size() == kCFunctions.size() + kWithoutCFunction.size());
}

TEST_CASE("the C function of each command is in a public header") {
  std::ostringstream headers;
  for (const auto& entry : std::filesystem::directory_iterator(LITEFS_SOURCE_DIR "/lib/include/litefs")) {
    if (entry.path().extension() == ".h") headers << std::ifstream(entry.path()).rdbuf();
  }
  const std::string text = headers.str();
  for (const auto& line : kCFunctions) {
    const std::string call = line.second + "(";
    INFO("litefs ", line.first, ": ", line.second);
    CHECK((text.contains("LITEFS_API int " + call) || text.contains("LITEFS_API const char *" + call)));
  }
}

}  // namespace
}  // namespace litefs
