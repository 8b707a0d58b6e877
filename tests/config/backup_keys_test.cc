#include "config/backup_keys.h"

#include <algorithm>
#include <map>

#include "config/report.h"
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

TEST_CASE("a seed is another backup, and makes an empty node restore its own") {
  const BackupOptions preview = backup_of("{url: 's3://b/preview', seed-from: 's3://b/production/'}");
  CHECK(preview.seed_url == "s3://b/production");
  CHECK(preview.restores_if_empty);
  CHECK(!backup_of("{url: 's3://b/production', seed-from: ''}").restores_if_empty);
  CHECK(backup_refusal("{url: 's3://b/p', seed-from: 's3://b/p/'}").contains("is the same as"));
  CHECK(backup_refusal("{url: 's3://b/p', seed-from: 's3://b/q', restore-if-empty: false}").contains("always true"));
}

TEST_CASE("the URLs and keys of Google's and Azure's stores are read") {
  CHECK(backup_of("url: gcs://b/p/").url == "gs://b/p");
  const BackupOptions backup = backup_of("{url: 'abs://c/p', account-name: a, account-key: a+/=, sas-token: '?sig=s'}");
  CHECK(backup.azure.account_name == "a");
  CHECK(backup.azure.account_key == "a+/=");
  CHECK(backup.azure.sas_token == "sig=s");
  const BucketUrl url = split_bucket_url("abs://a@c/p@q").value();
  CHECK(url.account + " " + url.bucket + " " + url.prefix == "a c p@q/");
}

TEST_CASE("a key of another kind of store gets a note") {
  for (const char* keys : {"{url: 'gs://b', access-key-id: id}", "{url: 's3://b', account-name: a}"}) {
    const ConfigReport report = checked_backup(keys);
    CHECK(report.status().ok());
    CHECK(std::any_of(report.findings.begin(), report.findings.end(),
                      [](const ConfigFinding& finding) { return finding.message.starts_with("has no effect on "); }));
  }
}

TEST_CASE("a provider's host and the parameters of a URL are read as Litestream reads them") {
  const std::vector<std::pair<std::string, std::string>> cases = {
      {"my.bucket/p", "my.bucket p/  "},
      {"a.b.nyc3.digitaloceanspaces.com/p", "a.b p/ https://nyc3.digitaloceanspaces.com nyc3"},
      {"b.s3.us-west-000.backblazeb2.com/p", "b p/ https://s3.us-west-000.backblazeb2.com us-west-000"},
      {"b.s3.fr-par.scw.cloud/p/q", "b p/q/ https://s3.fr-par.scw.cloud fr-par"},
      {"b.us-east-1.linodeobjects.com:8443", "b  https://us-east-1.linodeobjects.com:8443 us-east-1"},
      {"b.s3.filebase.com/p", "b p/ https://s3.filebase.com "},
      {"b.s3.eu-west-1.amazonaws.com/p", "b p/  eu-west-1"},
      {"a.b.s3.amazonaws.com/p", "a.b p/  "},
      {"a.b.localhost:9000/p", "a.b p/ http://localhost:9000 "},
      {"b.minio:9000/p", "b p/ http://minio:9000 "},
      {"b/p/?endpoint=t3.storage.dev&region=auto&sign-payload=true", "b p/ https://t3.storage.dev auto"},
      {"b?endpoint=http%3A%2F%2Fminio%3A9000/&region=", "b  http://minio:9000 "},
      {"b.nyc3.digitaloceanspaces.com/p?region=other", "b p/ https://nyc3.digitaloceanspaces.com other"},
  };
  for (const auto& [text, expected] : cases) {
    const std::string parsed = backup_of("url: s3://" + text).url;
    CHECK(parse_backup_url(parsed).value() == parsed);
    const BucketUrl url = split_bucket_url(parsed).value();
    CHECK(url.bucket + " " + url.prefix + " " + url.implied.endpoint + " " + url.implied.region == expected);
  }
  CHECK(split_bucket_url("s3://b?forcePathStyle=1").value().implied.path_style == std::optional(true));
  CHECK(split_bucket_url("s3://b?sse-kms-key-id=alias/k").value().implied.sse_kms_key_id == "alias/k");
}

TEST_CASE("an endpoint that is a bare host gets https, unless it is this machine") {
  for (const std::string host : {"minio:9000", "t3.storage.dev/path", "10.0.0.1", "localhost.example.com"}) {
    CHECK(parse_s3_endpoint(host).value() == "https://" + host);
  }
  for (const std::string host : {"localhost", "localhost:9000", "127.0.0.1:9000", "[::1]:9000", "s3.localhost"}) {
    CHECK(parse_s3_endpoint(host).value() == "http://" + host);
  }
}

TEST_CASE("LITEFS_BACKUP_KEY counts if there is a backup without a key of its own") {
  const std::string key = new_secret(*system_random());
  CHECK(backup_of("url: s3://b", {{kBackupKeyVariable, key}}).keys == std::vector{key});
  CHECK(backup_of("{url: 's3://b', key-file: k}", {{kBackupKeyVariable, key}}).keys.empty());
  CHECK(backup_of("", {{kBackupKeyVariable, "weak"}}).keys.empty());
  CHECK(backup_refusal("url: s3://b", {{kBackupKeyVariable, ""}}).contains("from LITEFS_BACKUP_KEY"));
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
      {"url: s3://b/p?key=hidden", "parameter key: is not supported"},
      {"url: s3://b/p?hidden", "?NAME=VALUE"},
      {"url: s3://b/p?skipVerify=true", "parameter skipVerify: certificates are always checked"},
      {"url: s3://b/p?region=a&sse-customer-key=hidden", "parameter sse-customer-key: is not supported"},
      {"url: s3://b/p?storageClass=GLACIER", "parameter storageClass: is not supported"},
      {"url: s3://b/p?endpoint=id:hidden@host", "parameter endpoint: an endpoint"},
      {"url: s3://b/p?endpoint=a%0Ab%", "parameter endpoint: an endpoint"},
      {"url: s3://b/p?forcePathStyle=maybe", "parameter forcePathStyle: must be true or false"},
      {"url: s3://i.d:hidden@b/p", "a bucket's name"},
      {"url: s3://localhost:9000/b", "a host belongs in backup.endpoint"},
      {"url: s3://10.0.0.1:9000/b", "a host belongs in backup.endpoint"},
      {"url: s3://nyc3.digitaloceanspaces.com/b", "a host belongs in backup.endpoint"},
      {"url: s3://s3.us-west-000.backblazeb2.com/b", "a host belongs in backup.endpoint"},
      {"url: s3://s3.eu-west-1.amazonaws.com/b", "a host belongs in backup.endpoint"},
      {"url: s3://arn:aws:s3:us-east-1:1:accesspoint/a", "access point's alias"},
      {"url: sftp://id:hidden@host/p", "sftp:// is not supported"},
      {"url: webdav://host/p", "webdav:// is not supported"},
      {"url: nats://host/p", "nats:// is not supported"},
      {"url: oss://b/p", "oss:// is not supported"},
      {"url: gs://", "gs://BUCKET/PREFIX"},
      {"url: gs://b//p", "as a part"},
      {"url: abs://a:hidden@c/p", "backup.account-key"},
      {"url: abs://a.blob.core.windows.net/c", "a host belongs in backup.endpoint"},
      {"url: abs://a@c/p?sig=hidden", "backup.sas-token"},
      {"{url: 'abs://c', account-name: Upper}", "backup.account-name: an account's name"},
      {"{url: 'abs://a@c', account-key: hidden}", "backup.account-key: an account's key is written in base64"},
      {"{url: 'abs://a@c', sas-token: 'https://a/c?sv=1&sig=hidden'}", "backup.sas-token: a SAS token"},
      {"url: s3://b/p/../q", "as a part"},
      {"url: s3://b/" + std::string(801, 'p'), "more than 800"},
      {"url: file:///var/lib/litefs/b", "lies in data.dir"},
      {"{type: file, path: /litefs}", "backup.path: /litefs lies in fuse.dir"},
      {"{url: 's3://b', path: /b}", "backup.path: excludes"},
      {"{url: 's3://b', endpoint: 'ftp://host'}", "backup.endpoint: an endpoint"},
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
    CHECK(refusal.contains(expected));
    CHECK(!refusal.contains("hidden"));
    CHECK(!refusal.contains('\n'));
  }
}

}  // namespace
}  // namespace litefs
