// What AWS's tools take from variables and from a profile in ~/.aws/credentials and ~/.aws/config.
// Thread rule: any thread, while none changes the process's environment.
#pragma once

#include <map>
#include <string>

#include "backup/store/backup_environment.h"
#include "config/backup_options.h"
#include "env/net/http_pool.h"

namespace litefs {

struct AwsProfile {
  std::string name;
  std::map<std::string, std::string> values;  // empty: there is no such profile

  std::string value(const std::string& key) const { return values.contains(key) ? values.at(key) : ""; }
};

// The first of these variables that is not empty.
std::string first_variable(const BackupEnvironment& environment, std::initializer_list<const char*> names);
// A variable that backup.hide-credentials may have taken out of the environment.
std::string credential_variable(const BackupEnvironment& environment, const S3Options& options, const char* name);

// Reads the files anew. kReadOnly: a profile is named in the options or in AWS_PROFILE, and is not there.
Result<AwsProfile> read_aws_profile(const BackupEnvironment& environment, const S3Options& options);

// "amazonaws.com", or that of China or the European Sovereign Cloud.
std::string aws_domain(const std::string& region);

// Sends the request through the proxy that https_proxy, http_proxy or all_proxy names, unless it is for this machine.
void choose_proxy(const BackupEnvironment& environment, HttpPool::Request& request);

}  // namespace litefs
