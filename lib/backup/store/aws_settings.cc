#include "backup/store/aws_settings.h"

#include <cstdlib>
#include <sstream>

#include "base/text.h"
#include "config/backup_keys.h"

namespace litefs {
namespace {

constexpr size_t kAwsFileBytesMax = size_t{1} << 20;

// Takes the "key = value" lines below [name] or [profile name]. What is indented below a key without a value belongs to
// that key, and is left out.
void take_profile_lines(const std::string& text, AwsProfile& profile) {
  std::istringstream lines(text);
  bool is_inside_profile = false, is_below_key = false;
  for (std::string written; std::getline(lines, written);) {
    const std::string line = without_blanks(written);
    if (line.empty() || line[0] == '#' || line[0] == ';') continue;
    if (line[0] == '[') {
      const std::string title = without_blanks(line.substr(1, line.find(']') - 1));
      is_inside_profile = (title.starts_with("profile ") ? without_blanks(title.substr(8)) : title) == profile.name;
      is_below_key = false;
      continue;
    }
    const size_t equals = line.find('=');
    if (!is_inside_profile || equals == std::string::npos || (is_below_key && written[0] != line[0])) continue;
    const std::string value = without_blanks(line.substr(equals + 1));
    is_below_key = value.empty();
    profile.values[without_blanks(line.substr(0, equals))] = value;
  }
}

}  // namespace

std::string first_variable(const BackupEnvironment& environment, std::initializer_list<const char*> names) {
  for (const char* name : names) {
    std::string value;
    if (environment.variable) {
      value = environment.variable(name).value_or("");
    } else if (const char* text = secure_getenv(name)) {
      value = text;
    }
    if (!value.empty()) return value;
  }
  return "";
}

std::string credential_variable(const BackupEnvironment& environment, const S3Options& options, const char* name) {
  const auto hidden = options.hidden_variables.find(name);
  return hidden != options.hidden_variables.end() ? hidden->second : first_variable(environment, {name});
}

Result<AwsProfile> read_aws_profile(const BackupEnvironment& environment, const S3Options& options) {
  const std::string named = options.profile.empty() ? first_variable(environment, {"AWS_PROFILE"}) : options.profile;
  const std::string home = first_variable(environment, {"HOME"});
  AwsProfile profile{.name = named.empty() ? "default" : named, .values = {}};
  std::string looked;
  for (const auto& [variable, usual] :
       {std::pair{"AWS_CONFIG_FILE", "/.aws/config"}, {"AWS_SHARED_CREDENTIALS_FILE", "/.aws/credentials"}}) {
    std::string path = first_variable(environment, {variable});
    if (path.empty() && !home.empty()) path = home + usual;
    if (path.empty()) continue;
    const Result<Bytes> bytes = environment.files.read_all(path, kAwsFileBytesMax);
    if (bytes.ok()) take_profile_lines(std::string(bytes.value().begin(), bytes.value().end()), profile);
    looked += "; " + (bytes.ok() ? path + " lacks it" : bytes.error().message());
  }
  if (named.empty() || !profile.values.empty()) return profile;
  return Error(ErrorCode::kReadOnly, "there is no profile " + named + (looked.empty() ? "; HOME is not set" : looked));
}

std::string aws_domain(const std::string& region) {
  if (region.starts_with("cn-")) return "amazonaws.com.cn";
  return region.starts_with("eusc-") ? "amazonaws.eu" : "amazonaws.com";
}

void choose_proxy(const BackupEnvironment& environment, HttpPool::Request& request) {
  if (is_loopback_host(host_of_url(request.url))) return;
  request.proxy = request.url.starts_with("https:")
                      ? first_variable(environment, {"https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"})
                      : first_variable(environment, {"http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"});
  request.no_proxy = first_variable(environment, {"no_proxy", "NO_PROXY"});
}

}  // namespace litefs
