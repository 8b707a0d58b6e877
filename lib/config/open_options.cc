#include "config/open_options.h"

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "base/region.h"
#include "config/hostname.h"
#include "config/layers.h"
#include "config/security_keys.h"
#include "env/ephemeral_storage.h"
#include "env/file.h"
#include "env/process.h"
#include "litefs/litefs.h"

namespace litefs {
namespace {

class FunctionLogSink final : public LogSink {
 public:
  FunctionLogSink(litefs_log_function log, void* context) : log_(log), context_(context) {}
  void write(LogLevel level, std::string_view line) override {
    log_(context_, LITEFS_LOG_DEBUG + static_cast<int>(level), std::string(line).c_str());
  }

 private:
  const litefs_log_function log_;
  void* const context_;
};

Error invalid_options(const std::string& why) { return Error(ErrorCode::kInvalid, why); }

constexpr size_t kSettingsMax = 1000;
constexpr size_t kVfsNameCharsMax = 64;
// The most that a configuration can say.
constexpr litefs_uint64 kRetentionBytesMax = 9'000'000'000'000'000;

// Keys, and sections of keys, that only the program `litefs` heeds.
struct CommandKey {
  std::string_view name;
  const char* why;
};
constexpr const char* kRunsNoCommand = "a linked node runs no command";
constexpr const char* kLogsByFunction = "a linked node gives its log to litefs_options.log";
constexpr const char* kHasNoPlainFiles = "a linked node's databases are written through its VFS, not as plain files";
constexpr const char* kCopiesNoFiles = "a linked node copies no files but databases";
constexpr CommandKey kCommandKeys[] = {
    {"application.freeze-timeout", kRunsNoCommand},
    {"application.local-databases", kRunsNoCommand},
    {"application.local-files", kRunsNoCommand},
    {"durability.unguarded-writers", kHasNoPlainFiles},
    {"exec", kRunsNoCommand},
    {"exit-on-error", "a linked node returns its errors"},
    {"files", kCopiesNoFiles},
    {"fuse", "a linked node has no mount"},
    {"kubernetes", "a linked node changes no Service"},
    {"log.format", kLogsByFunction},
    {"log.timestamp", kLogsByFunction},
    {"proxy", "a linked node runs no proxy"},
    {"serve", kHasNoPlainFiles},
    {"skip-sync", kRunsNoCommand},
    {"tracing", kLogsByFunction},
    {"user", "a linked node does not change its program's user"},
};

// Null: a linked node heeds the key.
const char* why_unheeded(const std::string& key) {
  for (const CommandKey& known : kCommandKeys) {
    if (key == known.name || key.starts_with(std::string(known.name) + ".")) return known.why;
  }
  return nullptr;
}

OptionsContext context_of_process() {
  OptionsContext context;
  context.variable = [](const std::string& name) -> std::optional<std::string> {
    const char* value = std::getenv(name.c_str());
    return value ? std::optional<std::string>(value) : std::nullopt;
  };
  context.hostname = machine_hostname();
  std::error_code removed;  // only a relative path needs the directory, and fails where it is used
  context.working_directory = std::filesystem::current_path(removed).string();
  context.needs_mount = false;
  context.is_ephemeral = is_on_ephemeral_storage;
  context.secret = secret_in_environment();
  if (const char* insecure = std::getenv(kInsecureVariable)) context.insecure = insecure;
  if (const char* region = std::getenv(kRegionVariable)) context.region = region;
  return context;
}

YamlNode literal_value(std::string text) {
  YamlNode value;
  value.kind = YamlNode::Kind::kScalar;
  value.opener = '"';
  value.text = std::move(text);
  return value;
}

Status add_members(const litefs_options& given, ConfigLayers& layers) {
  const auto add = [&](const char* member, const char* key, std::string text) {
    layers.settings.push_back({member, key, literal_value(std::move(text))});
  };
  if (given.data_dir) {
    std::error_code error;
    const std::string path = *given.data_dir ? std::filesystem::absolute(given.data_dir, error).string() : "";
    if (error) return invalid_options("data_dir is relative, and the working directory is unknown: " + error.message());
    add("data_dir", "data.dir", path);
  }
  if (given.listen) add("listen", "http.addr", given.listen);
  if (given.hostname && !*given.hostname) return invalid_options("hostname is empty");
  if (given.hostname) add("hostname", "lease.hostname", given.hostname);
  if (given.primary_url && !*given.primary_url) return invalid_options("primary_url is empty");
  if (given.primary_url) add("primary_url", "lease.advertise-url", given.primary_url);
  if (given.primary_url || given.candidate != 0)
    add("candidate", "lease.candidate", given.candidate != 0 ? "true" : "false");
  if (given.retention_ms != 0) add("retention_ms", "data.retention", std::to_string(given.retention_ms) + "ms");
  if (given.retention_bytes != 0)
    add("retention_bytes", "data.retention-size", std::to_string(std::min(given.retention_bytes, kRetentionBytesMax)));
  return {};
}

Status add_settings(const litefs_options& given, ConfigLayers& layers) {
  if (given.setting_count > kSettingsMax) return invalid_options("setting_count is over 1000");
  if (given.setting_count != 0 && !given.settings) return invalid_options("settings is NULL");
  for (size_t i = 0; i < given.setting_count; ++i) {
    const litefs_setting& setting = given.settings[i];
    const std::string name = "settings[" + std::to_string(i) + "]";
    if (!setting.key || !*setting.key) return invalid_options(name + " has no key");
    std::optional<YamlNode> value;
    if (setting.value) {
      const std::string text = setting.value;
      const bool is_yaml =
          (text.starts_with('[') && text.ends_with(']')) || (text.starts_with('{') && text.ends_with('}'));
      value = is_yaml ? TRY(parse_yaml(text, name)) : literal_value(text);
    }
    layers.settings.push_back({name, setting.key, std::move(value)});
  }
  return {};
}

Result<ConfigLayers> layers_of(const litefs_options& given) {
  ConfigLayers layers;
  if (given.config_path) {
    const Bytes text = TRY(posix_file_system()->read_all(given.config_path, kYamlBytesMax));
    layers.texts.push_back({given.config_path, std::string(text.begin(), text.end())});
  }
  if (given.config_text && *given.config_text) layers.texts.push_back({"config_text", given.config_text});
  TRY(add_members(given, layers));
  TRY(add_settings(given, layers));
  return layers;
}

// A file may be the command's too, so its keys for the command pass. What the program itself says must have an effect.
void judge_command_keys(const std::map<std::string, int>& key_lines, bool has_file, ConfigReport& report) {
  for (const auto& [key, line] : key_lines) {
    const char* const why = report.values.contains(key) ? why_unheeded(key) : nullptr;
    if (!why) continue;
    const bool is_in_file = has_file && line < ConfigLayers::lines_before(1);
    report.findings.push_back({is_in_file ? ConfigFinding::Severity::kNote : ConfigFinding::Severity::kError, line, key,
                               std::string("is for the program 'litefs': ") + why});
  }
}

// Without these the defaults of a file would make a primary in /var/lib/litefs of a program that has said nothing.
Status check_required(const litefs_options& given, const ConfigReport& report) {
  if (given.config_path) return {};
  if (!report.values.contains("data.dir"))
    return invalid_options("data_dir is missing; it names the directory for the data");
  const bool has_keys = given.config_text || given.setting_count != 0 || given.default_listen;
  if (has_keys || given.primary_url || given.candidate != 0) return {};
  return invalid_options("primary_url is missing; a replica finds the primary by it, as http://host:20202");
}

Status errors_of(const ConfigLayers& layers, const ConfigReport& report) {
  std::string lines;
  for (const ConfigFinding& finding : report.findings) {
    if (finding.severity == ConfigFinding::Severity::kError)
      lines += (lines.empty() ? "" : "\n") + layers.text_of(finding);
  }
  return lines.empty() ? Status() : invalid_options(lines);
}

// The release; then the texts and the settings, each after their number. A setting without a value has an empty one.
std::string encode_layers(const ConfigLayers& layers) {
  Bytes bytes;
  ByteWriter out(bytes);
  out.string(LITEFS_VERSION_STRING);
  out.varint(layers.texts.size());
  for (const ConfigLayers::Text& text : layers.texts) {
    out.string(text.name);
    out.string(text.text);
  }
  out.varint(layers.settings.size());
  for (const ConfigLayers::Setting& setting : layers.settings) {
    out.string(setting.key);
    out.string(setting.value ? yaml_text(*setting.value) : "");
  }
  return {bytes.begin(), bytes.end()};
}

Result<ConfigLayers> decode_layers(const std::string& bytes) {
  ByteReader in(as_bytes(bytes), "a configuration");
  const std::string release = TRY(in.string(bytes.size()));
  if (release != LITEFS_VERSION_STRING)
    return invalid_options("it is of release " LITEFS_VERSION_STRING ", and the library of " + release);
  ConfigLayers layers;
  for (uint64_t left = TRY(in.varint()); left > 0; --left) {
    ConfigLayers::Text& text = layers.texts.emplace_back();
    text.name = TRY(in.string(bytes.size()));
    text.text = TRY(in.string(bytes.size()));
  }
  for (uint64_t left = TRY(in.varint()); left > 0; --left) {
    ConfigLayers::Setting& setting = layers.settings.emplace_back();
    setting.name = setting.key = TRY(in.string(bytes.size()));
    const std::string value = TRY(in.string(bytes.size()));
    if (!value.empty()) setting.value = TRY(parse_yaml(value, setting.name));
  }
  return layers;
}

Result<std::string> vfs_name_of(const litefs_options& given) {
  const std::string name = given.vfs_name ? given.vfs_name : kStandardVfsName;
  // So it needs no escapes in a URI.
  const auto is_plain = [](unsigned char c) {
    return c < 128 && (std::isalnum(c) || c == '-' || c == '_' || c == '.');
  };
  if (!name.empty() && name.size() <= kVfsNameCharsMax && std::ranges::all_of(name, is_plain)) return name;
  return invalid_options("vfs_name has not 1 to 64 letters, digits, dots, dashes and underscores");
}

}  // namespace

Result<OpenOptions> read_open_options(const litefs_options& callers) {
  // Grows with the versions: what an older caller does not have is 0.
  constexpr size_t kSizeMin = offsetof(litefs_options, log_level) + sizeof(int);
  if (callers.size < kSizeMin)
    return invalid_options("options.size is " + std::to_string(callers.size) + "; LITEFS_OPTIONS_INIT");
  litefs_options given{};
  std::memcpy(&given, &callers, std::min<size_t>(callers.size, sizeof given));
  if (given.log_level < 0 || given.log_level > LITEFS_LOG_ERROR)
    return invalid_options("log_level is none of LITEFS_LOG_…");
  ConfigLayers layers = TRY(layers_of(given));
  std::map<std::string, int> key_lines;
  ConfigReport report = check_layers(layers, context_of_process(), key_lines);
  if (given.default_listen && !key_lines.contains("http.addr")) {
    layers.settings.push_back({"default_listen", "http.addr", literal_value(given.default_listen)});
    key_lines.clear();
    report = check_layers(layers, context_of_process(), key_lines);
  }
  judge_command_keys(key_lines, given.config_path != nullptr, report);
  TRY(errors_of(layers, report));
  TRY(check_required(given, report));
  Options& options = report.options;
  options.fuse_dir.clear();
  if (given.log_level != 0) options.log_level = static_cast<LogLevel>(given.log_level - LITEFS_LOG_DEBUG);
  std::shared_ptr<LogSink> sink =
      given.log ? std::make_shared<FunctionLogSink>(given.log, given.log_context) : null_log_sink();
  const Log log(std::move(sink), options.log_level);
  for (const ConfigFinding& finding : report.findings) {
    if (finding.severity == ConfigFinding::Severity::kWarning) {
      log.warning("the configuration may not be what was meant").kv("detail", layers.text_of(finding));
    } else {
      log.info("a note on the configuration").kv("detail", layers.text_of(finding));
    }
  }
  OpenOptions read{std::move(options), log};
  read.vfs_name = TRY(vfs_name_of(given));
  read.has_log = given.log != nullptr;
  const char* const witness = given.witness_program ? given.witness_program : secure_getenv("LITEFS_WITNESS");
  read.witness_program = witness ? witness : "";
  if (!read.witness_program.empty()) read.configuration = encode_layers(layers);
  return read;
}

Result<Options> read_sent_configuration(const std::string& configuration) {
  const ConfigLayers layers = TRY(decode_layers(configuration));
  std::map<std::string, int> key_lines;
  ConfigReport report = check_layers(layers, context_of_process(), key_lines);
  TRY(errors_of(layers, report));
  return std::move(report.options);
}

}  // namespace litefs
