// What `litefs doctor` (doctor.h) finds out about the backup: from the store, and from the node. It writes to the store
// only with -store.
#include "backup/read/backup_reader.h"
#include "base/time_parse.h"
#include "base/unit_text.h"
#include "node/core/node_file.h"
#include "tools/backup/store_trial.h"
#include "tools/cli/commands/doctor.h"

namespace litefs {
namespace {

constexpr const char* kBackupCheck = "backup";
constexpr std::chrono::milliseconds kDoctorStoreRetriesMax{2'000};
// These two are as in the alert rules.
constexpr int64_t kDoctorBackupLagMaxMs = 300'000;
constexpr int64_t kDoctorGapWarningMs = 86'400'000;
constexpr const char* kOwnPrefixAdvice =
    "give each cluster a backup.url of its own; to get that cluster's data, see 'litefs help restore'";
constexpr const char* kDamageAdvice = "'litefs backup verify' shows what can still be restored";

void examine_backup_place(Examination& exam, FileSystem& files) {
  constexpr std::string_view kFileScheme = "file://";
  const BackupOptions& options = exam.options->backup;
  if (!options.url.starts_with(kFileScheme)) {
    if (!options.keys.empty() || !options.key_file.empty()) return;
    return exam.warning(kBackupCheck, "it is not encrypted: whoever can read the bucket can read the databases",
                        "set backup.key-file, with a new prefix in backup.url");
  }
  const Result<FileInfo> store = files.info(nearest_existing(options.url.substr(kFileScheme.size())) + "/.");
  const Result<FileInfo> data = files.info(nearest_existing(exam.options->data_dir) + "/.");
  if (!store.ok() || !data.ok() || store.value().device != data.value().device) return;
  exam.warning(kBackupCheck, options.url + " is on the same file system as data.dir, and would be lost with it",
               "put it on another disk, or into a bucket");
}

void note_unreadable_store(Examination& exam, const Error& error) {
  if (error.code() == ErrorCode::kCorrupt) return exam.problem(kBackupCheck, error.message(), kDamageAdvice);
  const std::string what = "the store cannot be read: " + error.message();
  // The node may have variables or rights that this command lacks.
  if (exam.status && (*exam.status)["backup"]["state"].text() == "running") {
    return exam.warning(kBackupCheck, what, "the node has met no error: run this as its user, and with its variables");
  }
  exam.problem(kBackupCheck, what,
               is_transient(error) ? "check backup.url, the endpoint and the network"
                                   : "check backup.url, the key, and the credentials and their rights");
}

void examine_backup_summary(Examination& exam, FileSystem& files, const BackupSummary& summary) {
  const Options& options = *exam.options;
  const std::string& url = options.backup.url;
  const Result<uint64_t> own = NodeFile::cluster_of(files, options.data_dir);  // an error is a finding already
  if (own.ok() && own.value() != 0 && own.value() != summary.cluster) {
    return exam.problem(
        kBackupCheck,
        url + " has the backup of cluster " + hex16(summary.cluster) + ", and this is cluster " + hex16(own.value()),
        kOwnPrefixAdvice);
  }
  if (own.ok() && own.value() == 0 && may_be_primary(options) && !options.backup.restores_if_empty) {
    exam.warning(kBackupCheck, "data.dir is new, and " + url + " has a backup: no new cluster begins beside it",
                 "unless this node joins that cluster, set backup.restore-if-empty, or name another backup.url");
  }
  if (!summary.damage.empty()) return exam.problem(kBackupCheck, summary.damage, kDamageAdvice);
  const size_t count = summary.databases.size();
  exam.ok(kBackupCheck, url + " can be read: " + std::to_string(count) + (count == 1 ? " database, " : " databases, ") +
                            size_text(summary.stored_bytes) + (summary.is_encrypted ? ", encrypted" : ""));
}

void examine_backup_store(Examination& exam) {
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const std::unique_ptr<Clock> clock = system_clock();
  const std::unique_ptr<Random> random = system_random();
  // Only open() needs scratch files.
  const BackupEnvironment environment{*files, *clock, *random, system_runtime(), Log(null_log_sink()), ""};
  const BackupOptions& options = exam.options->backup;
  examine_backup_place(exam, *files);
  const Result<std::shared_ptr<BackupReader>> reader =
      BackupReader::create(environment, options, {.retries_max = kDoctorStoreRetriesMax});
  if (!reader.ok()) {
    return note_start_error(exam, kBackupCheck, reader.error(),
                            "no node starts with it: mend it, or change the keys below 'backup'");
  }
  const Status read = reader.value()->refresh();
  if (read.ok()) return examine_backup_summary(exam, *files, reader.value()->summary());
  if (read.error().code() != ErrorCode::kNotFound) return note_unreadable_store(exam, read.error());
  if (exam.status && !(*exam.status)["backup"]["uploaded_at"].is_null()) {
    return exam.problem(kBackupCheck, "the node has uploaded, and there is no backup at " + options.url,
                        "see whether it was deleted, or whether the node runs with another backup.url");
  }
  exam.ok(kBackupCheck, options.url + " can be read, and has no backup yet");
}

bool is_recent_gap(const std::string& time) {
  const int64_t now_ms = system_clock()->wall_ms();
  const Result<ParsedTime> parsed = parse_time(time, now_ms);
  return parsed.ok() && now_ms - parsed.value().wall_ms < kDoctorGapWarningMs;
}

void examine_running_backup(Examination& exam, const Json& backup) {
  const std::string state = backup["state"].text(), error = backup["error"].text();
  if (state == "standby") return exam.ok(kBackupCheck, "this node is on standby: only the primary uploads");
  const size_t findings_before = exam.findings.size();
  if (state == "refused") {
    exam.problem(kBackupCheck, "the node uploads nothing: " + error, "correct backup.url or the key, and restart it");
  } else if (state == "failing" || !error.empty()) {
    exam.problem(kBackupCheck, "it fails: " + error, "mend that; the node keeps trying");
  } else if (state == "starting") {
    exam.warning(kBackupCheck, "the node still reads what the store has", "if that lasts, see the node's log");
  }
  const auto lag_ms = static_cast<int64_t>(backup["lag_ms"].number());
  const int64_t interval_ms = exam.options ? exam.options->backup.interval_ms : 0;
  if (lag_ms > kDoctorBackupLagMaxMs + interval_ms) {
    exam.problem(kBackupCheck, "the store lacks commits that are " + duration_text(lag_ms) + " old",
                 "if there is no error, the uploads are too slow: look at the network and the store");
  }
  if (const std::string damage = backup["damage"].text(); !damage.empty()) {
    exam.problem(kBackupCheck, "the node has found damage: " + damage, kDamageAdvice);
  }
  if (exam.findings.size() == findings_before) {
    const std::string verified = backup["verified_at"].text();
    exam.ok(kBackupCheck, (lag_ms == 0 ? "the store has all commits" : "lag " + duration_text(lag_ms)) +
                              (verified.empty() ? "; not verified yet by a node" : "; verified at " + verified));
  }
  if (const std::string gap = backup["gap_at"].text(); !gap.empty() && is_recent_gap(gap)) {
    exam.warning(kBackupCheck, "some transactions before " + gap + " were skipped, and cannot be restored",
                 "see 'litefs backup list'; a larger data.retention-size bridges a longer outage");
  }
  if (const std::string warning = backup["warning"].text(); !warning.empty()) {
    exam.warning(kBackupCheck, warning, "the backup works all the same; look at the store's rights and features");
  }
}

}  // namespace

void examine_backup(Examination& exam) {
  const bool is_configured = exam.options && exam.options->backup.is_on();
  const Json running = exam.status ? (*exam.status)["backup"] : Json();
  if (is_configured) examine_backup_store(exam);
  if (running.is_object()) return examine_running_backup(exam, running);
  if (is_configured && exam.status) {
    exam.problem(kBackupCheck, "backup.url is set, but the node runs without a backup", "restart the node");
  } else if (!is_configured && (exam.options || exam.status)) {
    exam.ok(kBackupCheck, "none is configured; replicas do not help against a wrong DELETE, but backup.url does");
  }
}

void examine_store(Examination& exam) {
  CHECK(exam.options.has_value());
  const Result<std::unique_ptr<Signals>> signals = Signals::create();
  if (!signals.ok()) return exam.problem("store", signals.error().message(), "raise the limit of open files");
  for (const StoreFinding& found : try_store(*exam.options, *signals.value())) {
    switch (found.level) {
      case StoreFinding::Level::kOk: exam.ok(found.check, found.what); break;
      case StoreFinding::Level::kWarning: exam.warning(found.check, found.what, found.remedy); break;
      case StoreFinding::Level::kProblem: exam.problem(found.check, found.what, found.remedy); break;
    }
  }
}

}  // namespace litefs
