#include "backup/store/aws_credentials.h"

#include <algorithm>

#include "backup/store/aws_text.h"
#include "base/text.h"
#include "base/time_parse.h"
#include "config/backup_keys.h"
#include "json/json.h"

namespace litefs {
namespace {

// One search for credentials.
class AwsCredentialSearch {
 public:
  AwsCredentialSearch(const BackupEnvironment& environment, HttpPool& http, const S3Options& options,
                      const std::string& region)
      : env_(environment), http_(http), options_(options), region_(region) {}

  Result<AwsCredentials> run() {
    const AwsCredentials variables{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"),
                                   variable("AWS_SESSION_TOKEN"), "AWS_ACCESS_KEY_ID"};
    if (!options_.access_key_id.empty()) {
      // The file may have taken a temporary key from the variables.
      const bool is_same_key = options_.access_key_id == variables.access_key_id;
      return checked({options_.access_key_id, options_.secret_access_key, is_same_key ? variables.session_token : "",
                      "backup.access-key-id"});
    }
    if (options_.profile.empty()) {
      if (!variables.access_key_id.empty() || !variables.secret_access_key.empty()) return checked(variables);
      const AwsCredentials litestream{variable("LITESTREAM_ACCESS_KEY_ID"), variable("LITESTREAM_SECRET_ACCESS_KEY"),
                                      variables.session_token, "LITESTREAM_ACCESS_KEY_ID"};
      if (!litestream.access_key_id.empty() || !litestream.secret_access_key.empty()) return checked(litestream);
      if (const std::string path = variable("AWS_WEB_IDENTITY_TOKEN_FILE"); !path.empty()) {
        return from_web_identity(path, variable("AWS_ROLE_ARN"), variable("AWS_ROLE_SESSION_NAME"));
      }
    }
    const AwsProfile profile = TRY(read_aws_profile(env_, options_));
    for (const char* key : {"aws_access_key_id", "role_arn", "credential_process", "sso_account_id"}) {
      if (!profile.value(key).empty()) return from_profile(profile);
    }
    if (const std::string path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); !path.empty()) {
      return from_container("http://169.254.170.2" + std::string(path.starts_with('/') ? "" : "/") + path);
    }
    if (const std::string url = variable("AWS_CONTAINER_CREDENTIALS_FULL_URI"); !url.empty())
      return from_container(url);
    if (options_.uses_instance_role) return from_instance();
    return no_credentials(
        "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or backup.profile, or on EC2 "
        "backup.instance-role: true");
  }

 private:
  std::string variable(const char* name) const { return credential_variable(env_, options_, name); }

  static Result<AwsCredentials> checked(AwsCredentials found) {
    if (found.access_key_id.empty() || found.secret_access_key.empty()) {
      return no_credentials("the credentials from " + found.source + " lack the access key or its secret");
    }
    if (!fits_in_header(found.access_key_id + found.secret_access_key + found.session_token)) {
      return no_credentials("the credentials from " + found.source + " have a line end, or are not ASCII");
    }
    return found;
  }

  Result<AwsCredentials> checked_until(AwsCredentials found, const std::string& expiration) const {
    const Result<ParsedTime> end = parse_time(without_fraction(expiration), env_.clock.wall_ms());
    if (end.ok()) found.expires_ms = end.value().wall_ms;
    return checked(std::move(found));
  }

  static std::string without_fraction(std::string time) {
    const size_t point = time.find('.');
    if (point != std::string::npos) time.erase(point, time.find_first_not_of("0123456789", point + 1) - point);
    return time;
  }

  Result<AwsCredentials> from_profile(const AwsProfile& profile) {
    const std::string source = "the profile " + profile.name;
    if (const std::string path = profile.value("web_identity_token_file"); !path.empty()) {
      return from_web_identity(path, profile.value("role_arn"), profile.value("role_session_name"));
    }
    if (!profile.value("role_arn").empty() || profile.value("aws_access_key_id").empty()) {
      return no_credentials(source +
                            " assumes a role, runs a program or uses single sign-on, which is not supported; " +
                            "give it keys of its own");
    }
    return checked({profile.value("aws_access_key_id"), profile.value("aws_secret_access_key"),
                    profile.value("aws_session_token"), source});
  }

  Result<std::string> ask(const std::string& source, const HttpPool::Request& request) {
    const std::string what = "get credentials from " + source;
    if (!std::all_of(request.headers.begin(), request.headers.end(), fits_in_header)) {
      return no_credentials(what + ": the token has a line end, or is not ASCII");
    }
    const Result<HttpPool::Answer> sent = http_.send(request);
    if (!sent.ok()) return sent.error().with_context(what);
    const HttpPool::Answer& answer = sent.value();
    if (answer.status == 200) return std::string(answer.text());
    const std::string code = quotable(xml_text(answer.text(), "Code"));
    const bool may_pass =
        answer.status >= 500 || answer.status == 429 || code == "IDPCommunicationError" || code == "Throttling";
    return Error(may_pass ? ErrorCode::kUnavailable : ErrorCode::kReadOnly,
                 what + ": it answers " + std::to_string(answer.status) +
                     (code.empty() ? "" : " " + code + ": " + quotable(xml_text(answer.text(), "Message"))));
  }

  Result<AwsCredentials> from_json(const std::string& source, const HttpPool::Request& request) {
    const Json json = Json::parse(TRY(ask(source, request)));
    return checked_until({json["AccessKeyId"].text(), json["SecretAccessKey"].text(), json["Token"].text(), source},
                         json["Expiration"].text());
  }

  Result<AwsCredentials> from_web_identity(const std::string& path, const std::string& role, const std::string& name) {
    if (role.empty()) return no_credentials("a web identity needs a role: set AWS_ROLE_ARN");
    const std::string form = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=" + percent_encode(role) +
                             "&RoleSessionName=" + percent_encode(name.empty() ? "litefs" : name) +
                             "&WebIdentityToken=" + percent_encode(TRY(read_token_file(env_, path)));
    HttpPool::Request request{.method = "POST",
                              .url = first_variable(env_, {"AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"}),
                              .headers = {"Content-Type: application/x-www-form-urlencoded"},
                              .body = as_bytes(form)};
    if (request.url.empty()) request.url = "https://sts." + region_ + "." + aws_domain(region_) + "/";
    choose_proxy(env_, request);
    const std::string source = "the token service " + host_of_url(request.url);
    const std::string xml = TRY(ask(source, request));
    return checked_until(
        {xml_text(xml, "AccessKeyId"), xml_text(xml, "SecretAccessKey"), xml_text(xml, "SessionToken"), source},
        xml_text(xml, "Expiration"));
  }

  Result<AwsCredentials> from_container(const std::string& url) {
    // As AWS's tools: a token and credentials travel in the clear only to the agents of ECS and EKS.
    const std::string host = host_of_url(url);
    const bool is_agent = host == "169.254.170.2" || host == "169.254.170.23" || host == "[fd00:ec2::23]";
    if (!is_private_url(url) && !is_agent) {
      return no_credentials("AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, or name this machine or AWS's agent");
    }
    const std::string path = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    std::string token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    if (!path.empty()) token = TRY(read_token_file(env_, path));
    HttpPool::Request request{.url = url, .limits = kMetadataLimits};
    if (!token.empty()) request.headers.push_back("Authorization: " + token);
    return from_json("the container's endpoint", request);
  }

  Result<AwsCredentials> from_instance() {
    const std::string source = "the instance's metadata service";
    if (variable("AWS_EC2_METADATA_DISABLED") == "true") {
      return no_credentials(
          "there are no credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. AWS_EC2_METADATA_DISABLED "
          "forbids the use of backup.instance-role");
    }
    std::string service = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    while (service.ends_with('/')) service.pop_back();
    if (service.empty()) {
      const bool is_ipv6 = variable("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE") == "IPv6";
      service = is_ipv6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254";
    }
    const HttpPool::Request for_token{.method = "PUT",
                                      .url = service + "/latest/api/token",
                                      .headers = {"X-aws-ec2-metadata-token-ttl-seconds: 300"},
                                      .limits = kMetadataLimits};
    const std::string token = TRY(ask(source, for_token));
    HttpPool::Request request{.url = service + "/latest/meta-data/iam/security-credentials/",
                              .headers = {"X-aws-ec2-metadata-token: " + token},
                              .limits = kMetadataLimits};
    const std::string roles = TRY(ask(source + ", which must have a role", request));
    request.url += percent_encode(roles.substr(0, roles.find_first_of("\r\n")));
    return from_json(source, request);
  }

  const BackupEnvironment& env_;
  HttpPool& http_;
  const S3Options& options_;
  const std::string& region_;
};

}  // namespace

Result<AwsCredentials> find_aws_credentials(const BackupEnvironment& environment, HttpPool& http,
                                            const S3Options& options, const std::string& region) {
  return AwsCredentialSearch(environment, http, options, region).run();
}

}  // namespace litefs
