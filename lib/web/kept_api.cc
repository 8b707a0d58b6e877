#include "web/kept_api.h"

#include "base/file_choice.h"
#include "config/values.h"
#include "db/kept/kept_copies.h"
#include "db/state/paths.h"
#include "node/node.h"
#include "web/answers.h"

namespace litefs {
namespace {

// Empty if it is not given. A zero byte would cut a command's argument short, and so name something else.
Result<std::string> optional_word(HttpExchange& exchange, const std::string& name) {
  std::string word = exchange.request().query(name).value_or("");
  if (has_control_characters(word)) return Error(ErrorCode::kInvalid, name + ": has a control character");
  return word;
}

Result<std::string> required_word(HttpExchange& exchange, const std::string& name) {
  std::string word = TRY(optional_word(exchange, name));
  if (word.empty()) return Error(ErrorCode::kInvalid, name + " required");
  return word;
}

Status pass_word_on(HttpExchange& exchange, const std::string& name, CommandJob& job) {
  if (std::string word = TRY(optional_word(exchange, name)); !word.empty()) job.words.push_back(std::move(word));
  return {};
}

Status pass_switch_on(HttpExchange& exchange, const std::string& name, CommandJob& job) {
  if (TRY(parameter(exchange, name, parse_bool)).value_or(false)) job.command.push_back("-" + name);
  return {};
}

}  // namespace

Status KeptApi::list(const HttpExchangePtr& exchange) { return answer_with(exchange, {{"kept", "list"}}); }

Status KeptApi::export_copy(const HttpExchangePtr& exchange, Audience audience) {
  TRY(check_has_runner());
  const std::string id = TRY(required_word(*exchange, "id"));
  const auto write = [this, id, audience](const std::string& file, const auto& is_cancelled) -> Status {
    if (audience == Audience::kReaders) TRY(check_has_no_files(id));
    TRY(run_on_worker({{"kept", "export"}, {id, file}, is_cancelled}));
    return {};
  };
  return transfers_.begin_download(exchange, id, write);
}

// Runs on a worker. A refusal is answered like a command that fails.
Status KeptApi::check_has_no_files(const std::string& id) const {
  const std::vector<KeptCopy> copies = TRY(list_kept_copies(node_.environment().files, node_.options().data_dir));
  const Result<KeptCopy> copy = find_kept_copy(copies, id);
  if (!copy.ok()) return Error(ErrorCode::kDiverged, copy.error().message());
  const std::string& name = copy.value().name;  // empty: its manifest cannot be read
  if (copy.value().kind != KeptCopy::Kind::kFiles && !name.empty() && !name.starts_with(kArchiveName)) return {};
  return Error(ErrorCode::kDiverged, kFilesNeedAdmin);
}

Status KeptApi::restore(const HttpExchangePtr& exchange) {
  const std::string id = TRY(required_word(*exchange, "id"));
  CommandJob job{{"kept", "restore"}, {id}};
  TRY(pass_word_on(*exchange, "name", job));
  return answer_with(exchange, std::move(job));
}

Status KeptApi::import_keeping(const HttpExchangePtr& exchange, bool has_condition) {
  TRY(check_has_runner());
  const std::string flag = has_condition ? "-after=" + TRY(required_word(*exchange, "after")) : "-keep";
  return transfers_.begin_import(exchange, [this, flag](const ImportJob& job) -> Status {
    const Result<std::string> done = run_on_worker({{"import", flag}, {job.file, job.name}, job.is_cancelled});
    return done.ok() ? Status() : Error(done.error().code(), import_failure(done.error(), job).message());
  });
}

Status KeptApi::remove(const HttpExchangePtr& exchange) {
  const std::string ids = TRY(required_word(*exchange, "id"));
  CommandJob job{{"kept", "remove"}};
  for (const std::string_view id : split_list(ids, ',')) job.words.emplace_back(id);
  return answer_with(exchange, std::move(job));
}

Status KeptApi::delete_database(const HttpExchangePtr& exchange) {
  const std::string name = TRY(required_word(*exchange, "name"));
  CommandJob job{{"delete"}, {name}};
  TRY(pass_switch_on(*exchange, "force", job));
  return answer_with(exchange, std::move(job));
}

Status KeptApi::undelete(const HttpExchangePtr& exchange) {
  if (!TRY(parameter(*exchange, "all", parse_bool)).value_or(false)) TRY(required_word(*exchange, "name"));
  CommandJob job{{"undelete"}};
  for (const char* name : {"all", "force"}) TRY(pass_switch_on(*exchange, name, job));
  for (const char* name : {"name", "id"}) TRY(pass_word_on(*exchange, name, job));
  return answer_with(exchange, std::move(job));
}

Status KeptApi::check_has_runner() const {
  if (runner_) return {};
  return Error(ErrorCode::kUnsupported,
               "this node runs inside an application: run 'litefs' on its machine, with -data");
}

// respond_error() answers kDiverged with 409.
Result<std::string> KeptApi::run_on_worker(const CommandJob& job) const {
  Result<std::string> printed = runner_(job);
  return printed.ok() ? printed : Error(ErrorCode::kDiverged, printed.error().message());
}

// A command goes on if its client leaves, so that a lost connection does not leave a change half made.
Status KeptApi::answer_with(const HttpExchangePtr& exchange, CommandJob job) {
  TRY(check_has_runner());
  if (running_ == kAtOnceMax) return too_many("commands");
  ++running_;
  job.is_cancelled = [this] { return threads_.is_stopping(); };
  threads_.work([this, job = std::move(job)] { return run_on_worker(job); },
                [this, exchange](const Result<std::string>& json) {
                  --running_;
                  json.ok() ? exchange->respond(200, kJsonType, json.value()) : respond_error(*exchange, json.error());
                });
  return {};
}

}  // namespace litefs
