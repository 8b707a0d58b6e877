#include "tools/cli/cli_call.h"

#include <cstdlib>

#include "config/values.h"
#include "preload/protocol.h"
#include "tools/client/terminal.h"
#include "tools/daemon/cli_config.h"
#include "web/answers.h"

namespace litefs {

Status CliCall::parse(const CliCommand& command, const std::vector<std::string>& args) {
  using Takes = CliCommand::Takes;
  takes_url_ = command.flag("url") != nullptr;
  for (size_t i = 0; i < args.size() && !has("help"); ++i) {
    const std::string& arg = args[i];
    if (arg == "--" && command.takes != Takes::kNothing) {
      words_.insert(words_.end(), args.begin() + static_cast<ptrdiff_t>(i) + 1, args.end());
      words_behind_dashes_ = args.size() - i - 1;
      if (command.takes == Takes::kProgram && words_.empty()) return wrong("no command after '--'");
      break;
    }
    if (arg.size() >= 2 && arg[0] == '-') {
      TRY(parse_flag(command, args, &i));
    } else if (command.takes == Takes::kWords) {
      words_.push_back(arg);
    } else {
      return wrong("unexpected '" + arg + "'");
    }
  }
  // Litestream's sync counts in seconds.
  if (command.name == "sync" && has("timeout") && value("timeout").find_first_not_of("0123456789") == std::string::npos)
    flags_["timeout"].back() += "s";
  TRY(exclude({"serve", "mount"}));
  return exclude({"config", "data", "url"});
}

Status CliCall::parse_flag(const CliCommand& command, const std::vector<std::string>& args, size_t* at) {
  const std::string& arg = args[*at];
  const size_t begin = arg[1] == '-' ? 2 : 1, equals = arg.find('=');
  const bool is_attached = equals != std::string::npos;
  const std::string name = arg.substr(begin, equals - begin);
  std::string text = is_attached ? arg.substr(equals + 1) : "";
  if (name == "h" || name == "help") {
    flags_["help"].push_back("");
    return {};
  }
  const CliTerm* flag = command.flag(name);
  if (!flag) return wrong("unknown flag '" + arg + "'" + command.suggest_flag(name));
  if (!flag->value().empty()) {
    if (!is_attached && *at + 1 < args.size()) text = args[++*at];
    if (text.empty()) return wrong_value("-" + name + " needs a value");
  } else if (text == "false") {
    // Scripts for LiteFS give switches as Go reads them: -promote=$IS_FIRST.
    flags_.erase(name);
    return {};
  } else if (is_attached && text != "true") {
    return wrong_value("-" + name + " takes no value");
  }
  flags_[name].push_back(text);
  return {};
}

std::vector<std::string> CliCall::values(const std::string& flag) const {
  return has(flag) ? flags_.at(flag) : std::vector<std::string>();
}

Result<std::chrono::milliseconds> CliCall::duration(const std::string& flag, std::chrono::milliseconds otherwise) {
  if (!has(flag)) return otherwise;
  const Result<int64_t> time_ms = parse_duration_ms(value(flag));
  if (!time_ms.ok()) return wrong_value("-" + flag + ": " + time_ms.error().message());
  return std::chrono::milliseconds(time_ms.value());
}

Result<uint64_t> CliCall::count(const std::string& flag, uint64_t otherwise) {
  if (!has(flag)) return otherwise;
  const std::string text = value(flag);
  const Result<uint64_t> number = parse_count(text);
  if (number.ok() && number.value() > 0) return number;
  return wrong_value("-" + flag + ": '" + text + "' is no number from 1 up");
}

Error CliCall::wrong(const std::string& what) {
  needs_help_ = true;
  return wrong_value(what);
}

Error CliCall::wrong_value(const std::string& what) {
  is_wrong_ = true;
  return Error(ErrorCode::kInvalid, what);
}

Status CliCall::exclude(const std::vector<std::string>& flags) {
  std::string first;
  for (const std::string& flag : flags) {
    if (!has(flag)) continue;
    if (!first.empty()) return wrong("-" + first + " and -" + flag + " exclude each other");
    first = flag;
  }
  return {};
}

Result<TxId> CliCall::txid_of(const std::string& word) {
  const Result<Position> position = parse_txid_or_position(word);
  if (!position.ok()) return wrong_value(position.error().message());
  return position.value().txid;
}

Result<std::string> CliCall::data_dir() { return TRY(node()).data_dir(); }

bool CliCall::lacks_configuration(const Error& error) const {
  return error.code() == ErrorCode::kNotFound && !has("config");
}

LoginSources CliCall::login() const {
  const Result<LoadedConfig> config = load_config({.path = value("config"), .ignores_security_errors = true});
  return {value("token"), value("ca"), value("url").starts_with("https://"),
          config.ok() ? config.value().options.security : SecurityOptions()};
}

Result<NodeClient> CliCall::node() {
  if (has("data")) return NodeClient(absolute_path(value("data")));
  NodeClient client = TRY(find_node());
  client.set_login(login());
  return client;
}

Result<NodeClient> CliCall::find_node() {
  if (has("url")) {
    const Result<HostPort> address = parse_http_url(value("url"));
    if (!address.ok()) return wrong_value("-url: " + address.error().message());
    return NodeClient("", address.value());
  }
  if (!store_dir_.empty()) return NodeClient(store_dir_);
  const Result<LoadedConfig> config = load_config({.path = value("config"), .ignores_security_errors = true});
  if (config.ok()) return NodeClient(absolute_path(config.value().options.data_dir), config.value().options.listen);
  // NOLINTNEXTLINE(concurrency-mt-unsafe): the main thread alone changes the environment
  if (const char* given = std::getenv(kDataDirVariable); given && *given == '/' && lacks_configuration(config.error()))
    return NodeClient(given);
  if (takes_url_ && lacks_configuration(config.error())) return NodeClient::guessed(config.error().message());
  return config.error();
}

void CliCall::show(const std::string& text) const {
  out() << (streams_.out_takes_colour && !has("json") ? with_colour(text) : text);
}

void CliCall::show_done(std::ostream& shown, const std::string& line, const std::vector<Transferred>& databases) const {
  if (!has("json")) {
    shown << line << std::endl;
    return;
  }
  shown << done_json(line, databases) << std::flush;
}

Result<int> CliCall::work(std::ostream& shown, const Work& work) {
  NodeClient client = TRY(node());
  std::vector<Transferred> transferred;
  const std::string done = TRY(run_in_command(streams_, client, [&](FileSystem& files, CommandContext& context) {
    Result<std::string> line = work(files, context);
    transferred = context.transferred;
    return line;
  }));
  show_done(shown, done, transferred);
  return 0;
}

}  // namespace litefs
