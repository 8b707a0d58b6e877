#include "node/status/files_status.h"

#include <algorithm>

#include "base/text_table.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

std::string with_commas(const std::vector<std::string>& paths) {
  std::string text;
  for (const std::string& path : paths) text += (text.empty() ? "" : ", ") + path;
  return text;
}

}  // namespace

std::string Uncovered::sentence() const {
  if (has_no_database && databases.empty())
    return "This set-up can lose every write of the application: the proxy confirms writes, and no database is "
           "replicated.";
  std::vector<std::string> paths = databases;
  paths.insert(paths.end(), directories.begin(), directories.end());
  return "This set-up can lose all of " + with_commas(paths) + ", which the application writes and which " +
         (paths.size() == 1 ? "is" : "are") + " not replicated." +
         (has_no_database ? " As no database is replicated, the proxy refuses all writes." : "");
}

std::string Uncovered::remedy() const {
  const std::string way = files_line.empty() ? "let the application keep these files in files.dir"
                                             : "copy these files to every node, and set " + files_line;
  std::string for_files =
      directories.empty() ? "" : way + ". If they may be lost, name them in application.local-files";
  if (databases.empty() && !has_no_database) return for_files;
  return "name the database in serve.databases, or set up with 'litefs init -app-dir'. If it may be lost, name it in "
         "application.local-databases" +
         (for_files.empty() ? "" : ". Also " + for_files);
}

std::string files_line_with(const std::vector<std::string>& present, const std::vector<std::string>& added) {
  std::vector<std::string> all = present;
  for (const std::string& path : added) {
    const auto clashes = [&](const std::string& other) {
      return other.starts_with(path + "/") || (&other != &all.front() && other.ends_with(path.substr(path.rfind('/'))));
    };
    if (path != "/" && std::ranges::none_of(all, clashes)) all.push_back(path);
  }
  if (all.size() == present.size()) return "";
  JsonWriter json(JsonWriter::Layout::kOneLine);
  fields::write(json, all);
  std::string line = "files.dir: " + json.take();
  line.pop_back();  // the newline
  return line;
}

std::string files_text(const FilesStatus& files) {
  std::string text = "\nfiles in " + printable(with_commas(files.directories)) + ": " + std::to_string(files.count) +
                     ", " + size_text(files.size_bytes) + ", " +
                     (files.lag_ms == 0 ? "up to date" : duration_text(files.lag_ms) + " behind") + "\n";
  if (!files.error.empty()) text += "  failing: " + printable(files.error) + "\n";
  if (!files.warning.empty()) text += "  warning: " + printable(files.warning) + "\n";
  if (files.open.empty()) return text;
  return text + "  copied late, as they stay open: " + printable(with_commas(files.open)) + "\n";
}

}  // namespace litefs
