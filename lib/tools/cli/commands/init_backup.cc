#include "tools/cli/commands/init_backup.h"

#include <algorithm>
#include <cstdlib>
#include <initializer_list>

#include "tls/secret.h"

namespace litefs {
namespace {

// Gives `key` the first of the variables that is set. False: none is.
bool copy_variable(InitPlan& plan, const char* key, std::initializer_list<const char*> variables) {
  for (const char* name : variables) {
    const char* const value = secure_getenv(name);
    if (!value || *value == '\0') continue;
    plan.backup_keys.emplace_back(key, value);
    return true;
  }
  return false;
}

Status copy_credentials(CliCall& call, InitPlan& plan) {
  const std::string& url = plan.backup_url;
  if (url.starts_with("abs://")) {
    if (!url.contains('@')) copy_variable(plan, "account-name", {"AZURE_STORAGE_ACCOUNT"});
    if (copy_variable(plan, "sas-token", {"AZURE_STORAGE_SAS_TOKEN"}) ||
        copy_variable(plan, "account-key", {"AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"}))
      return {};
    return call.wrong_value("-credentials needs AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN in the environment");
  }
  if (url.starts_with("file:")) return call.wrong("-credentials is for a bucket; a directory needs none");
  if (url.starts_with("gs://"))
    return call.wrong("-credentials is for S3 and Azure; for Google, set GOOGLE_APPLICATION_CREDENTIALS in each unit");
  if (const char* const token = secure_getenv("AWS_SESSION_TOKEN"); token && *token != '\0')
    return call.wrong_value("-credentials: AWS_SESSION_TOKEN is set, so these keys will expire; use lasting ones");
  if (!copy_variable(plan, "access-key-id", {"AWS_ACCESS_KEY_ID", "LITESTREAM_ACCESS_KEY_ID"}) ||
      !copy_variable(plan, "secret-access-key", {"AWS_SECRET_ACCESS_KEY", "LITESTREAM_SECRET_ACCESS_KEY"}))
    return call.wrong_value("-credentials needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY in the environment");
  if (!url.contains("region=")) copy_variable(plan, "region", {"AWS_REGION", "AWS_DEFAULT_REGION"});
  if (!url.contains("endpoint="))
    copy_variable(plan, "endpoint", {"LITESTREAM_S3_ENDPOINT", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"});
  return {};
}

}  // namespace

Status plan_backup(CliCall& call, InitPlan& plan) {
  plan.backup_url = call.value("backup");
  for (const std::string flag : {"credentials", "encrypt"}) {
    if (call.has(flag) && plan.backup_url.empty()) return call.wrong("-" + flag + " goes with -backup");
  }
  if (call.has("credentials")) TRY(copy_credentials(call, plan));
  if (call.has("encrypt")) plan.backup_keys.emplace_back("key", new_secret(*system_random()));
  return {};
}

std::string backup_steps(const InitPlan& plan) {
  std::string text;
  if (!plan.backup_keys.empty() && plan.backup_keys.back().first == "key") {
    text = "Keep a copy of " + plan.config_name() +
           " away from these machines: nobody can restore the backup without its key.\n";
  }
  if (plan.backup_url.starts_with("file:") && !plan.is_local())
    text += "All machines must share the backup's directory, and it must not be on one of them.\n";
  return text;
}

}  // namespace litefs
