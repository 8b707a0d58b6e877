#include "tools/daemon/running_config.h"

#include <atomic>
#include <cerrno>

#include "base/mutex.h"
#include "config/backup_keys.h"
#include "env/file.h"
#include "litefs/litefs.h"
#include "node/cluster/candidate_by_url.h"
#include "tls/secret.h"
#include "tools/daemon/cli_log.h"
#include "tools/daemon/hidden_secrets.h"
#include "tools/daemon/trace_file.h"

namespace litefs {
namespace {

using KeyValues = std::map<std::string, std::string>;

bool is_reloaded(const std::string& key) {
  return key.starts_with("log.") || key.starts_with("data.retention") || key.starts_with("data.deleted-retention") ||
         key.starts_with("security.");
}

// The keys that differ, with commas: those that a reload takes, or the others.
std::string changed_keys(const KeyValues& before, const KeyValues& now, bool reloaded) {
  std::string keys;
  for (const std::string& key : configuration_keys()) {
    const bool is_same = before.contains(key) ? now.contains(key) && now.at(key) == before.at(key) : !now.contains(key);
    if (!is_same && is_reloaded(key) == reloaded) keys += (keys.empty() ? "" : ",") + key;
  }
  return keys;
}

void apply_flags(const MountFlags& flags, Options& options) {
  if (!flags.command.empty()) options.exec = {ExecCommand{flags.command, false}};
  if (flags.is_once) options.exec.clear();
  if (flags.log_level) options.log_level = *flags.log_level;
  if (flags.fuse_debug) options.program.fuse_debug = true;
}

// The start says what is wrong with a file that cannot be read.
std::vector<std::string> secrets_and_keys(const Options& options) {
  const std::unique_ptr<FileSystem> files = posix_file_system();
  std::vector<std::string> all;
  for (const auto& some : {read_secrets(*files, options.security), load_backup_keys(*files, options.backup)}) {
    if (some.ok()) all.insert(all.end(), some.value().begin(), some.value().end());
  }
  return all;
}

}  // namespace

// The level is kept here, as each part of the node has a copy of the Log.
class RunningConfig::Sink final : public LogSink {
 public:
  Sink(const Options& options, bool traces_to_output) {
    configure(options);
    if (traces_to_output) trace_ = trace_output_sink(*clock_, trace_);
    if (options.program.trace_path.empty()) return;
    const Result<std::shared_ptr<LogSink>> opened = trace_file_sink(*clock_, options.program);
    if (opened.ok()) {
      trace_ = traces_to_output ? trace_output_sink(*clock_, opened.value()) : opened.value();
    } else {
      Log(terminal()).warning("no trace is written").error(opened.error());
    }
  }

  void configure(const Options& options) {
    MutexLock lock(mutex_);
    // The sink may hold lines for a slow reader.
    const std::pair form(options.log_timestamps, options.program.log_json);
    if (std::exchange(form_, form) != form)
      terminal_ = terminal_log_sink(*clock_, {.timestamps = form.first, .json = form.second});
    level_ = options.log_level;
  }

  void write(LogLevel level, std::string_view line) override {
    trace_->write(level, line);
    if (level >= level_) terminal()->write(level, line);
  }

  LogSink* trace() { return trace_.get(); }

 private:
  std::shared_ptr<LogSink> terminal() {
    MutexLock lock(mutex_);
    return terminal_;
  }

  const std::unique_ptr<Clock> clock_ = system_clock();
  std::shared_ptr<LogSink> trace_ = null_log_sink();
  std::atomic<LogLevel> level_{LogLevel::kInfo};
  Mutex mutex_;  // a leaf
  std::shared_ptr<LogSink> terminal_ GUARDED_BY(mutex_);
  std::optional<std::pair<bool, bool>> form_ GUARDED_BY(mutex_);  // of its lines
};

Result<std::unique_ptr<RunningConfig>> RunningConfig::load(ConfigSource source, const MountFlags& flags) {
  ConfigReport report = TRY(examine_config(source));
  TRY(report.status());
  TRY(find_candidate_by_url(*posix_file_system(), report.options));
  apply_flags(flags, report.options);
  for (Options& node : report.of_stores) {
    apply_flags(flags, node);
    node.program.serve.is_restore_asked = node.program.serve.is_restore_asked || flags.restores_missing;
  }
  source.path = report.file_name;  // a reload does not search again
  if (has_secrets(report.options)) forbid_core_dumps();
  source.withdrawn_variables = withdraw_secret_variables(secrets_and_keys(report.options));
  S3Options& s3 = report.options.backup.s3;
  s3.hidden_variables = withdraw_store_credentials(report.options.backup);
  source.withdrawn_variables.insert(s3.hidden_variables.begin(), s3.hidden_variables.end());
  return std::unique_ptr<RunningConfig>(new RunningConfig(std::move(source), flags, std::move(report)));
}

RunningConfig::RunningConfig(ConfigSource source, MountFlags flags, ConfigReport report)
    : source_(std::move(source)),
      flags_(std::move(flags)),
      started_(std::move(report)),
      backup_keys_(load_backup_keys(*posix_file_system(), started_.options.backup)),
      values_(started_.values),
      sink_(std::make_shared<Sink>(started_.options, flags_.tracing)),
      log_(sink_, LogLevel::kDebug),
      trace_(std::shared_ptr<LogSink>(sink_, sink_->trace()), LogLevel::kDebug) {
  log_.info("configuration read").kv("file", source_.path).kv("version", litefs_version());
  log_findings(started_);
}

void RunningConfig::log_findings(const ConfigReport& report) const {
  for (const ConfigFinding& finding : report.findings) {
    const std::string text = finding.text(report.file_name);
    switch (finding.severity) {
      case ConfigFinding::Severity::kError: log_.error("configuration is wrong").kv("what", text); break;
      case ConfigFinding::Severity::kWarning: log_.warning("configuration is doubtful").kv("what", text); break;
      case ConfigFinding::Severity::kNote: log_.debug("configuration key taken").kv("what", text); break;
    }
  }
}

void RunningConfig::reload(const std::function<Status(const Options&)>& apply) {
  constexpr const char* kKept = "configuration not reloaded, the old one stays";
  const auto explained = [&user = options().program.user.name](const Error& error) {
    const bool is_denied = !user.empty() && error.system_error() == EACCES;
    return is_denied ? error.with_context("the node runs as " + user + ", who must be able to read the file") : error;
  };
  const Result<ConfigReport> read = examine_config(source_);
  if (!read.ok()) {
    log_.error(kKept).error(explained(read.error()));
    return;
  }
  ConfigReport report = read.value();
  apply_flags(flags_, report.options);
  log_findings(report);
  if (!report.status().ok()) {
    log_.error(kKept).kv("file", source_.path);
    return;
  }
  if (has_secrets(report.options)) forbid_core_dumps();
  if (const Status applied = apply(report.options); !applied.ok()) {
    log_.error(kKept).error(explained(applied.error()));
    return;
  }
  sink_->configure(report.options);
  KeyValues wanted = report.values;
  const Result<std::vector<std::string>> keys = load_backup_keys(*posix_file_system(), report.options.backup);
  // A key file with another content counts as a changed value.
  if (wanted.contains("backup.key-file") && keys.ok() && backup_keys_.ok() && keys.value() != backup_keys_.value()) {
    wanted["backup.key-file"].clear();
  }
  const std::string waiting = changed_keys(started_.values, wanted, false);
  if (!waiting.empty()) log_.warning("changed keys need a restart").kv("keys", waiting);
  log_.info("configuration reloaded")
      .kv("file", source_.path)
      .kv("changed", changed_keys(values_, report.values, true));
  values_ = report.values;
}

}  // namespace litefs
