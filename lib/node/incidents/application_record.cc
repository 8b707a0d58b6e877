#include "node/incidents/application_record.h"

#include <algorithm>

#include "json/fields.h"

namespace litefs {

RunReport RunReport::parse(std::string_view line) {
  const Json json = Json::parse_written(line).value_or(Json());
  return {fields::read<ApplicationStatus>(json["application"], kShortTexts), json["is_last"].is_true(),
          fields::read<std::string>(json["end"], kShortTexts)};
}

std::string RunReport::line() const {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  fields::write(json.begin_object().key("application"), application);
  std::string text = json.key("is_last").value(is_last).key("end").value(end).end_object().take();
  text.pop_back();
  return text;
}

ApplicationRecord::Command* ApplicationRecord::find(uint64_t reporter, const std::string& line) {
  const auto found = std::find_if(commands_.begin(), commands_.end(), [&](const Command& command) {
    const bool is_free = command.status.state == ApplicationStatus::State::kStopped;
    if (line.empty()) return command.reporter == reporter && !is_free;
    return command.status.command == line && (command.reporter == reporter || is_free);
  });
  if (found != commands_.end()) return &*found;
  if (line.empty()) return nullptr;
  if (commands_.size() == NodeSummary::kApplicationsMax) {
    commands_.erase(std::ranges::max_element(commands_, {}, [](const Command& one) { return one.status.state; }));
  }
  return &commands_.emplace_back(Command{.status = {.command = line}});
}

std::optional<TimelineEvent> ApplicationRecord::take(uint64_t reporter, RunReport report) {
  using State = ApplicationStatus::State;
  ApplicationStatus& told = report.application;
  Command* const command = find(reporter, told.command);
  if (!command) return std::nullopt;
  ApplicationStatus& status = command->status;
  const bool was_running = status.state == State::kRunning;
  if (!told.command.empty()) {
    if (!was_running || told.pid != status.pid) {
      ++starts_;
      status.restarts += command->end.empty() ? 0 : 1;
      command->started_ms = clock_.boottime_ms();
      status.since_ms = clock_.wall_ms();
    }
    command->reporter = reporter;
    command->is_last = report.is_last;
    status.pid = told.pid;
    status.output = std::move(told.output);
  }
  status.state = told.state;
  if (told.state == State::kRunning || (told.command.empty() && !was_running)) return std::nullopt;
  status.since_ms = clock_.wall_ms();
  const int64_t run_ms = clock_.boottime_ms() - command->started_ms;
  if (run_ms >= kShortRunMs || told.state == State::kEnded) command->short_failures = 0;
  if (told.state == State::kFailed) {
    ++command->short_failures;
    command->last_run_ms = run_ms;
  }
  command->end = report.end;
  if (!command->is_last && told.state == State::kEnded)
    commands_.erase(commands_.begin() + (command - commands_.data()));
  if (report.end.empty() || told.state == State::kEnded) return std::nullopt;
  return TimelineEvent{
      .kind = event_kind::kExit,
      .what = (command->is_last ? "the application " : "the command " + status.command + " ") + report.end,
      .output = status.output};
}

std::vector<ApplicationStatus> ApplicationRecord::applications() const {
  std::vector<ApplicationStatus> all(commands_.size());
  std::ranges::transform(commands_, all.begin(), &Command::status);
  return all;
}

// A new run ends the loop when it has clearly outlasted the run before.
bool ApplicationRecord::loops(const Command& command) const {
  constexpr int64_t kMarginMs = 3000;
  if (command.short_failures < 2 || command.end.empty()) return false;
  return command.status.state == ApplicationStatus::State::kFailed ||
         (command.status.state == ApplicationStatus::State::kRunning &&
          clock_.boottime_ms() - command.started_ms < command.last_run_ms + kMarginMs);
}

bool ApplicationRecord::is_in_crash_loop() const {
  return std::ranges::any_of(commands_, [this](const Command& command) { return loops(command); });
}

std::string ApplicationRecord::failure() const {
  for (const Command& command : commands_) {
    if (command.status.state == ApplicationStatus::State::kFailed || loops(command))
      return command.status.command + " " + command.end;
  }
  return "";
}

std::string ApplicationRecord::preparation() const {
  for (const Command& command : commands_) {
    if (!command.is_last && command.status.state == ApplicationStatus::State::kRunning) return command.status.command;
  }
  return "";
}

}  // namespace litefs
