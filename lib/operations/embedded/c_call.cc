#include "operations/embedded/c_call.h"

#include <filesystem>

#include "db/state/paths.h"
#include "embed/c_api.h"
#include "web/answers.h"

namespace litefs {
namespace {

Result<LibraryContext::Settings> settings_of(const litefs_control* given) {
  LibraryContext::Settings settings;
  if (given == nullptr) return settings;
  TRY(check_sized(given, "control"));
  const litefs_control control = *given;
  settings.timeout = std::chrono::milliseconds(control.timeout_ms);
  if (control.wait_ms != 0) settings.wait = std::chrono::milliseconds(control.wait_ms);
  if (control.progress != nullptr) {
    settings.go_on = [control](const std::string& step, uint64_t bytes, uint64_t total_bytes) {
      return control.progress(control.context, step.c_str(), bytes, total_bytes) == 0;
    };
  }
  if (control.warning != nullptr)
    settings.warn = [control](const std::string& what) { control.warning(control.context, what.c_str()); };
  return settings;
}

}  // namespace

int run_c_operation(litefs_node* node, const litefs_control* control,
                    const std::function<Status(LibraryContext&)>& work) {
  return call_with_node(node, [&](NodeAccess& access) -> Status {
    LibraryContext context(access, TRY(settings_of(control)));
    Status done = context.wait_for_node();
    if (done.ok()) done = work(context);
    return done.ok() ? done : context.explained(done.error());
  });
}

Status check_given(bool is_given, const std::string& argument) {
  return is_given ? Status() : Error(ErrorCode::kInvalid, argument + " is NULL");
}

Result<std::string> required_database(const char* name) {
  TRY(check_given(name != nullptr, "database"));
  return database_or_all(name);
}

Result<std::string> database_or_all(const char* name) {
  if (name == nullptr) return std::string();
  TRY(check_database_name(name));
  return std::string(name);
}

Result<std::string> required_path(const char* path, const std::string& argument) {
  if (path == nullptr || *path == 0) return Error(ErrorCode::kInvalid, argument + " is NULL or empty");
  std::error_code failed;
  std::string absolute = std::filesystem::absolute(path, failed);
  if (failed) return Error(ErrorCode::kIo, argument + " is relative, and the working directory is unknown");
  while (absolute.size() > 1 && absolute.back() == '/') absolute.pop_back();
  return absolute;
}

std::vector<std::string> strings_of(const char* const* array) {
  std::vector<std::string> strings;
  for (; array != nullptr && *array != nullptr; ++array) strings.emplace_back(*array);
  return strings;
}

litefs_position c_position(const Position& position) {
  return {position.epoch.value, position.txid.value, position.checksum.value};
}

litefs_position c_position(const std::string& text) {
  const Result<Position> position = parse_txid_or_position(text);
  return c_position(position.ok() ? position.value() : Position());
}

}  // namespace litefs
