#include "tools/cli/commands/cli_lost.h"

#include <ctime>
#include <string>
#include <vector>

#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/unit_text.h"
#include "db/apply/lost_pages.h"
#include "db/kept/kept_copies.h"
#include "db/kept/lost_state.h"
#include "operations/kept/kept_export.h"

namespace litefs {
namespace {

std::string utc(int64_t wall_ms) {
  const time_t seconds = static_cast<time_t>(wall_ms / 1000);
  struct tm parts {};
  char text[32] = "?";
  if (gmtime_r(&seconds, &parts)) strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts);
  return text;
}

std::string transactions_text(const LostState& state) {
  if (!state.transactions) return "how many transactions is not known";
  // The node's own log cannot tell which of them had reached the others.
  return "up to " + std::to_string(*state.transactions) + (*state.transactions == 1 ? " transaction" : " transactions");
}

std::string pages_text(const LostPages& pages) {
  std::string text = std::to_string(pages.kept) + " kept here, " + std::to_string(pages.shared) +
                     " shared with the live database";
  if (pages.missing != 0) text += ", " + std::to_string(pages.missing) + " missing: an export needs -base or -force";
  return text;
}

// The directories in which the node has put files aside that it could not take for their database.
Result<std::string> salvaged_as_text(FileSystem& files, const std::string& data_dir) {
  std::string out;
  for (const KeptCopy& copy : TRY(list_kept_copies(files, data_dir))) {
    if (copy.kind == KeptCopy::Kind::kSalvaged && copy.path.starts_with(directory_of(copy.path) + "/files-"))
      out.append("  ").append(copy.path).append("\n");
  }
  return out.empty() ? out : escape_for_terminal("files of missing or unreadable databases were put aside in:\n" + out);
}

std::string lost_files_text(const std::vector<LostBatch>& batches) {
  std::string out = batches.empty() ? "" : "files that only this node had were put aside in:\n";
  for (const LostBatch& batch : batches) {
    out += "  " + printable(batch.directory) + "  " + std::to_string(batch.count) +
           (batch.count == 1 ? " file, " : " files, ") + size_text(batch.size_bytes) + "\n";
    for (const std::string& name : batch.names) out += "    " + printable(name) + "\n";
    if (batch.names.size() < batch.count) out += "    ...\n";
  }
  return out;
}

// A paragraph for each state. `pages` has an element for each.
std::string lost_as_text(const LostStates& lost, const std::vector<LostPages>& pages) {
  if (lost.entries.empty()) return "nothing is lost: no state was overwritten that only this node had\n";
  std::string out;
  for (size_t i = 0; i < lost.entries.size(); ++i) {
    const LostState& s = lost.entries[i].state;
    if (!out.empty()) out += "\n";
    out += s.database + "  " + s.id() + "\n";
    out += "  kept          " + utc(s.kept_wall_ms) + ", because " + s.why + "\n";
    out += "  position      " + position_text(s.position) + ", epoch " + std::to_string(s.position.epoch.value) + "\n";
    out += "  diverged at   " +
           (s.diverged_at
                ? position_text(*s.diverged_at) + ", epoch " + std::to_string(s.diverged_at->epoch.value) + ", or later"
                : std::string("not known")) +
           "; " + transactions_text(s) + "\n";
    out += "  size          " + size_text(s.size_bytes()) + "\n";
    if (s.shares_pages) out += "  pages         " + pages_text(pages[i]) + "\n";
  }
  return escape_for_terminal(out);
}

// Null for what is not known. diverged_at is the earliest that it can be, and transactions the most.
std::string lost_as_json(const LostStates& lost, const std::vector<LostPages>& pages,
                         const std::vector<LostBatch>& files) {
  JsonWriter json;
  json.begin_object();
  if (!files.empty()) json.key("files").begin_array();
  for (const LostBatch& batch : files) {
    json.begin_object().key("directory").value(batch.directory).key("count").value(batch.count);
    json.key("bytes").value(batch.size_bytes).end_object();
  }
  if (!files.empty()) json.end_array();
  json.key("lost").begin_array();
  for (size_t i = 0; i < lost.entries.size(); ++i) {
    const LostState& s = lost.entries[i].state;
    json.begin_object();
    json.key("database").value(s.database);
    json.key("database_id").value(hex16(s.database_id.value));
    json.key("id").value(s.id());
    json.key("kept_at_ms").value(s.kept_wall_ms);
    json.key("why").value(s.why);
    json.key("position").value(position_text(s.position));
    json.key("epoch").value(s.position.epoch.value);
    json.key("diverged_at");
    s.diverged_at ? json.value(position_text(*s.diverged_at)) : json.null();
    json.key("diverged_epoch");
    s.diverged_at ? json.value(s.diverged_at->epoch.value) : json.null();
    json.key("transactions");
    s.transactions ? json.value(*s.transactions) : json.null();
    json.key("page_size").value(s.page_size);
    json.key("pages").value(s.size_pages);
    json.key("bytes").value(s.size_bytes());
    json.key("image");
    s.shares_pages ? json.null() : json.value(lost.entries[i].image_path);
    json.key("kept_pages").value(pages[i].kept);
    json.key("shared_pages").value(pages[i].shared);
    json.key("missing_pages").value(pages[i].missing);
    json.end_object();
  }
  return json.end_array().end_object().take();
}

Result<int> export_lost(CliCall& call, FileSystem& files, const std::string& data_dir) {
  const std::vector<std::string>& words = call.words();
  LostExportOptions options{.allows_missing = call.has("force")};
  if (call.has("base")) options.bases = {call.value("base")};
  const Pgno missing = TRY(export_lost_state(files, data_dir, words[1], words[2], words[3], options));
  call.show_done(call.out(), exported_copy_text(words[1], words[3], missing));
  return 0;
}

}  // namespace

Result<int> lost_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  if (!words.empty() && words[0] != "export") return call.wrong("unexpected '" + words[0] + "'");
  if (!words.empty() && words.size() != 4) return call.wrong("lost export needs NAME, ID and FILE");
  if (words.empty() && (call.has("base") || call.has("force"))) return call.wrong("-base and -force are for export");
  const std::string data_dir = TRY(call.data_dir());
  std::unique_ptr<FileSystem> files = posix_file_system();
  if (!words.empty()) return export_lost(call, *files, data_dir);
  LostStates states = TRY(list_lost_states(*files, data_dir));
  std::vector<LostPages> pages;
  for (const LostStates::Entry& entry : states.entries) {
    const Result<LostPages> counted = count_lost_pages(*files, data_dir, entry.state);
    pages.push_back(counted.ok() ? counted.value() : LostPages{.missing = entry.state.size_pages});
    if (!counted.ok()) states.unreadable.push_back(counted.error());
  }
  const std::vector<LostBatch> batches = TRY(list_lost_files(*files, data_dir));
  std::string text = TRY(salvaged_as_text(*files, data_dir)) + lost_files_text(batches);
  if (text.empty() || !states.entries.empty()) text = lost_as_text(states, pages) + text;
  call.out() << (call.has("json") ? lost_as_json(states, pages, batches) : text) << std::flush;
  for (const Error& error : states.unreadable) call.err() << "litefs: " << error.message() << std::endl;
  return states.unreadable.empty() ? 0 : kExitFailure;
}

Result<int> deleted_command(CliCall& call) {
  if (!call.words().empty()) return call.wrong("unexpected '" + call.words()[0] + "'");
  NodeClient node = TRY(call.node());
  Table table({"DATABASE", "WAS", "AT", "SIZE", "ID"});
  JsonWriter json;
  json.begin_object().key("deleted").begin_array();
  std::string errors;
  bool has_any = false;
  for (const KeptCopy& copy : TRY(list_kept_copies(*posix_file_system(), node))) {
    if (copy.expires && copy.is_unreadable) errors += "litefs: " + copy.why + "\n";
    if (!copy.expires || copy.is_unreadable) continue;
    has_any = true;
    table.row({printable(copy.name), copy.kind_name(), utc(copy.kept_wall_ms), size_text(copy.size_bytes),
               copy.state_id});
    json.begin_object().key("database").value(copy.name).key("id").value(copy.state_id);
    json.key("kept_at_ms").value(copy.kept_wall_ms).key("why").value(copy.kind_name());
    json.key("bytes").value(copy.size_bytes).key("image").value(copy.path).end_object();
  }
  const std::string text = has_any ? table.text() : "this node keeps no state of a deleted database\n";
  call.out() << (call.has("json") ? json.end_array().end_object().take() : text) << std::flush;
  call.err() << errors;
  return errors.empty() ? 0 : kExitFailure;
}

}  // namespace litefs
