#include "tools/cli/commands/cli_security.h"

#include <fcntl.h>
#include <unistd.h>

#include "auth/token.h"
#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "config/security_keys.h"
#include "tls/replica_credential.h"
#include "tls/secret.h"
#include "tools/daemon/cli_config.h"
#include "web/answers.h"

namespace litefs {
namespace {

// Of the configuration, or without one of the environment.
Result<SecurityOptions> configured_security(CliCall& call) {
  const Result<LoadedConfig> config = load_config({.path = call.value("config")});
  if (config.ok()) return config.value().options.security;
  if (!call.lacks_configuration(config.error())) return config.error();
  SecurityOptions security;
  TRY(take_secret_variable(secret_in_environment(), security));
  return security;
}

Result<std::vector<std::string>> required_secrets(const SecurityOptions& security) {
  std::vector<std::string> secrets = TRY(read_secrets(*posix_file_system(), security));
  if (!secrets.empty()) return secrets;
  return Error(ErrorCode::kNotFound,
               "there is no secret in LITEFS_SECRET or in the configuration; -config FILE names another");
}

// One for each secret, with a comma between two.
Result<std::string> credentials_text(CliCall& call) {
  const ReplicaRight right = call.has("read-only") ? ReplicaRight::kFollow : ReplicaRight::kForward;
  const std::vector<std::string> secrets = TRY(required_secrets(TRY(configured_security(call))));
  std::string text;
  for (const std::string& secret : secrets) {
    const ReplicaCredential credential = TRY(ReplicaCredential::make(secret, right));
    text += (text.empty() ? "" : ",") + credential.text();
  }
  return text;
}

Result<std::string> authorities_text(CliCall& call) {
  const SecurityOptions security = TRY(configured_security(call));
  if (security.has_certificates()) {
    return Error(ErrorCode::kInvalid, "the node has a certificate of its own; clients need " + security.ca_file);
  }
  const std::vector<std::string> secrets = TRY(required_secrets(security));
  std::string text;
  for (const std::string& secret : secrets) text += TRY(authority_pem(secret));
  return text;
}

// 0: it is not given. Days are the usual unit here.
Result<int64_t> token_life_ms(CliCall& call) {
  constexpr int64_t kDayMs = 24LL * 3600 * 1000;
  if (!call.has("expires")) return 0;
  const std::string text = call.value("expires");
  if (const Result<uint64_t> days = parse_count(text.substr(0, text.size() - 1));
      text.ends_with('d') && days.ok() && days.value() > 0 && days.value() <= kDurationMsMax / kDayMs) {
    return static_cast<int64_t>(days.value()) * kDayMs;
  }
  const int64_t life_ms = TRY(call.duration("expires", {})).count();
  if (life_ms == 0) return call.wrong_value("-expires: is 0; leave it out for a token that does not expire");
  return life_ms;
}

void warn_of_untold(CliCall& call, const Json& answer) {
  for (const Json& node : answer["untold"].items()) {
    call.err() << "litefs: " << printable(node["url"].text())
               << " learns of it when it connects again; now: " << printable(node["error"].text()) << "\n";
  }
}

Result<Token> make_token(CliCall& call, TokenRequest request, int64_t life_ms) {
  if (!call.has("url") && !call.has("data")) {
    const Result<SecurityOptions> security = configured_security(call);
    const auto secrets = security.ok() ? read_secrets(*posix_file_system(), security.value()) : security.error();
    if (secrets.ok() && !secrets.value().empty()) {
      request.expires_ms = life_ms == 0 ? 0 : system_clock()->wall_ms() + life_ms;
      return Token::make(request, secrets.value().front(), !security.value().has_certificates(), *system_random());
    }
  }
  Result<Token> token = token_from_node(call, request, life_ms);
  return token.ok() ? token : token.error().with_context("this command has no secret, and asks the node");
}

Status print_new_token(CliCall& call) {
  if (!call.has("role")) return call.wrong("token new needs -role metrics, status, read or admin");
  const Result<AccessRole> role = parse_access_role(call.value("role"));
  if (!role.ok()) return call.wrong_value("-role: " + role.error().message());
  const Token token = TRY(make_token(call, {role.value(), call.value("name")}, TRY(token_life_ms(call))));
  const std::string expiry = token.expires_ms == 0 ? "" : rfc3339_text(token.expires_ms);
  if (call.has("json")) {
    JsonWriter json;
    json.begin_object()
        .key("token")
        .value(token.text)
        .key("id")
        .value(token.id)
        .key("role")
        .value(access_role_name(token.role));
    call.out() << json.key("name").value(token.name).key("expires").value(expiry).end_object().take();
    return {};
  }
  call.out() << token.text << "\n";
  call.err() << token.holder() << " has the role " << access_role_name(token.role) << ", and "
             << (expiry.empty() ? "does not expire" : "expires at " + expiry) << "\n";
  return {};
}

// With the read replicas' credentials that they yield.
// Empty if this user cannot read them, or if the command is for another node than the configuration's.
std::vector<std::string> own_secrets(CliCall& call) {
  const Result<SecurityOptions> security = configured_security(call);
  if (call.has("url") || call.has("data") || !security.ok()) return {};
  const Result<std::vector<std::string>> secrets = read_secrets(*posix_file_system(), security.value());
  if (!secrets.ok()) return {};
  std::vector<std::string> all = secrets.value();
  for (const std::string& secret : secrets.value()) {
    for (const ReplicaRight right : kReplicaRights) {
      if (const auto made = ReplicaCredential::make(secret, right); made.ok()) all.push_back(made.value().text());
    }
  }
  return all;
}

Status revoke_token(CliCall& call, const std::string& word) {
  const Result<Token> token = Token::parse(word);
  if (!token.ok() && !Token::is_id(word))
    return call.wrong_value("token revoke takes a token, or its id of 16 hex digits");
  if (const std::vector<std::string> secrets = own_secrets(call);
      token.ok() && !secrets.empty() && !token.value().is_signed_by(secrets)) {
    return Error(ErrorCode::kInvalid,
                 "this token is not of this cluster, so it does not hold here; nothing is revoked");
  }
  const std::string id = token.ok() ? token.value().id : word;
  const std::string reply = TRY(TRY(call.node()).fetch("DELETE", "/tokens?id=" + id));
  const Json answer = TRY(parse_answer(reply));
  if (call.has("json")) {
    call.out() << reply;
    return {};
  }
  warn_of_untold(call, answer);
  if (!token.ok()) call.err() << "litefs: an id cannot be checked for a typo; try the token if you have it\n";
  const size_t nodes = answer["told"].items().size() + 1;
  call.out() << "token " << id << " is revoked on " << nodes << (nodes == 1 ? " node\n" : " nodes\n");
  return {};
}

Result<int> flushed(CliCall& call) {
  if (!call.out().flush()) return Error(ErrorCode::kIo, "cannot write to standard output");
  return 0;
}

}  // namespace

Result<Token> token_from_node(CliCall& call, const TokenRequest& request, int64_t life_ms) {
  const std::string target = std::string("/tokens?role=") + access_role_name(request.role) +
                             "&name=" + percent_encode(request.name) +
                             (life_ms == 0 ? "" : "&expires=" + std::to_string(life_ms) + "ms");
  NodeClient node = TRY(call.node());
  const Json answer = TRY(parse_answer(TRY(node.fetch("POST", target))));
  warn_of_untold(call, answer);
  return Token::parse(answer["token"].text());
}

Status write_secret_file(const std::string& path, const std::string& secret) {
  const Descriptor file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file.valid()) return errno_error(errno, "create " + path);
  const std::string line = secret + "\n";
  errno = ENOSPC;  // of a short write
  if (write(file.get(), line.data(), line.size()) == static_cast<ssize_t>(line.size()) && fsync(file.get()) == 0)
    return {};
  Error error = errno_error(errno, "write " + path);
  unlink(path.c_str());
  return error;
}

Result<int> secret_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const std::string action = words.empty() ? "" : words[0];
  if (action == "ca" ? words.size() > 1 : (action != "new" && action != "replica") || words.size() > 2)
    return call.wrong("secret takes new, replica or ca");
  if (call.has("read-only") && action != "replica") return call.wrong("-read-only is for 'secret replica'");
  if (action == "ca") {
    call.out() << TRY(authorities_text(call));
    return flushed(call);
  }
  const std::string secret = action == "new" ? new_secret(*system_random()) : TRY(credentials_text(call));
  if (words.size() == 1) {
    call.out() << secret << "\n";
  } else {
    TRY(posix_file_system()->make_directories(directory_of(absolute_path(words[1]))));
    TRY(write_secret_file(words[1], secret));
  }
  return flushed(call);
}

Result<int> token_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  if (words == std::vector<std::string>{"new"}) {
    TRY(print_new_token(call));
  } else if (words.size() == 2 && words[0] == "revoke") {
    TRY(revoke_token(call, words[1]));
  } else {
    return call.wrong("token takes new, or revoke and a token");
  }
  return flushed(call);
}

}  // namespace litefs
