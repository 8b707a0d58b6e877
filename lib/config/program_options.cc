#include "config/program_options.h"

#include <algorithm>
#include <utility>

#include "base/text.h"
#include "config/options.h"
#include "config/value_reader.h"
#include "config/values.h"

namespace litefs {
namespace {

constexpr size_t kServiceNameCharsMax = 63;

// The parent of "/a" is the empty text.
std::string parent_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

// The directory before an absolute pattern's first wildcard: "/app" for both "/app/main.db" and "/app/*/main.db".
std::string fixed_directory_of(const std::string& pattern) {
  return has_wildcard(pattern) ? fixed_path_of(pattern) : parent_of(fixed_path_of(pattern));
}

// The data directory lies beside the databases, so that it lasts as long as they do.
std::string data_dir_beside(const std::string& pattern) {
  const std::string directory = fixed_directory_of(pattern);
  if (has_wildcard(pattern)) return directory + "/.litefs";
  return directory + "/." + fixed_path_of(pattern).substr(directory.size() + 1) + "-litefs";
}

Status make_relative(const ValueReader& reader, const std::string& key, const std::string& directory,
                     std::vector<std::string>& patterns) {
  const std::string start = directory == "/" ? "/" : literal_pattern(directory) + "/";
  for (std::string& pattern : patterns) {
    const std::string whole = reader.absolute(pattern.starts_with('/') ? pattern : start + pattern);
    if (!whole.starts_with(start) || whole == start)
      return reader.wrong(key, ("'" + pattern + "' does not lie in ").append(directory));
    pattern = whole.substr(start.size());
  }
  return {};
}

}  // namespace

Result<uint64_t> parser::TraceLimit::read(const KeyValue& value) const {
  const std::string text = TRY(value.text());
  uint32_t number = 0;
  if (read_number(text, 10, number) && number != 0 && number <= max) return number * scale;
  return value.wrong("'" + text + "' is not a number of " + unit + " from 1 to " + std::to_string(max));
}

std::string parser::TraceLimit::print(uint64_t field) const { return std::to_string(field / scale); }

Status parser::served_files(const KeyValue& value, std::vector<std::string>& patterns) {
  std::vector<std::string> given = TRY(value.texts());
  if (given.empty()) return value.wrong("is empty; it names at least one file");
  TRY(value.located(check_patterns(given, PatternKind::kFile)));
  patterns = std::move(given);
  return {};
}

Status parser::serve_exclusions(const KeyValue& value, std::vector<std::string>& patterns) {
  std::vector<std::string> given = TRY(value.texts());
  TRY(value.located(check_patterns(given, PatternKind::kPath)));
  patterns = std::move(given);
  return {};
}

Status parser::serve_directory(const KeyValue& value, std::string& directory) {
  TRY(optional_path(value, directory));
  return directory.empty() ? value.wrong("is empty; it names a directory") : Status();
}

Status parser::preload(const KeyValue& value, ServeOptions& serve) {
  const std::string word = TRY(value.text());
  const Result<bool> is_on = word == "auto" ? Result<bool>(false) : parse_bool(word);
  if (!is_on.ok()) return value.wrong(is_on.error().message() + ", or auto");
  serve.preloads = is_on.value();
  serve.offers_preload = is_on.value() || word == "auto";
  return {};
}

// Whether the machine has the user is found out at the start.
Status parser::user_and_group(const KeyValue& value, UserOptions& field) {
  const std::string text = TRY(value.text());
  const size_t colon = text.find(':');
  const UserOptions user{.name = text.substr(0, colon), .group = colon == text.npos ? "" : text.substr(colon + 1)};
  const auto is_word = [](const std::string& word) {
    return !word.empty() && word[0] != '-' &&
           std::none_of(word.begin(), word.end(), [](unsigned char c) { return c <= ' ' || c == ':' || c == '/'; });
  };
  if (!is_word(user.name) || (colon != text.npos && !is_word(user.group))) {
    return value.wrong("'" + text + "' is not USER or USER:GROUP, each a name or a number");
  }
  const auto is_root = [](const std::string& word) { return word.empty() || word == "root" || word == "0"; };
  if (is_root(user.name) && is_root(user.group)) {
    value.note("has no effect: root keeps its privileges");
  } else {
    field = user;
  }
  return {};
}

Result<std::string> parser::service_name(const std::string& name) {
  const bool is_valid = name.size() <= kServiceNameCharsMax && !name.starts_with('-') && !name.ends_with('-') &&
                        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == name.npos;
  if (is_valid) return name;
  return Error(ErrorCode::kInvalid,
               "'" + name + "' is not the name of a Service: up to 63 small letters, digits and inner dashes");
}

void finish_serve_keys(ValueReader& reader, Options& options) {
  ServeOptions& serve = options.program.serve;
  std::vector<std::string>& patterns = serve.choice.patterns;
  if (serve.dir.empty() && patterns.empty()) {
    const auto is_absolute = [](const std::string& pattern) { return pattern.starts_with('/'); };
    if (reader.is_wrong("serve.databases") || std::ranges::none_of(serve.choice.excluded, is_absolute)) return;
    return reader.refuse("serve.exclude", "is relative to DATA/db");
  }
  if (serve.dir.empty()) {
    const std::string here = literal_pattern(reader.absolute(".")) + "/";
    for (std::string& pattern : patterns) {
      if (!pattern.starts_with('/')) pattern.insert(0, here);
      pattern = reader.absolute(pattern);
    }
    serve.dir = fixed_directory_of(patterns[0]);
    for (const std::string& pattern : patterns) {
      while (!is_inside(fixed_directory_of(pattern), serve.dir)) serve.dir = parent_of(serve.dir);
    }
    if (serve.dir.empty()) serve.dir = "/";
  }
  reader.report(make_relative(reader, "serve.databases", serve.dir, patterns));
  reader.report(make_relative(reader, "serve.exclude", serve.dir, serve.choice.excluded));
  const std::string root = serve.dir == "/" ? "" : serve.dir;
  std::string& data_dir = options.data_dir;
  if (data_dir.empty())
    data_dir = data_dir_beside(literal_pattern(root) + "/" + (patterns.empty() ? "*" : patterns[0]));
  if (serve.dir == data_dir + "/db") return serve.dir.clear();
  if (is_inside(serve.dir, data_dir)) {
    return reader.refuse("data.dir", "holds the node's own files, and the databases are in " + serve.dir +
                                         "; name a directory beside or below them, or leave the key out");
  }
  if (is_inside(data_dir, root)) serve.choice.excluded.push_back(literal_pattern(data_dir.substr(root.size() + 1)));
}

void finish_program_keys(ValueReader& reader, Options& options) {
  if (options.program.skip_sync)
    reader.note("skip-sync", "exec does not wait, but on a replica opens wait until a database is whole");
  std::string& trace = options.program.trace_path;
  if (!options.program.is_trace_enabled) trace.clear();
  if (is_inside(trace, options.data_dir + "/db") || (!options.fuse_dir.empty() && is_inside(trace, options.fuse_dir)))
    reader.refuse("tracing.path", trace + " lies among the databases; name a file elsewhere");
}

}  // namespace litefs
