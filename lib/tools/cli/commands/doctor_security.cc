// What `litefs doctor` (doctor.h) and `litefs config check` find out about TLS, the secret and the certificates.
#include <sys/stat.h>

#include <algorithm>

#include "base/time_text.h"
#include "config/backup_keys.h"
#include "tls/security.h"
#include "tools/cli/commands/doctor.h"

namespace litefs {
namespace {

constexpr const char* kSecurityCheck = "security";
constexpr int64_t kCertificateWarningMs = 14LL * 24 * 3600 * 1000;

// The files and the running node mostly have the same to say.
bool is_found_already(const Examination& exam, const std::string& what) {
  return std::any_of(exam.findings.begin(), exam.findings.end(), [&](const auto& one) { return one.what == what; });
}

void examine_expiry(Examination& exam, int64_t until_ms) {
  const int64_t left_ms = until_ms - system_clock()->wall_ms();
  const std::string what = "this node's certificate expires soon, at " + rfc3339_text(until_ms);
  if (left_ms < 0 || left_ms > kCertificateWarningMs || is_found_already(exam, what)) return;
  exam.warning(kSecurityCheck, what, "renew it; a running node takes the changed files by itself");
}

void examine_privacy(Examination& exam, const std::string& key, const std::string& path) {
  // Through a symbolic link, whose own mode allows everything. Kubernetes provides its Secrets that way.
  struct stat info = {};
  if (path.empty() || stat(path.c_str(), &info) != 0 || (info.st_mode & (S_IROTH | S_IWOTH)) == 0) return;
  exam.warning(kSecurityCheck,
               key + " " + path + " may be " + (info.st_mode & S_IROTH ? "read" : "written") + " by every user",
               "run 'chmod o-rw' on it");
}

// Returns whether a node can use them.
bool examine_security_files(Examination& exam) {
  const SecurityOptions& options = exam.options->security;
  const std::unique_ptr<FileSystem> files = posix_file_system();
  const int64_t now_ms = system_clock()->wall_ms();
  examine_privacy(exam, "security.secret-file", options.secret_file);
  examine_privacy(exam, "security.key-file", options.key_file);
  const Result<SecurityFiles> read = SecurityFiles::read(*files, options);
  const Result<Credentials::Ptr> made =
      read.ok() ? Credentials::for_node(options, read.value(), {}, now_ms) : Result<Credentials::Ptr>(read.error());
  if (!made.ok()) {
    note_start_error(exam, kSecurityCheck, made.error(),
                     "no node starts with it: mend it, or change the keys below 'security'");
    return false;
  }
  const Credentials& credentials = *made.value();
  const std::string trouble = credentials.trouble(place_of(*exam.options).advertised_host, now_ms);
  if (!trouble.empty()) exam.problem(kSecurityCheck, trouble, "other nodes refuse it: issue another certificate");
  if (!credentials.is_of_secret()) examine_expiry(exam, credentials.valid_until_ms());
  return trouble.empty();
}

void examine_backup_key_file(Examination& exam) {
  const BackupOptions& options = exam.options->backup;
  const std::unique_ptr<FileSystem> files = posix_file_system();
  examine_privacy(exam, "backup.key-file", options.key_file);
  if (const Result<std::vector<std::string>> keys = load_backup_keys(*files, options); !keys.ok()) {
    note_start_error(exam, kSecurityCheck, keys.error(), "no node starts with it: mend it, or change backup.key-file");
  }
}

void note_protection(Examination& exam, const std::string& tls, bool accepts_plain, const std::string& risk) {
  if (tls != "off") {
    exam.ok(kSecurityCheck, std::string(tls == "secret" ? "TLS with a secret" : "TLS with certificates") +
                                (accepts_plain ? ", and plain connections" : ""));
  } else if (risk.empty()) {
    exam.ok(kSecurityCheck, "no TLS; http.addr is on loopback, or security.insecure is set");
  }
  if (!risk.empty()) exam.warning(kSecurityCheck, risk, "let only trusted machines reach the port");
}

void examine_running_security(Examination& exam) {
  const Json security = (*exam.status)["security"];
  note_protection(exam, security["tls"].text(), security["accepts_plain"].is_true(), security["risk"].text());
  // Not a problem: any stranger can fail a handshake.
  if (const std::string error = security["error"].text(); !error.empty() && !is_found_already(exam, error)) {
    exam.warning(kSecurityCheck, error, "see the node's log");
  }
  const Json expiry = security["certificate_expires_ms"];
  if (!expiry.is_null()) examine_expiry(exam, static_cast<int64_t>(expiry.number()));
}

}  // namespace

void examine_security(Examination& exam) {
  if (exam.options) examine_backup_key_file(exam);
  const bool is_on = exam.options && exam.options->security.is_on();
  const bool is_usable = is_on && examine_security_files(exam);
  // A running node may have a LITEFS_SECRET that this command lacks.
  if (exam.status) return examine_running_security(exam);
  if (!exam.options) return;
  const SecurityOptions& options = exam.options->security;
  const std::string risk = security_risk(options, exam.options->listen);
  if (is_on && !is_usable && risk.empty()) return;
  note_protection(exam,
                  !is_usable                   ? "off"
                  : options.has_certificates() ? "certificates"
                                               : "secret",
                  options.accepts_plain, risk);
}

}  // namespace litefs
