#include "tools/cli/cli_help.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>

#include "base/json_writer.h"
#include "env/file.h"
#include "litefs/litefs.h"
#include "node/core/version.h"
#include "tools/cli/cli_reference.h"
#include "tools/cli/table/tasks.h"
#include "tools/daemon/cli_config.h"

namespace litefs {
namespace {

constexpr size_t kHelpColumns = 80;
// A longer term has its help on the next line.
constexpr size_t kTermColumnsMax = 20;

constexpr const char* kAboutProgram =
    "litefs replicates an application's SQLite databases to other machines, and backs them up to a bucket.";

// Breaks `text` into lines that begin at the column `indent`. `label` stands before the first.
std::string filled(std::string_view text, const std::string& label = "", size_t indent = 0) {
  const bool label_fits = label.empty() || label.size() + 2 <= indent;
  std::string out = label_fits ? "" : label + "\n";
  std::string line = label_fits ? label : "";
  line.resize(indent, ' ');
  std::istringstream words{std::string(text)};
  for (std::string word; words >> word;) {
    if (line.size() > indent && line.size() + 1 + word.size() > kHelpColumns) {
      out += line + "\n";
      line.assign(indent, ' ');
    }
    line += (line.size() > indent ? " " : "") + word;
  }
  return out + line + "\n";
}

std::string help_paragraphs(const std::string& text) {
  std::string out;
  for (const std::string& one : paragraphs_of(text)) out += "\n" + (one[0] == ' ' ? one + "\n" : filled(one));
  return out;
}

// Text of which roff takes nothing for a request, and that can be pasted from the page into a shell.
std::string roff(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c == '.' && (out.empty() || out.back() == '\n')) out += "\\&";
    out += c == '\\' ? "\\e" : c == '-' ? "\\-" : c == '\'' ? "\\(aq" : c == '~' ? "\\(ti" : std::string(1, c);
  }
  return out;
}

std::string man_section(const std::string& title, const std::string& text) {
  std::string out;
  for (const std::string& one : paragraphs_of(text)) {
    out += out.empty() ? ".SH " + title + "\n" : ".PP\n";
    out += one[0] == ' ' ? ".nf\n" + roff(one) + "\n.fi\n" : roff(filled(one));
  }
  return out;
}

std::string man_head(const std::string& page, const std::string& summary) {
  std::string title = page;
  for (char& c : title) c = static_cast<char>(toupper(c));
  return ".TH " + roff(title) + " 1 \"\" \"liblitefs " + litefs_version() +
         "\" \"User Commands\"\n.nh\n.ad l\n.SH NAME\n" + roff(page + " - " + summary) + "\n.SH SYNOPSIS\n";
}

std::string overview_man_page() {
  std::string out = man_head("litefs", "replicate SQLite databases") + "\\fBlitefs\\fR COMMAND [FLAGS] [ARG...]\n";
  out += man_section("DESCRIPTION", kAboutProgram) + ".SH COMMANDS\n";
  for (const CliTask& task : cli_tasks()) {
    out += ".SS " + task.title + "\n";
    for (const CliCommand& command : task.commands)
      out += ".TP\n.BR litefs\\-" + command.name + " (1)\n" + roff(command.summary) + "\n";
  }
  return out + man_section("WHICH NODE", kWhichNodeText) + man_section("OUTPUT", kOutputText);
}

std::string command_man_page(const CliCommand& command) {
  std::string out = man_head("litefs-" + command.name, command.summary) + ".nf\n";
  for (const std::string& form : command.forms) {
    out += "\\fBlitefs " + command.name + "\\fR" + roff(usage_tail(command, form)) + "\n";
  }
  out += ".fi\n" + man_section("DESCRIPTION", command.about) + ".SH OPTIONS\n";
  for (const CliTerm& term : command.terms) out += ".TP\n\\fB" + roff(term.shown) + "\\fR\n" + roff(filled(term.help));
  return out + man_section("NOTES", command.notes) + ".SH SEE ALSO\n.BR litefs (1)\n";
}

Status write_man_pages(const std::string& directory) {
  std::unique_ptr<FileSystem> files = posix_file_system();
  TRY(files->make_directories(directory));
  const auto write_page = [&](const std::string& page, const std::string& text) -> Status {
    const std::string path = directory + "/" + page + ".1";
    // A new file renews the directory's time, by which a build knows that the pages are made.
    TRY(files->remove_if_there(path));
    std::ofstream file(path);
    return file << text << std::flush ? Status() : errno_error(errno, "write " + path);
  };
  for (const CliCommand& command : cli_commands()) TRY(write_page("litefs-" + command.name, command_man_page(command)));
  return write_page("litefs", overview_man_page());
}

}  // namespace

std::vector<std::string> paragraphs_of(const std::string& text) {
  std::vector<std::string> paragraphs;
  for (size_t at = 0; at < text.size();) {
    const size_t end = std::min(text.find("\n\n", at), text.size());
    paragraphs.push_back(text.substr(at, end - at));
    at = end + 2;
  }
  return paragraphs;
}

std::string usage_tail(const CliCommand& command, const std::string& form) {
  const bool has_flags = std::any_of(command.terms.begin(), command.terms.end(), std::mem_fn(&CliTerm::is_flag));
  return (has_flags ? " [FLAGS]" : "") + (form.empty() ? "" : " " + form);
}

std::string overview_help(bool explains_all) {
  std::string out = filled(kAboutProgram) + "\nUsage: litefs COMMAND [FLAGS] [ARG...]\n";
  for (const CliTask& task : cli_tasks()) {
    out += "\n" + task.title + ":\n";
    std::string others;
    for (size_t i = 0; i < task.commands.size(); ++i) {
      const CliCommand& command = task.commands[i];
      if (explains_all || i < task.main_count) {
        out += filled(command.summary, "  litefs " + command.name, 21);
      } else {
        others += (others.empty() ? "" : ", ") + command.name;
      }
    }
    if (!others.empty()) out += "  also: " + others + "\n";
  }
  return out;
}

std::string command_help(const CliCommand& command) {
  std::string out;
  for (const std::string& form : command.forms) {
    out += (out.empty() ? "Usage: litefs " : "       litefs ") + command.name + usage_tail(command, form) + "\n";
  }
  out += help_paragraphs(command.about) + "\n";
  size_t width = 0;
  for (const CliTerm& term : command.terms) {
    if (term.shown.size() <= kTermColumnsMax) width = std::max(width, term.shown.size());
  }
  for (const CliTerm& term : command.terms) out += filled(term.help, "  " + std::string(term.shown), width + 5);
  return out + help_paragraphs(command.notes);
}

Result<int> help_command(CliCall& call) {
  if (call.has("man")) {
    TRY(write_man_pages(absolute_path(call.value("man"))));
  } else if (call.has("markdown")) {
    call.out() << commands_reference();
  } else if (call.words().empty()) {
    call.out() << overview_help(call.has("all"));
  } else {
    const Result<CliCommand> command = find_cli_command(call.words()[0]);
    if (!command.ok()) return call.wrong(command.error().message());
    call.out() << command_help(command.value());
  }
  return 0;
}

Result<int> version_command(CliCall& call) {
  if (call.has("copy")) {
    std::error_code error;
    std::filesystem::copy_file("/proc/self/exe", call.value("copy"), std::filesystem::copy_options::overwrite_existing,
                               error);
    if (error) return errno_error(error.value(), "copy the program to " + call.value("copy"));
  }
  if (call.has("json")) {
    JsonWriter json;
    json.begin_object().key("version").value(litefs_version()).key("git_commit").value(build_commit());
    call.out() << json.end_object().take();
  } else {
    call.out() << "litefs " << software_text(this_software()) << "\n";
  }
  return 0;
}

}  // namespace litefs
