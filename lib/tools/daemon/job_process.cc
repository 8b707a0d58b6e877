#include "tools/daemon/job_process.h"

#include <sys/mman.h>
#include <unistd.h>

#include <iostream>
#include <iterator>

#include "base/error_cause.h"
#include "base/json_writer.h"
#include "env/child_process.h"
#include "env/descriptor.h"
#include "env/file.h"
#include "json/json.h"

namespace litefs {
namespace {

// Both sides are one program, so enums pass as numbers.
std::string encode_job(const std::string& data_dir, const OperationJob& job) {
  JsonWriter json;
  json.begin_object().key("data_dir").value(data_dir).key("kind").value(static_cast<int>(job.kind));
  json.key("name").value(job.name).key("file").value(job.file).key("after").value(job.after);
  json.key("force").value(job.force).key("keeps_present").value(job.keeps_present).key("ids").begin_array();
  for (const std::string& id : job.ids) json.value(id);
  return json.end_array().end_object().take();
}

OperationJob decode_job(const Json& json) {
  OperationJob job{.kind = static_cast<OperationJob::Kind>(json["kind"].number()),
                   .name = json["name"].text(),
                   .file = json["file"].text(),
                   .force = json["force"].is_true(),
                   .keeps_present = json["keeps_present"].is_true(),
                   .after = json["after"].text()};
  for (const Json& id : json["ids"].items()) job.ids.push_back(id.text());
  return job;
}

std::string encode_job_result(const Result<std::string>& result) {
  JsonWriter json;
  json.begin_object();
  if (result.ok()) return json.key("answer").value(result.value()).end_object().take();
  const Error& error = result.error();
  json.key("code").value(static_cast<int>(error.code())).key("cause").value(static_cast<int>(error.cause()));
  return json.key("message").value(error.message()).end_object().take();
}

Result<std::string> decode_job_result(const std::string& text, const OperationJob& job) {
  const Json json = Json::parse_written(text).value_or(Json());
  if (!json.is_object()) {
    const std::string what = job.kind == OperationJob::Kind::kImport ? "import" : "command";
    return Error(ErrorCode::kIo, "the " + what + " was killed; the database is as it was, or wholly the new one");
  }
  if (!json["answer"].is_null()) return json["answer"].text();
  return Error(static_cast<ErrorCode>(json["code"].number()), json["message"].text(),
               static_cast<ErrorCause>(json["cause"].number()));
}

}  // namespace

// If the process is killed, SQLite's next user rolls back. Its progress is no line of the node's log.
Result<std::string> run_by_process(const std::string& data_dir, const OperationJob& job) {
  const std::string request = encode_job(data_dir, job);
  const Descriptor in(memfd_create("job", MFD_CLOEXEC));
  if (in.get() < 0 || pwrite(in.get(), request.data(), request.size(), 0) != std::ssize(request))
    return errno_error(errno, "pass the operation to its process");
  const ChildProcess::Program program{.words = {"litefs", kJobWord},
                                      .path = "/proc/self/exe",
                                      .descriptors = {in.get(), ChildProcess::kOutput, ChildProcess::kNull},
                                      .keeps_blocked_signals = true};
  const ChildProcess::Limits limits{.is_cancelled = job.is_cancelled, .output_bytes_max = SIZE_MAX};
  return decode_job_result(TRY(ChildProcess::run("start a process for the operation", program, limits)).output, job);
}

Status import_by_process(const std::string& data_dir, const ImportJob& job) {
  const Result<std::string> done =
      run_by_process(data_dir, {.name = job.name, .file = job.file, .is_cancelled = job.is_cancelled});
  return done.ok() ? Status() : import_failure(done.error(), job);
}

int serve_job(const std::function<Result<std::string>(const std::string&, const OperationJob&)>& run) {
  const std::string request(std::istreambuf_iterator<char>(std::cin), {});
  const Json json = Json::parse_written(request).value_or(Json());
  if (!json.is_object()) {
    std::cerr << "litefs: " << kJobWord << " is for the node's own use\n";
    return 1;
  }
  std::cout << encode_job_result(run(json["data_dir"].text(), decode_job(json))) << std::flush;
  return 0;
}

}  // namespace litefs
