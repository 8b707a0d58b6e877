#include "fuse/cli_call.h"

#include <algorithm>
#include <charconv>

#include "config/values.h"
#include "fuse/cli_config.h"

namespace litefs {

Status CliCall::parse(const CliCommand& command, const std::vector<std::string>& args) {
  using Takes = CliCommand::Takes;
  for (size_t i = 0; i < args.size() && !has("help"); ++i) {
    const std::string& arg = args[i];
    if (arg == "--" && command.takes != Takes::kNothing) {
      words_.insert(words_.end(), args.begin() + static_cast<ptrdiff_t>(i) + 1, args.end());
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
  const auto flag = std::find_if(command.terms.begin(), command.terms.end(),
                                 [&](const CliTerm& term) { return term.is_flag() && term.name() == name; });
  if (flag == command.terms.end()) return wrong("unknown flag '" + arg + "'");
  if (!flag->value().empty()) {
    if (!is_attached && *at + 1 < args.size()) text = args[++*at];
    if (text.empty()) return wrong("-" + name + " needs a value");
  } else if (text == "false") {
    // Scripts for LiteFS give switches as Go reads them: -promote=$IS_FIRST.
    flags_.erase(name);
    return {};
  } else if (is_attached && text != "true") {
    return wrong("-" + name + " takes no value");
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
  if (!time_ms.ok()) return wrong("-" + flag + ": " + time_ms.error().message());
  return std::chrono::milliseconds(time_ms.value());
}

Result<uint64_t> CliCall::count(const std::string& flag, uint64_t otherwise) {
  if (!has(flag)) return otherwise;
  const std::string text = value(flag);
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error == std::errc() && end == text.data() + text.size() && number > 0) return number;
  return wrong("-" + flag + ": '" + text + "' is no number from 1 up");
}

Error CliCall::wrong(const std::string& what) {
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

Result<std::string> CliCall::data_dir() {
  if (has("data")) return absolute_path(value("data"));
  return absolute_path(TRY(load_config({.path = value("config")})).options.data_dir);
}

Result<int> CliCall::work(std::ostream& shown, const Work& work) {
  NodeClient client(TRY(data_dir()));
  std::unique_ptr<Signals> signals = TRY(Signals::create());
  std::unique_ptr<FileSystem> files = posix_file_system();
  CommandContext context{err(), streams_.err_is_terminal, streams_.in_fd, streams_.out_fd, *signals, client};
  Result<std::string> done = work(*files, context);
  signals->release();
  shown << TRY(done) << std::endl;
  return 0;
}

}  // namespace litefs
