#include "tools/daemon/cli_config.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "base/region.h"
#include "config/backup_keys.h"
#include "config/litestream/litestream_config.h"
#include "config/security_keys.h"
#include "config/yaml_tree.h"
#include "env/ephemeral_storage.h"
#include "env/file.h"
#include "env/process.h"
#include "preload/protocol.h"
#include "tls/secret.h"

namespace litefs {
namespace {

namespace fs = std::filesystem;

std::string home_directory() {
  if (const char* home = std::getenv("HOME")) return home;
  struct passwd entry;
  struct passwd* found = nullptr;
  char buffer[4096];
  if (getpwuid_r(getuid(), &entry, buffer, sizeof buffer, &found) != 0 || !found) return "";
  return found->pw_dir;
}

OptionsContext process_context(const ConfigSource& source) {
  OptionsContext context;
  context.needs_mount = source.needs_mount && !source.serves;
  context.hostname = machine_hostname();
  context.is_ephemeral = is_on_ephemeral_storage;
  context.working_directory = absolute_path(".");
  const std::map<std::string, std::string>& withdrawn = source.withdrawn_variables;
  context.secret = withdrawn.contains(kSecretVariable) ? withdrawn.at(kSecretVariable) : secret_in_environment();
  if (const char* insecure = std::getenv(kInsecureVariable)) context.insecure = insecure;
  if (const char* region = std::getenv(kRegionVariable)) context.region = region;
  if (source.expand_variables) {
    context.variable = [withdrawn](const std::string& name) -> std::optional<std::string> {
      if (withdrawn.contains(name)) return withdrawn.at(name);
      const char* value = std::getenv(name.c_str());
      if (!value && name == "PID") return std::to_string(getpid());  // as in Litestream
      if (!value) return std::nullopt;
      return value;
    };
  }
  return context;
}

// Below the node of a named application (`litefs init -name`), its file takes the place of `usual`, which may be empty.
std::string config_of_own_application(FileSystem& files, const std::string& usual) {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): the main thread alone changes the environment
  const char* const data_dir = std::getenv(kDataDirVariable);
  const auto is_own = [data_dir](const std::string& path) {
    const Result<ConfigReport> report = examine_config({.path = path, .ignores_security_errors = true});
    return report.ok() && absolute_path(report.value().options.data_dir) == data_dir;
  };
  if (!data_dir || (!usual.empty() && is_own(usual))) return usual;
  const Result<std::vector<std::string>> names = files.list("/etc");
  if (!names.ok()) return usual;
  for (const std::string& name : names.value()) {
    if (name.starts_with("litefs-") && name.ends_with(".yml") && is_own("/etc/" + name)) return "/etc/" + name;
  }
  return usual;
}

Result<std::string> choose_path(FileSystem& files, const std::string& named) {
  if (!named.empty()) return named;
  std::string looked;
  for (const std::string& path : config_search_paths()) {
    if (TRY(files.exists(path))) return config_of_own_application(files, path);
    looked += (looked.empty() ? "" : ", ") + path;
  }
  if (std::string own = config_of_own_application(files, ""); !own.empty()) return own;
  return Error(ErrorCode::kNotFound, "no configuration file; looked for " + looked + " (-config FILE names another)");
}

struct ConfigText {
  std::string path;
  std::string text;
};

Result<std::string> read_standard_input() {
  std::string text(kYamlBytesMax + 1, '\0');
  text.resize(std::fread(text.data(), 1, text.size(), stdin));
  if (std::ferror(stdin) != 0) return Error(ErrorCode::kInvalid, "cannot read the configuration from standard input");
  if (text.size() <= kYamlBytesMax) return text;
  return Error(ErrorCode::kInvalid,
               "the configuration on standard input is larger than " + std::to_string(kYamlBytesMax) + " bytes");
}

Result<ConfigText> read_config_text(const ConfigSource& source) {
  if (!source.text.empty()) return ConfigText{"the command line", source.text};
  if (source.path == "-") {
    // A process can read its standard input only once, and a command may ask for its configuration several times.
    static const Result<std::string> kPiped = read_standard_input();
    return kPiped.ok() ? Result(ConfigText{source.path, kPiped.value()}) : kPiped.error();
  }
  std::unique_ptr<FileSystem> files = posix_file_system();
  const std::string path = TRY(choose_path(*files, source.path));
  const Bytes bytes = TRY(files->read_all(path, kYamlBytesMax));
  return ConfigText{path, std::string(bytes.begin(), bytes.end())};
}

// Follows symbolic links of everything but the last name: a mount point itself is not touched, since behind it
// there may be a mount whose process does not answer.
std::string resolved(const std::string& path) {
  std::error_code error;
  fs::path parent = fs::weakly_canonical(fs::path(path).parent_path(), error);
  return error ? path : (parent / fs::path(path).filename()).string();
}

// As the keys' own check, but with symbolic links followed.
void check_backup_is_apart(ConfigReport& report) {
  const std::string directory = backup_directory_of(report.options.backup.url);
  if (directory.empty()) return;
  std::error_code error;
  const std::string backup = fs::weakly_canonical(directory, error).string();
  const std::string data = fs::weakly_canonical(report.options.data_dir, error).string();
  for (const std::string& other : {data, report.options.fuse_dir.empty() ? "" : resolved(report.options.fuse_dir)}) {
    if (other.empty() || !is_inside(backup, other)) continue;
    report.findings.push_back({.key = "backup.url", .message = "leads into " + other + "; name a directory apart"});
  }
}

void adapt_to_plain_files(Options& options) {
  options.program.serve.is_on = true;
  options.fuse_dir.clear();
  options.fuse_other_files = OtherFiles::kRefuse;
}

}  // namespace

std::vector<std::string> config_search_paths() {
  std::vector<std::string> paths = {"litefs.yml"};
  std::string home = home_directory();
  if (!home.empty()) paths.push_back(home + "/litefs.yml");
  paths.push_back("/etc/litefs.yml");
  const char* const named = std::getenv("LITESTREAM_CONFIG");
  paths.emplace_back(named && *named != '\0' ? named : "/etc/litestream.yml");
  return paths;
}

std::string absolute_path(const std::string& path) {
  std::error_code error;
  fs::path absolute = fs::absolute(path, error);
  std::string text = (error ? fs::path(path) : absolute.lexically_normal()).string();
  while (text.size() > 1 && text.back() == '/') text.pop_back();
  return text;
}

Result<ConfigReport> examine_config(const ConfigSource& source) {
  const ConfigText file = TRY(read_config_text(source));
  const OptionsContext context = process_context(source);
  ConfigReport report = is_litestream_config(file.text)
                            ? check_litestream_config(file.text, file.path, context, home_directory(), source.own_keys)
                            : check_options(file.text, file.path, context);
  if (!source.text.empty()) {
    for (ConfigFinding& finding : report.findings) finding.line = 0;
  }
  if (source.ignores_security_errors) {
    std::erase_if(report.findings, [](const ConfigFinding& finding) {
      return finding.key.starts_with("security.") || finding.key.starts_with("backup.");
    });
  }
  const ServeOptions& serve = report.options.program.serve;
  if (source.serves || !serve.dir.empty() || !serve.choice.takes_all()) adapt_to_plain_files(report.options);
  for (Options& node : report.of_stores) adapt_to_plain_files(node);
  if (report.status().ok() && !source.ignores_security_errors) check_backup_is_apart(report);
  if (!report.status().ok() || report.options.fuse_dir.empty()) return report;
  std::string data = resolved(report.options.data_dir), mount = resolved(report.options.fuse_dir);
  if (is_inside(data, mount) || is_inside(mount, data)) {
    report.findings.push_back(
        {.key = "", .message = "data.dir (" + data + ") and fuse.dir (" + mount + ") must be directories apart"});
  }
  return report;
}

Result<LoadedConfig> load_config(const ConfigSource& source) {
  ConfigReport report = TRY(examine_config(source));
  TRY(report.status());
  const auto chosen = std::ranges::find(report.of_stores, source.store_dir, &Options::data_dir);
  if (chosen != report.of_stores.end()) report.options = *chosen;
  return LoadedConfig{report.file_name, std::move(report.options), std::move(report.of_stores)};
}

Result<ConvertedConfig> convert_config(const ConfigSource& source) {
  const ConfigText file = TRY(read_config_text(source));
  if (is_litestream_config(file.text))
    return convert_litestream_config(file.text, file.path, process_context(source), home_directory());
  return convert_config(file.text, file.path, process_context(source));
}

}  // namespace litefs
