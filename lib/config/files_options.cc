#include "config/files_options.h"

#include <utility>

#include "base/file_choice.h"
#include "config/backup_keys.h"
#include "config/options.h"
#include "config/value_reader.h"

namespace litefs {
namespace {

constexpr size_t kFileDirectoriesMax = 32;

std::string last_name_of(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// A relative pattern applies in every directory.
Status add_exclusion(const ValueReader& reader, const std::string& pattern, FilesOptions& files) {
  bool is_used = false;
  for (FilesOptions::Directory& directory : files.directories) {
    const std::string start = literal_pattern(directory.path) + "/";
    const std::string whole = reader.absolute(pattern.starts_with('/') ? pattern : start + pattern);
    if (!whole.starts_with(start)) continue;
    directory.excluded.push_back(whole.substr(start.size()));
    is_used = true;
  }
  return is_used ? Status() : reader.wrong("files.exclude", "'" + pattern + "' does not lie in files.dir");
}

// Replicating a file that the node writes, such as its trace, would change the file again, without end.
Status exclude_node_files(const ValueReader& reader, const Options& options, FilesOptions::Directory& directory) {
  const std::string& path = directory.path;
  const std::string& trace = options.program.trace_path;
  const std::pair<std::string, std::string> own[] = {{"data.dir", options.data_dir},
                                                     {"fuse.dir", options.fuse_dir},
                                                     {"backup.url", backup_directory_of(options.backup.url)},
                                                     {"tracing.path", trace}};
  for (const auto& [key, place] : own) {
    if (place.empty()) continue;
    if (is_inside(path, place))
      return reader.wrong("files.dir", (path + " lies in ").append(key).append("; name a directory apart"));
    if (!is_inside(place, path)) continue;
    directory.own.push_back(literal_pattern(place.substr(path.size() + 1)) + (place == trace ? "*" : ""));
  }
  return {};
}

// If the directory overlaps serve.dir, its exclusions apply to the databases too.
void share_with_databases(const FilesOptions::Directory& directory, ServeOptions& serve) {
  if (serve.dir.empty() || !serve.choice.patterns.empty()) return;
  const std::string start = (serve.dir == "/" ? "" : literal_pattern(serve.dir)) + "/";
  if (!is_inside(serve.dir, directory.path) && !(literal_pattern(directory.path) + "/").starts_with(start)) return;
  serve.choice.finds_by_use = true;
  std::vector<std::string> patterns = directory.excluded;
  patterns.insert(patterns.end(), directory.own.begin(), directory.own.end());
  for (const std::string& pattern : patterns) {
    const std::string whole = literal_pattern(directory.path) + "/" + pattern;
    if (whole.starts_with(start)) serve.choice.excluded.push_back(whole.substr(start.size()));
  }
}

}  // namespace

Status parser::file_directories(const KeyValue& value, std::vector<FilesOptions::Directory>& directories) {
  const std::vector<std::string> paths = TRY(value.texts());
  if (paths.size() > kFileDirectoriesMax)
    return value.wrong_key("has over " + std::to_string(kFileDirectoriesMax) +
                           " directories; name one that contains them");
  std::vector<FilesOptions::Directory> all;
  for (const std::string& given : paths) {
    if (given.empty()) return value.wrong_key("has an empty item, or one whose variable is empty");
    const std::string path = value.reader.absolute(given);
    if (path == "/") return value.wrong_key("'" + given + "' is the root directory");
    for (const FilesOptions::Directory& other : all) {
      if (is_inside(path, other.path) || is_inside(other.path, path))
        return value.wrong_key("of " + path + " and " + other.path +
                               ", one lies in the other; name only the outer one");
      if (&other != &all.front() && last_name_of(path) == last_name_of(other.path))
        return value.wrong_key(path + " and " + other.path + " end in the same name; make one of them the first");
    }
    all.push_back({path});
  }
  directories = std::move(all);
  return {};
}

Status parser::path_patterns(const KeyValue& value, std::vector<std::string>& patterns) {
  std::vector<std::string> given = TRY(value.texts());
  TRY(value.located_at_key(check_patterns(given, PatternKind::kPath)));
  patterns = std::move(given);
  return {};
}

Status parser::local_paths(const KeyValue& value, std::vector<std::string>& patterns) {
  std::vector<std::string> given;
  TRY(path_patterns(value, given));
  for (const std::string& pattern : given) patterns.push_back(value.reader.absolute(pattern));
  return {};
}

Status finish_files_keys(const ValueReader& reader, Options& options) {
  FilesOptions& files = options.program.files;
  if (reader.is_wrong("files.dir")) return {};
  if (!files.is_on()) {
    const bool has_others = !files.given_exclusions.empty() || files.bytes_max != 0;
    return has_others ? as_missing(reader.at(reader.line_of("files"), "files.dir", "is missing")) : Status();
  }
  if (!options.filter.takes(kArchiveName)) {
    return reader.wrong("files.dir",
                        std::string("needs the database ") + kArchiveName + ", which replication's filter leaves out");
  }
  for (const std::string& pattern : files.given_exclusions) TRY(add_exclusion(reader, pattern, files));
  for (FilesOptions::Directory& directory : files.directories) {
    TRY(exclude_node_files(reader, options, directory));
    share_with_databases(directory, options.program.serve);
  }
  options.program.serve.choice.takes_archive = true;
  return {};
}

}  // namespace litefs
