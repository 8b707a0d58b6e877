// The storage account in Azure, and its credentials from the first of these that is set up:
//
//   1. backup.sas-token, or backup.account-key
//   2. LITESTREAM_AZURE_SAS_TOKEN, or LITESTREAM_AZURE_ACCOUNT_KEY
//   3. AZURE_STORAGE_CONNECTION_STRING, unless it is another account's
//   4. AZURE_STORAGE_SAS_TOKEN, AZURE_STORAGE_KEY or AZURE_STORAGE_ACCOUNT_KEY, unless AZURE_STORAGE_ACCOUNT is another
//   5. a service principal, by AZURE_CLIENT_SECRET; or a workload identity, by AZURE_FEDERATED_TOKEN_FILE
//   6. the managed identity: at IDENTITY_ENDPOINT, or else from the instance's metadata service
//
// No message repeats a secret. Thread rule: any thread that may block.
#pragma once

#include "backup/store/access_token.h"

namespace litefs {

struct AzureAccount {
  std::string name{};
  std::string endpoint{};  // as parse_s3_endpoint() returns it
  AccessToken key{};       // of the sources 1 to 4, if one is set up
};

// Sends no request. kInvalid: the account is not named, or a variable is wrong.
Result<AzureAccount> find_azure_account(const BackupEnvironment& environment, const BackupOptions& options,
                                        const std::string& account_of_url);
// Of the sources 5 and 6. kReadOnly: the source refuses. Otherwise kUnavailable and the errors of HttpPool.
Result<AccessToken> find_azure_token(const BackupEnvironment& environment, HttpPool& http, const S3Options& options);

}  // namespace litefs
