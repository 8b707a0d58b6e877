#include "backup/store/azure_credentials.h"

#include <sstream>

#include "backup/store/bucket_store.h"
#include "base/text.h"
#include "config/backup_keys.h"

namespace litefs {
namespace {

constexpr const char* kConnectionVariable = "AZURE_STORAGE_CONNECTION_STRING";
constexpr const char* kAzureResource = "https://storage.azure.com/";

// A value, and for people where it comes from.
struct AzureSetting {
  std::string source;
  std::string text;
  AccessToken::Kind kind = AccessToken::Kind::kNone;
};

// The first that is not empty, or else an empty one.
AzureSetting first_setting(const std::vector<AzureSetting>& settings) {
  const auto found =
      std::find_if(settings.begin(), settings.end(), [](const AzureSetting& each) { return !each.text.empty(); });
  return found == settings.end() ? AzureSetting() : *found;
}

Result<std::string> parsed_setting(const AzureSetting& setting, Result<std::string> (*parse)(const std::string&)) {
  Result<std::string> parsed = parse(setting.text);
  return parsed.ok() ? parsed : parsed.error().with_context(setting.source);
}

// Of "Name=value;Name=value", with the names in lower case.
std::map<std::string, std::string> connection_fields(const std::string& text) {
  std::map<std::string, std::string> fields;
  std::istringstream parts(text);
  for (std::string part; std::getline(parts, part, ';');) {
    const size_t equals = part.find('=');
    if (equals == std::string::npos) continue;
    fields[lower_case(without_blanks(part.substr(0, equals)))] = without_blanks(part.substr(equals + 1));
  }
  // One with a SAS token names the account only in its endpoint.
  const std::string host = host_of_url(fields["blobendpoint"]);
  if (fields["accountname"].empty() && host.contains(".blob.")) {
    fields["accountname"] = host.substr(0, host.find('.'));
  }
  return fields;
}

Result<AccessToken> azure_token_by_client(const BackupEnvironment& environment, HttpPool& http,
                                          const std::string& source, std::map<std::string, std::string> form) {
  const std::string tenant = first_variable(environment, {"AZURE_TENANT_ID"});
  form["client_id"] = first_variable(environment, {"AZURE_CLIENT_ID"});
  if (tenant.empty() || form["client_id"].empty()) {
    return no_credentials(source + " needs AZURE_TENANT_ID and AZURE_CLIENT_ID");
  }
  form["grant_type"] = "client_credentials";
  form["scope"] = kAzureResource + std::string(".default");
  std::string authority = first_variable(environment, {"AZURE_AUTHORITY_HOST"});
  const AzureSetting setting{"AZURE_AUTHORITY_HOST", authority.empty() ? "login.microsoftonline.com" : authority};
  authority = TRY(parsed_setting(setting, parse_s3_endpoint));
  return exchange_for_access_token(environment, http, source,
                                   authority + "/" + percent_encode(tenant) + "/oauth2/v2.0/token", form);
}

Result<AccessToken> azure_token_by_identity(const BackupEnvironment& environment, HttpPool& http) {
  std::map<std::string, std::string> query = {{"resource", kAzureResource}};
  if (const std::string id = first_variable(environment, {"AZURE_CLIENT_ID"}); !id.empty()) query["client_id"] = id;
  const std::string endpoint = first_variable(environment, {"IDENTITY_ENDPOINT"});
  const std::string proof = first_variable(environment, {"IDENTITY_HEADER"});
  if (!endpoint.empty() && !proof.empty()) {
    query["api-version"] = "2019-08-01";
    return fetch_access_token(environment, http, "the managed identity at IDENTITY_ENDPOINT",
                              {.url = endpoint + "?" + query_text(query), .headers = {"X-IDENTITY-HEADER: " + proof}});
  }
  std::string service = first_variable(environment, {"AZURE_POD_IDENTITY_AUTHORITY_HOST"});
  while (service.ends_with('/')) service.pop_back();
  query["api-version"] = "2018-02-01";
  const HttpPool::Request request{.url = (service.empty() ? "http://169.254.169.254" : service) +
                                         "/metadata/identity/oauth2/token?" + query_text(query),
                                  .headers = {"Metadata: true"},
                                  .limits = kMetadataLimits};
  // The service answers 404 while an identity is being set up, and 410 while it is being updated itself.
  Result<AccessToken> token = fetch_access_token(environment, http, "Azure's metadata service", request, {404, 410});
  if (token.ok() || token.error().code() == ErrorCode::kCancelled) return token;
  return token.error().with_message(
      "there are no credentials; set backup.account-key or backup.sas-token, or on Azure assign a managed identity (" +
      token.error().message() + ")");
}

}  // namespace

Result<AzureAccount> find_azure_account(const BackupEnvironment& environment, const BackupOptions& options,
                                        const std::string& account_of_url) {
  using Kind = AccessToken::Kind;
  const auto variable = [&](const char* name, Kind kind = Kind::kNone) {
    return AzureSetting{name, credential_variable(environment, options.s3, name), kind};
  };
  std::map<std::string, std::string> connection = connection_fields(variable(kConnectionVariable).text);
  const AzureSetting usual = variable("AZURE_STORAGE_ACCOUNT");
  const AzureSetting name = first_setting({{"backup.account-name", options.azure.account_name},
                                           {"the URL", account_of_url},
                                           usual,
                                           {kConnectionVariable, connection["accountname"]}});
  if (name.text.empty()) {
    return Error(ErrorCode::kInvalid, options.url +
                                          " names no storage account; write abs://ACCOUNT@CONTAINER/PREFIX, or "
                                          "set backup.account-name or AZURE_STORAGE_ACCOUNT");
  }
  AzureAccount account{.name = TRY(parsed_setting(name, parse_azure_account))};
  // The application may use Azure's variables for an account of its own.
  if (connection["accountname"] != account.name) connection.clear();
  std::vector<AzureSetting> keys = {{"backup.sas-token", options.azure.sas_token, Kind::kSas},
                                    {"backup.account-key", options.azure.account_key, Kind::kSharedKey},
                                    variable("LITESTREAM_AZURE_SAS_TOKEN", Kind::kSas),
                                    variable("LITESTREAM_AZURE_ACCOUNT_KEY", Kind::kSharedKey),
                                    {kConnectionVariable, connection["sharedaccesssignature"], Kind::kSas},
                                    {kConnectionVariable, connection["accountkey"], Kind::kSharedKey}};
  if (usual.text.empty() || usual.text == account.name) {
    keys.insert(keys.end(),
                {variable("AZURE_STORAGE_SAS_TOKEN", Kind::kSas), variable("AZURE_STORAGE_KEY", Kind::kSharedKey),
                 variable("AZURE_STORAGE_ACCOUNT_KEY", Kind::kSharedKey)});
  }
  if (const AzureSetting key = first_setting(keys); !key.text.empty()) {
    const std::string secret = TRY(parsed_setting(key, key.kind == Kind::kSas ? parse_sas_token : parse_azure_key));
    account.key = {key.kind, secret, key.source};
  }
  const std::string domain = connection["endpointsuffix"].empty() ? "core.windows.net" : connection["endpointsuffix"];
  const AzureSetting endpoint = first_setting({{"backup.endpoint", options.s3.endpoint},
                                               {kConnectionVariable, connection["blobendpoint"]},
                                               {kConnectionVariable, "https://" + account.name + ".blob." + domain}});
  account.endpoint = TRY(parsed_setting(endpoint, parse_s3_endpoint));
  return account;
}

Result<AccessToken> find_azure_token(const BackupEnvironment& environment, HttpPool& http, const S3Options& options) {
  if (const std::string secret = credential_variable(environment, options, "AZURE_CLIENT_SECRET"); !secret.empty()) {
    return azure_token_by_client(environment, http, "AZURE_CLIENT_SECRET", {{"client_secret", secret}});
  }
  if (const std::string path = first_variable(environment, {"AZURE_FEDERATED_TOKEN_FILE"}); !path.empty()) {
    const std::string assertion = TRY(read_token_file(environment, path));
    return azure_token_by_client(environment, http, "the workload identity",
                                 {{"client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
                                  {"client_assertion", assertion}});
  }
  return azure_token_by_identity(environment, http);
}

}  // namespace litefs
