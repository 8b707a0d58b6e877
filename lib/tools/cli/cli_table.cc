#include "tools/cli/cli_table.h"

#include "config/value_reader.h"
#include "config/values.h"
#include "tools/cli/table/tasks.h"

namespace litefs {
namespace {

// The end of the error for a command of Litestream's. Empty for any other word.
std::string counterpart_of(const std::string& name) {
  if (name == "info") return "; 'litefs status' describes the node";
  if (name == "ltx" || name == "wal" || name == "generations")
    return "; 'litefs backup list' shows what can be restored, and 'litefs history' the transactions";
  if (name == "register" || name == "start")
    return "; to add a database, list it and restart. A listed directory's new databases are found by themselves";
  const std::string leave_out =
      "; to leave a database out, take it off the list or put it in serve.exclude, and restart";
  if (name == "unregister") return leave_out;
  if (name == "stop") return "; SIGTERM stops a node, and 'litefs app stop' its application" + leave_out;
  if (name == "reset")
    return "; 'litefs verify' checks the node's state, and 'litefs resolve' settles a conflict with the backup";
  return "";
}

}  // namespace

const CliTerm* CliCommand::flag(const std::string& flag_name) const {
  for (const CliTerm& term : terms) {
    if (term.is_flag() && term.name() == flag_name) return &term;
  }
  return nullptr;
}

std::string CliCommand::suggest_flag(const std::string& flag_name) const {
  std::vector<std::string> names = {"help"};
  for (const CliTerm& term : terms) {
    if (term.is_flag()) names.push_back(term.name());
  }
  const std::string meant = probably_meant(flag_name, names);
  if (meant.empty()) return "";
  return did_you_mean(flag(meant) ? flag(meant)->first_word() : "-" + meant);
}

std::string CliCommand::suggest_verb(const std::string& word) const {
  std::vector<std::string> verbs;
  for (const CliTerm& term : terms) {
    if (term.is_verb()) verbs.push_back(term.first_word());
  }
  const std::string meant = probably_meant(word, verbs);
  return meant == word ? "" : did_you_mean(meant);
}

std::vector<CliTask> cli_tasks() {
  std::vector<CliTask> tasks = {start_task(), watch_task(), recover_task(), move_task(), cluster_task(), other_task()};
  for (CliTask& task : tasks) {
    for (CliCommand& command : task.commands) {
      const CliTerm* url = command.flag("url");
      if (url)
        command.terms.insert(command.terms.begin() + (url - command.terms.data()) + 1, {kTokenFlag, kAuthorityFlag});
    }
  }
  return tasks;
}

std::vector<CliCommand> cli_commands() {
  std::vector<CliCommand> commands;
  for (const CliTask& task : cli_tasks()) commands.insert(commands.end(), task.commands.begin(), task.commands.end());
  return commands;
}

Result<CliCommand> find_cli_command(const std::string& name) {
  std::vector<std::string> names;
  for (const CliCommand& command : cli_commands()) {
    if (command.name == name) return command;
    names.push_back(command.name);
  }
  std::string hint = name.starts_with('-') ? "; flags come after the command" : counterpart_of(name);
  if (hint.empty()) hint = did_you_mean(probably_meant(name, names));
  return Error(ErrorCode::kInvalid, "unknown command '" + name + "'" + hint);
}

}  // namespace litefs
