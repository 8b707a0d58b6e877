#include "operations/embedded/library_context.h"

#include <algorithm>
#include <utility>

#include "base/unit_text.h"
#include "embed/cancellation.h"
#include "embed/node_access.h"
#include "import/vfs_destination.h"
#include "operations/transfer/confirmed_destination.h"

namespace litefs {
namespace {

// The caller's wish to cancel is no event, so it is asked for.
constexpr std::chrono::milliseconds kAskCallerEvery{50};

}  // namespace

LibraryContext::LibraryContext(NodeAccess& access, Settings settings)
    : OperationContext(client_), access_(access), settings_(std::move(settings)), client_(access.options().data_dir) {
  client_.set_check([this] { return check_interrupted(); });
  client_.set_own_node([this]() -> WebService* {
    const std::shared_ptr<EmbeddedNode> own = access_.own_node();
    return own ? &own->web() : nullptr;
  });
}

FileSystem& LibraryContext::files() { return access_.files(); }

LoginSources LibraryContext::login() const { return {.security = access_.options().security}; }

Status LibraryContext::wait_for_node() {
  for (const Time::time_point until = Time::now() + settings_.wait;;) {
    TRY(check_interrupted());
    if (node.is_own_node()) return {};
    const Result<NodeClient::Report> answer = node.status(NodeClient::no_databases());
    if (answer.ok()) return {};
    if (answer.error().code() == ErrorCode::kReadOnly) return answer.error();  // this user may not ask
    if (Time::now() >= until) return Error(ErrorCode::kTimedOut, answer.error().message());
    TRY(wait(kAskCallerEvery));
  }
}

Status LibraryContext::check_sqlite() {
  if (TRY(sqlite_takes_threads())) return {};
  return Error(ErrorCode::kUnsupported,
               "the application's SQLite is single-threaded; run 'litefs' on its machine, with -data");
}

Status LibraryContext::check_vfs() {
  if (!access_.importer().is_set())
    return Error(ErrorCode::kUnsupported, "this writes through the VFS: call sqlite3_litefs_register() first");
  // A node answers before it has a role, also when this process has just taken it over.
  const Time::time_point until = Time::now() + settings_.wait;
  while (access_.role() == NodeRole::kStarting && Time::now() < until) TRY(wait(kAskCallerEvery));
  return check_sqlite();
}

Error LibraryContext::explained(const Error& error) const {
  if (end_ == End::kNone) return error;
  return {end_ == End::kTimedOut ? ErrorCode::kTimedOut : ErrorCode::kCancelled, error.message()};
}

// Operations unwind at kCancelled, so a deadline has that code until explained() is asked.
Status LibraryContext::look() {
  const Time::time_point now = Time::now();
  if (end_ == End::kNone && settings_.timeout.count() != 0 && now >= began_ + settings_.timeout) end_ = End::kTimedOut;
  if (end_ == End::kNone && is_wait_cancelled()) end_ = End::kCancelled;
  if (end_ == End::kNone && settings_.go_on && std::this_thread::get_id() == thread_ && now >= next_ask_) {
    next_ask_ = now + kAskCallerEvery;
    const std::shared_ptr<Step> present = step_.lock();
    const Step step = present ? *present : Step();
    if (!settings_.go_on(step.what, step.bytes, step.total_bytes)) end_ = End::kCancelled;
  }
  if (end_ == End::kNone) return {};
  if (end_ == End::kCancelled) return Error(ErrorCode::kCancelled, "interrupted");
  return Error(ErrorCode::kCancelled, "not done within " + duration_text(settings_.timeout.count()));
}

Status LibraryContext::wait(std::chrono::milliseconds time_max) {
  for (const Time::time_point until = Time::now() + time_max;;) {
    TRY(look());
    const Time::duration left = until - Time::now();
    if (left <= Time::duration::zero()) return {};
    std::this_thread::sleep_for(std::min<Time::duration>(left, kAskCallerEvery));
  }
}

void LibraryContext::warn(const std::string& what) {
  if (settings_.warn) return settings_.warn(what);
  access_.log().warning("an operation warns").kv("detail", what);
}

OperationContext::ShowProgress LibraryContext::begin_step(const std::string& what) {
  const auto step = std::make_shared<Step>(Step{what});
  step_ = step;
  return [step](uint64_t bytes, uint64_t total_bytes) {
    step->bytes = bytes;
    step->total_bytes = total_bytes;
  };
}

// Also as a guest of `litefs serve`, whose applications use plain files.
Result<std::unique_ptr<ImportDestination>> LibraryContext::reach(FileSystem& /*files*/, const std::string& name,
                                                                 const op::DatabaseAccess& /*access*/) {
  std::unique_ptr<ImportDestination> vfs = TRY(vfs_destination(access_, name));
  if (!access_.confirms_commits(name) && !access_.is_guest()) return vfs;
  return std::unique_ptr<ImportDestination>(
      std::make_unique<ConfirmedDestination>(std::move(vfs), node, settings_.wait));
}

Result<std::string> LibraryContext::check_source(SourceDatabase& source) {
  const WorkStep step(*this, "checking " + source.shown_name());
  return source.check_while([this] { return check_interrupted(); }, /*excuses_keys=*/true);
}

}  // namespace litefs
