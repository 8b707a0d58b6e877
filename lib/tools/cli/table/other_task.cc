#include "tools/cli/cli_completion.h"
#include "tools/cli/cli_help.h"
#include "tools/cli/commands/cli_backup.h"
#include "tools/cli/table/tasks.h"

namespace litefs {
namespace {

CliCommand help_entry() {
  return {.name = "help",
          .summary = "list the commands, or explain one",
          .forms = {"[COMMAND]"},
          .about = R"(Lists the commands, or explains one.)",
          .terms = {{"-all", "list every command with its purpose"},
                    {"-markdown", "print the reference of all commands"},
                    {"-man DIR", "write the man pages of all commands into DIR instead"}},
          .notes = R"('meson install' installs the man pages. After a cross build, make them on the target with
-man.)",
          .run = help_command};
}

CliCommand version_entry() {
  return {.name = "version",
          .summary = "print the version",
          .forms = {""},
          .about = R"(Prints the version.)",
          .terms = {{"-copy FILE", "also copy this program to FILE, as from an image without cp"}, kJsonFlag},
          .takes = CliCommand::Takes::kNothing,
          .run = version_command};
}

CliCommand completion_entry() {
  return {.name = "completion",
          .summary = "print a shell's script that completes these commands",
          .forms = {"SHELL"},
          .about = R"(Prints a script that completes commands, flags and the names of databases. 'meson install'
puts the three where shells look for them.)",
          .terms = {{"bash", "source <(litefs completion bash)"},
                    {"zsh", "source <(litefs completion zsh), after compinit"},
                    {"fish", "litefs completion fish | source"}},
          .run = completion_command};
}

CliCommand snapshots_entry() {
  return {.name = "snapshots",
          .summary = "list the backup, as Litestream does",
          .forms = {"DB_PATH", "URL"},
          .about = R"(Does what 'litefs backup list' does: for a database of the configuration, or for the store at
URL.)",
          .terms = {kConfigFlag, kNoExpandFlag, kJsonFlag},
          .run = snapshots_command};
}

CliCommand databases_entry() {
  return {.name = "databases",
          .summary = "list the configured databases, as Litestream does",
          .forms = {""},
          .about = R"(Prints each path of serve.databases or of a litestream.yml, with the kind of its store.)",
          .terms = {kConfigFlag, kNoExpandFlag},
          .takes = CliCommand::Takes::kNothing,
          .run = databases_command};
}

}  // namespace

CliTask other_task() {
  return {.title = "Other",
          .commands = {help_entry(), version_entry(), completion_entry(), snapshots_entry(), databases_entry()},
          .main_count = 1};
}

}  // namespace litefs
