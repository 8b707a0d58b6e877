#include "config/backup_keys.h"

#include <map>

#include "test.h"
#include "tls/secret.h"

namespace litefs {
namespace {

using BackupVariables = std::map<std::string, std::string>;

ConfigReport checked_backup(const std::string& keys, const BackupVariables& variables = {}) {
  OptionsContext context;
  context.hostname = "machine";
  context.working_directory = "/work";
  context.variable = [&](const std::string& name) {
    return variables.contains(name) ? std::optional(variables.at(name)) : std::nullopt;
  };
  return check_options("backup:\n  " + keys, "litefs.yml", context);
}

BackupOptions backup_of(const std::string& keys, const BackupVariables& variables = {}) {
  const ConfigReport report = checked_backup(keys, variables);
  REQUIRE(report.status().ok());
  return report.options.backup;
}

std::string backup_refusal(const std::string& keys, const BackupVariables& variables = {}) {
  const Status status = checked_backup(keys, variables).status();
  return status.ok() ? "no error" : status.error().message();
}

TEST_CASE("each key of the backup is read") {
  const std::string newer = new_secret(*system_random()), older = new_secret(*system_random());
  const BackupOptions backup = backup_of(
      "{url: 's3://b/a b/ä/', endpoint: 'http://[::1]:9000/', region: auto, access-key-id: id, secret-access-key: s,"
      " path-style: false, instance-role: true, interval: 10ms, retention: 7d, stop-timeout: 0, restore-if-empty: true,"
      " key: [" +
      newer + ", " + older + "]}");
  CHECK(backup.url == "s3://b/a b/ä");
  CHECK(backup.s3.endpoint == "http://[::1]:9000");
  CHECK(backup.s3.region == "auto");
  CHECK(backup.s3.access_key_id == "id");
  CHECK(backup.s3.secret_access_key == "s");
  CHECK(backup.s3.path_style == std::optional(false));
  CHECK(backup.s3.uses_instance_role);
  CHECK(backup.keys == std::vector{newer, older});
  CHECK(backup.interval_ms == 10);
  CHECK(backup.retention_ms == 7 * 24 * 3600 * 1000);
  CHECK(backup.stop_timeout_ms == 0);
  CHECK(backup.restores_if_empty);
  CHECK(backup_of("{url: 's3://b', profile: p}").s3.profile == "p");
  CHECK(backup_of("{url: 's3://b', key-file: k}").key_file == "/work/k");
  CHECK(backup_of("url: file:////a/../b//c/").url == "file:///b/c");
}

TEST_CASE("LITEFS_BACKUP_KEY counts if there is a backup without a key of its own") {
  const std::string key = new_secret(*system_random());
  CHECK(backup_of("url: s3://b", {{kBackupKeyVariable, key}}).keys == std::vector{key});
  CHECK(backup_of("{url: 's3://b', key-file: k}", {{kBackupKeyVariable, key}}).keys.empty());
  CHECK(backup_of("", {{kBackupKeyVariable, "weak"}}).keys.empty());
  CHECK(backup_refusal("url: s3://b", {{kBackupKeyVariable, ""}}).find("from LITEFS_BACKUP_KEY") != std::string::npos);
}

TEST_CASE("LiteFS's backup section is a directory, nothing, or an error") {
  CHECK(backup_of("{type: file, path: backups, cluster: c}").url == "file:///work/backups");
  CHECK_FALSE(backup_of("{type: '', url: 'https://a', auth-token: $NOPE, other: 1}").is_on());
  CHECK_FALSE(backup_of("type: $V\n  path: /backups", {{"V", ""}}).is_on());
  CHECK(backup_of("{type: '', url: 's3://b'}").is_on());
  CHECK(backup_refusal("{url: 'https://a', type: litefs-cloud, cluster: c}") ==
        "litefs.yml:2: backup.type: the service LiteFS Cloud has ended; name a bucket of your own in backup.url, as "
        "s3://BUCKET/PREFIX");
}

TEST_CASE("a mistake in the backup's keys is named, and no secret is repeated") {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"interval: 1s", "backup.url: is missing"},
      {"url: $EMPTY", "backup.url: is empty, or its variable is"},
      {"url: /backups", "file:///backups"},
      {"url: file://backups", "three slashes"},
      {"url: file:///a/..", "root directory"},
      {"url: https://id:hidden@host/b", "backup.endpoint"},
      {"url: s3://id:hidden@b/p", "a bucket's name"},
      {"url: s3:///p", "a bucket's name"},
      {"url: s3://b/p?key=hidden", "has a '?'"},
      {"url: s3://b/p/../q", "as a part"},
      {"url: s3://b/" + std::string(801, 'p'), "more than 800"},
      {"url: file:///var/lib/litefs/b", "lies in data.dir"},
      {"{type: file, path: /litefs}", "backup.path: /litefs lies in fuse.dir"},
      {"{url: 's3://b', path: /b}", "backup.path: excludes"},
      {"{url: 's3://b', endpoint: host}", "https://host"},
      {"{url: 's3://b', endpoint: 'https://id:hidden@host'}", "without credentials"},
      {"{url: 's3://b', endpoint: 'http://host:99999'}", "backup.endpoint: an endpoint"},
      {"{url: 's3://b', region: a/b}", "backup.region: a region"},
      {"{url: 's3://b', access-key-id: id}", "backup.secret-access-key: is missing"},
      {"{url: 's3://b', access-key-id: id, secret-access-key: hidden word}", "has blanks"},
      {"{url: 's3://b', access-key-id: id, secret-access-key: hidden, profile: p}", "backup.profile: excludes"},
      {"{url: 's3://b', key: hidden}", "backup.key: the secret is too weak"},
      {"url: s3://b\n  key: $EMPTY", "backup.key: is empty, or its variable is"},
      {"{url: 's3://b', key-file: " + new_secret(*system_random()) + "}", "looks like a key"},
      {"{url: 's3://b', interval: 9ms}", "10ms to 1h"},
      {"{url: 's3://b', interval: 61m}", "10ms to 1h"},
      {"{url: 's3://b', retention: 0}", "under one second"},
  };
  for (const auto& [keys, expected] : cases) {
    const std::string refusal = backup_refusal(keys, {{"EMPTY", ""}});
    CAPTURE(refusal);
    CHECK(refusal.find(expected) != std::string::npos);
    CHECK(refusal.find("hidden") == std::string::npos);
    CHECK(refusal.find('\n') == std::string::npos);
  }
}

}  // namespace
}  // namespace litefs
