#include "config/backup_options.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "config/backup_keys.h"
#include "config/former_keys.h"
#include "config/key_table.h"
#include "config/options.h"
#include "config/preview.h"
#include "config/value_reader.h"
#include "tls/secret.h"

namespace litefs {
namespace {

void check_backup_place(ValueReader& reader, const Options& options) {
  const BackupOptions& backup = options.backup;
  if (reader.is_wrong("backup.url") || reader.is_wrong("backup.path")) return;
  if (reader.has("backup.url") && reader.has("backup.path"))
    return reader.refuse_once("backup.path", "excludes backup.url");
  const std::string key = reader.has("backup.path") ? "backup.path" : "backup.url";
  if (!backup.is_on()) {
    return reader.refuse_once(key, reader.has(key)
                                       ? "is empty, or its variable is; without a backup, leave the section out"
                                       : std::string("is missing; it names the store, as ") + kBackupUrlShapes);
  }
  const std::string directory = backup_directory_of(backup.url);
  if (directory.empty()) return;
  for (const auto& [name, other] : {std::pair{"data.dir", options.data_dir}, {"fuse.dir", options.fuse_dir}}) {
    if (other.empty() || !is_inside(directory, other)) continue;
    const std::string place = std::string(name) + ", " + other;
    reader.refuse_once(key, (directory + " lies in ").append(place) + "; name a directory apart, best on another disk");
  }
}

// Whether a name has the words "pr" and a number, as "shop-pr-42" does.
bool names_pull_request(const std::string& name) {
  const std::string words = "-" + name + "-";
  constexpr std::string_view kWord = "-pr-";
  for (size_t at = words.find(kWord); at != std::string::npos; at = words.find(kWord, at + 1)) {
    const size_t end = words.find_first_not_of("0123456789", at + kWord.size());
    if (end != std::string::npos && end > at + kWord.size() && words[end] == '-') return true;
  }
  return false;
}

// A platform may give a preview the file and the variables of production, and so its backup's URL and its name.
void derive_backup_environment(const VariableLookup& variable, BackupOptions& backup) {
  const auto value = [&](const char* name) { return backup_variable(variable, name).value_or(""); };
  const std::string railway = value("RAILWAY_ENVIRONMENT_NAME"), fly = value("FLY_APP_NAME");
  const std::string coolify = value("COOLIFY_CONTAINER_NAME");
  const bool is_render = value("RENDER") == "true";
  const bool is_preview = (is_render && value("IS_PULL_REQUEST") == "true") || !value("HEROKU_PR_NUMBER").empty() ||
                          names_pull_request(railway) || names_pull_request(fly) || names_pull_request(coolify);
  const bool is_on_platform = is_render || !value("DYNO").empty() || !fly.empty() || !coolify.empty();
  const auto completed = [&](const std::string& name) -> std::string {
    if (is_preview && !name.starts_with(kPreviewEnvironment)) return kPreviewEnvironment;
    if (!name.empty()) return name;
    return railway.empty() && is_on_platform ? "production" : railway;
  };
  const std::string given = value("LITEFS_ENVIRONMENT");
  const bool has_own_name = !backup.environment.empty() && !given.starts_with(kPreviewEnvironment);
  backup.environment = completed(has_own_name ? backup.environment : given);
  // A platform calls staging "production" too, so its name counts only together with the application's own.
  const std::string application = fly + value("RENDER_SERVICE_ID") + value("HEROKU_APP_NAME") +
                                  value("RAILWAY_SERVICE_ID") + value("COOLIFY_RESOURCE_UUID");
  if (given.empty() && application.empty()) return;
  std::string& deployed = backup.deploy_environment = completed(given);
  if (deployed != backup.environment) deployed += "/" + backup.environment;
  if (given.empty()) deployed += " of " + application;
}

void finish_backup_seed(ValueReader& reader, BackupOptions& backup) {
  if (backup.seed_url == backup.url)
    reader.refuse_once("backup.seed-from",
                       "is the same as backup.url, so this node would write there; give backup.url a new prefix");
  if (reader.has("backup.restore-if-empty") && !backup.restores_if_empty)
    reader.refuse_once("backup.restore-if-empty", "is always true with backup.seed-from");
  backup.restores_if_empty = true;
}

// Notes the keys that are for another kind of object storage, such as backup.region with a file:// URL.
void note_unused_backup_keys(ValueReader& reader, const BackupOptions& backup) {
  const StoreKind kind = store_kind_of(backup.url);
  const std::string store =
      kind == StoreKind::kDirectory ? "a directory" : backup.url.substr(0, backup.url.find("//") + 2);
  const auto note = [&](std::initializer_list<const char*> keys) {
    for (const char* key : keys) {
      if (reader.has_value(key)) reader.note(key, "has no effect on " + store);
    }
  };
  if (kind == StoreKind::kDirectory) note({"backup.endpoint"});
  if (kind != StoreKind::kS3) {
    note({"backup.region", "backup.access-key-id", "backup.secret-access-key", "backup.profile", "backup.path-style",
          "backup.ca-file", "backup.instance-role", "backup.sse", "backup.sse-kms-key-id"});
  }
  if (kind != StoreKind::kAzure) note({"backup.account-name", "backup.account-key", "backup.sas-token"});
}

void check_s3_credentials(ValueReader& reader, const BackupOptions& backup) {
  if (reader.is_wrong("backup.access-key-id") || reader.is_wrong("backup.secret-access-key")) return;
  const S3Options& s3 = backup.s3;
  if (!s3.sse_kms_key_id.empty() && !s3.sse.starts_with("aws:kms"))
    reader.refuse_once("backup.sse-kms-key-id", "needs backup.sse: aws:kms");
  if (s3.access_key_id.empty() != s3.secret_access_key.empty()) {
    reader.refuse_once(s3.access_key_id.empty() ? "backup.access-key-id" : "backup.secret-access-key",
                       "is missing; access-key-id and secret-access-key belong together");
  } else if (!s3.access_key_id.empty() && !s3.profile.empty()) {
    reader.refuse_once("backup.profile", "excludes backup.access-key-id");
  }
}

void finish_encryption_key(ValueReader& reader, BackupOptions& backup) {
  // Elsewhere an absent value leaves the default. Here that would upload plain text, if a variable is empty by mistake.
  for (const char* key : {"backup.key", "backup.key-file"}) {
    if (reader.has(key) && !reader.has_value(key)) reader.refuse_once(key, "is empty, or its variable is");
  }
  if (reader.has("backup.key") && reader.has("backup.key-file"))
    reader.refuse_once("backup.key-file", "excludes backup.key");
  if (reader.has("backup.key") || reader.has("backup.key-file") || !reader.knows_variables()) return;
  const Status taken = take_backup_key_variable(reader.context().variable, backup);
  if (!taken.ok()) reader.refuse_once("backup.key", taken.error().message());
}

}  // namespace

Result<std::string> parser::printable_word(const std::string& text) {
  if (std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; })) return text;
  return Error(ErrorCode::kInvalid, "has blanks, line ends or characters that are not ASCII");
}

Result<std::string> parser::heartbeat_url(const std::string& text) {
  if (text.starts_with("http://") || text.starts_with("https://")) return printable_word(text);
  return Error(ErrorCode::kInvalid, "must begin with http:// or https://");
}

Result<std::string> parser::server_side_encryption(const std::string& text) {
  if (text == "AES256" || text == "aws:kms" || text == "aws:kms:dsse") return text;
  return Error(ErrorCode::kInvalid, "must be AES256, aws:kms or aws:kms:dsse");
}

Status parser::backup_url(const KeyValue& value, BackupOptions& backup) {
  if (!backup.is_for_litefs_cloud) backup.url = TRY(value.parsed(parse_backup_url));
  return {};
}

Status parser::backup_urls(const KeyValue& value, std::vector<std::string>& urls) {
  if (!value.is_list()) return value.wrong("is a list of URLs");
  for (const KeyValue& item : value.items()) urls.push_back(TRY(item.parsed(parse_backup_url)));
  return {};
}

Status parser::encryption_keys(const KeyValue& value, std::vector<std::string>& keys) {
  const std::string joined = TRY(value.joined_by_commas());
  keys = TRY(value.located(parse_backup_keys(joined)));
  return {};
}

Status parser::encryption_key_file(const KeyValue& value, std::string& field) {
  const std::string path = TRY(value.text());
  if (path.empty()) return value.wrong("is empty; it names a file");
  // Each message about the file would repeat its name.
  if (path.find_first_of("./") == std::string::npos && parse_secrets(path).ok())
    return value.wrong("must name a file, but this looks like a key; that belongs in backup.key");
  field = value.reader.absolute(path);
  return {};
}

// An unknown type is an error, because a node that starts without its backup would be noticed too late.
Status parser::backup_type(const KeyValue& value, BackupOptions& backup) {
  const std::string type = TRY(value.text());
  if (type == "file" || type.empty()) return {};
  if (backup.is_for_litefs_cloud)
    return value.wrong(std::string("the service LiteFS Cloud has ended; ") + kInPlaceOfCloud);
  return value.wrong("'" + type + "' is not file; remove this key, as backup.url names the store");
}

Status parser::backup_path(const KeyValue& value, BackupOptions& backup) {
  const std::string path = TRY(value.text());
  if (path.empty() || backup.is_for_litefs_cloud) return {};
  backup.url = TRY(value.located(parse_backup_url("file://" + value.reader.absolute(path))));
  value.note("is taken as backup.url: " + backup.url + "; what LiteFS has stored there cannot be read");
  return {};
}

bool begin_backup_section(const KeyValue& section, BackupOptions& backup) {
  const YamlNode* type = section.node.find("type");
  if (!type) return true;
  const auto text_of = [&](const YamlNode* node) {
    const Result<std::string> text = node ? section.reader.text(section.key, *node) : std::string();
    return text.ok() ? text.value() : "";
  };
  backup.is_for_litefs_cloud = text_of(type) == "litefs-cloud";
  if (!type->text.empty() || parse_backup_url(text_of(section.node.find("url"))).ok()) return true;
  section.note("has an empty type, so no backups are made");
  return false;
}

void finish_backup_keys(ValueReader& reader, Options& options) {
  BackupOptions& backup = options.backup;
  const auto is_given = [&](const KeyReference& key) {
    return std::string_view(key.name).starts_with("backup.") && reader.has(key.name);
  };
  if (reader.is_wrong("backup.type") || std::ranges::none_of(key_references(), is_given)) return;
  check_backup_place(reader, options);
  if (!backup.seed_url.empty()) finish_backup_seed(reader, backup);
  if (reader.knows_variables()) derive_backup_environment(reader.context().variable, backup);
  if (backup.is_on()) note_unused_backup_keys(reader, backup);
  if (store_kind_of(backup.url) == StoreKind::kS3) check_s3_credentials(reader, backup);
  finish_encryption_key(reader, backup);
}

}  // namespace litefs
