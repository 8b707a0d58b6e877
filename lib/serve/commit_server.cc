#include "serve/commit_server.h"

#include <algorithm>
#include <cstring>

#include "base/error_cause.h"
#include "db/apply/writer_loan.h"
#include "env/data_layout.h"
#include "env/process.h"
#include "node/failover/role_requests.h"
#include "node/forward/forwarding.h"
#include "node/output_gate.h"
#include "node/primary/tail_poller.h"
#include "node/run_ahead_limit.h"
#include "serve/database/lent_file.h"
#include "serve/database/plain_sharing.h"

namespace litefs {
namespace {

// None waits for a replica, but one may be logging a large transaction.
constexpr int kCommitThreads = 3;
constexpr size_t kCloseThreads = 3;
constexpr std::chrono::milliseconds kUnguardedLookEvery{250};
// A program that confirms its commits by `litefs sync` has so long to do that.
constexpr int64_t kUnguardedAfterNs = 1'000'000'000;
constexpr size_t kUnguardedMax = 16;
// For at most so long the commits of a database that waits for nothing go on without asking.
constexpr int64_t kFreeMaxMs = 1000;
// For so long a checkpoint may take to get the lock that is lent to it, and a close waits for the node's start.
constexpr std::chrono::seconds kLockTakenMax{2};
constexpr std::chrono::milliseconds kLoanLookEvery{1};
constexpr std::chrono::milliseconds kFollowAgainAfter{5};
constexpr std::chrono::seconds kFollowedWithin{10};
// For so long the lease waits for a failed writer's next try. With its way back that is less than a usual busy timeout.
constexpr int64_t kRetryMaxMs = 3000;
// It does so only in a container that is this new. The old one must not hold up its successor.
constexpr int64_t kNewContainerMs = 300'000;
// Reads that ask go on for so long without asking. No other node can get the lease and commit meanwhile.
constexpr int64_t kReadsFreeMs = 10;

void send_answer(const PacketCall& call, const CommitAnswer& answer) {
  call.answer(ByteView(reinterpret_cast<const uint8_t*>(&answer), sizeof answer));
}

Error file_is_gone() { return {ErrorCode::kNotFound, "the application's file has been removed or replaced"}; }

WithheldHeader header_of(const CommitRequest& request) { return {request.offset_bytes, std::to_array(request.header)}; }

CommitPoint point_of(const std::shared_ptr<PacketCall>& call, const CommitRequest& request) {
  CommitPoint point{.frame_offset = request.offset_bytes, .withheld = header_of(request)};
  point.check_writer = [call] {
    return call->is_abandoned() ? Status(Error(ErrorCode::kCancelled, "the writer has ended")) : Status();
  };
  return point;
}

}  // namespace

Status CommitServer::listen() {
  const std::string directory = sockets_dir(serve_files_dir(node_.options()));
  const bool is_wanted = needs_preload(node_.options()) || node_.options().lease.promotes_on_write;
  if (!is_wanted && !TRY(env_.files.exists(directory + "/" + kCommitSocketName))) return listen_for_closes();
  server_ = TRY(PacketServer::listen(directory, kCommitSocketName));
  // The library holds commits back only where it finds the socket, also after a power cut.
  return env_.files.sync_directory(directory);
}

Status CommitServer::listen_for_closes() {
  const std::string directory = sockets_dir(node_.options().data_dir), path = directory + "/" + kCloseSocketName;
  if (!node_.options().program.serve.offers_preload)
    return TRY(env_.files.exists(path)) ? env_.files.remove(path) : Status();
  Result<std::unique_ptr<PacketServer>> server = PacketServer::listen(directory, kCloseSocketName);
  if (!server.ok()) {
    env_.log.warning("closes do not wait for a checkpoint, so do not copy or replace a database just after one")
        .error(server.error());
    return {};
  }
  server_ = std::move(server).value();
  close_socket_ = path;
  return {};
}

Status CommitServer::start() {
  if (!server_) TRY(listen());
  if (!server_) return {};
  if (!is_mounted_) workers_ = std::make_unique<WorkerPool>(env_.runtime, "closes", kCloseThreads);
  const DurabilityOptions& durability = node_.options().durability;
  const bool may_wait = !is_mounted_ && durability.wants_copies() && !durability.expects_unguarded;
  for (int i = 0; i < (close_socket_.empty() ? kCommitThreads : 1); ++i) {
    threads_.push_back(
        env_.runtime.start_thread("commits-" + std::to_string(i), [this, looks = may_wait && i == 0] { run(looks); }));
  }
  return {};
}

void CommitServer::stop() {
  is_stopping_ = true;
  if (server_) server_->stop();
  threads_.clear();
  if (workers_) workers_->stop();  // its jobs may post further ones
  workers_.reset();
  if (server_ && !close_socket_.empty()) static_cast<void>(env_.files.remove(close_socket_).ok());
  server_.reset();
}

void CommitServer::run(bool looks_for_unguarded) {
  for (Runtime::TimePoint next_look; !is_stopping_;) {
    const bool looks = update_kept_lease() || looks_for_unguarded;
    if (const Call call = server_->next(looks ? static_cast<int>(kUnguardedLookEvery.count()) : -1)) take(call);
    if (!looks_for_unguarded || env_.runtime.now() < next_look) continue;
    look_for_unguarded();
    next_look = env_.runtime.now() + kUnguardedLookEvery;
  }
}

void CommitServer::take(const Call& call) {
  CommitRequest request;
  const Bytes& packet = call->packet;
  if (packet.size() <= sizeof request) return;
  std::memcpy(&request, packet.data(), sizeof request);
  const std::string name(packet.begin() + sizeof request, packet.end());
  if (request.kind == CommitRequest::Kind::kOtherFile && name.starts_with('/'))
    return node_.watchers().tell([&](NodeWatcher& watcher) { watcher.file_written(name); });
  if (request.kind == CommitRequest::Kind::kRemoval) return answer_remover(call, name);
  if (!call->file || (!close_socket_.empty() && !request.is_optional())) return;
  if (const Status begun = decide(call, request, name); !begun.ok()) answer(call, name, begun);
}

// Without an error, the call is answered now or later.
Status CommitServer::decide(const Call& call, const CommitRequest& request, const std::string& name) {
  using Kind = CommitRequest::Kind;
  if (request.version != CommitRequest::kVersion || request.kind < Kind::kFrame || request.kind > Kind::kAhead)
    return Error(ErrorCode::kUnsupported, "the application's library is of a later release");
  if (request.kind == Kind::kDeadWriter) {
    const std::shared_ptr<Database> database = node_.store().find(name);
    send_answer(
        *call, {.is_accepted = database && has_open(call, name) && node_.commits().has_unsettled(*database) ? 1u : 0u});
    return {};
  }
  if (!node_.options().program.serve.choice.takes(name)) {
    answer(call, name, {}, INT64_MAX);
    return {};
  }
  node_.promote_now(name);
  if (request.kind == Kind::kClosed) {
    finish_close(call, name);
    return {};
  }
  TRY(check_database_name(name));
  if (answers_about_lock(call, request, name)) return {};
  const bool is_frame = request.kind == Kind::kFrame || request.kind == Kind::kAhead,
             begins = request.kind == Kind::kBegin;
  const bool is_index = (begins || request.kind == Kind::kWritten) && has_open(call, name + "-shm");
  if (is_index && !begins && is_waited_for(name))
    env_.log.error(kUncheckedCommitMessage).kv("database", name).kv("pid", call->process());
  if (!is_index && !has_open(call, is_frame ? name + "-wal" : name)) return file_is_gone();
  if (is_mounted_ && !is_frame && !is_index) {
    answer(call, name, {}, INT64_MAX);  // the mount sees those transactions itself
    return {};
  }
  if (is_frame) front_end_.header_withheld(name + "-wal", header_of(request));
  if (begins) starting_.note_write();
  if (node_.forwarding().forwards()) {
    forward(call, request, name, is_index);
    return {};
  }
  CommitGate& commits = node_.commits();
  const std::shared_ptr<Database> database = node_.store().find(name);
  // During a handoff, a transaction that has its lock may still end.
  if (!commits.has_lease() || (!node_.is_primary() && !(is_frame && database && database->captures())))
    return defers(call, request, name) ? Status() : node_.read_only();
  const int64_t free_until_ms =
      begins && awaits_retry() ? 0 : std::min(commits.lease_end_ms(), env_.clock.boottime_ms() + kFreeMaxMs);
  const auto set_free = [=, this](const Status& outcome) { answer(call, name, outcome, free_until_ms); };
  if (begins) {
    node_.forwarding().wait_for_lock(name, set_free);
  } else if (request.kind == Kind::kExclusive || request.kind == Kind::kJournal) {
    return lend_file(call, name);
  } else if (request.kind == Kind::kHalt && node_.options().lease.promotes_on_write) {
    keep_lease_for(call);
  } else if (!is_waited_for(name) || request.kind == Kind::kHalt) {
    set_free({});
  } else if (request.kind == Kind::kLocked) {
    answer(call, name, {});
  } else if (!is_frame) {
    const auto done = [this, call, name](const Status& outcome) { answer(call, name, outcome); };
    // The file may stay among the application's files, which a wait covers as it does for a response.
    node_.outputs().wait(node_.outputs().stamp(), done, {.name = name, .is_for_response = env_.keeper && !database});
  } else {
    return commit(call, request, name, env_.runtime.now() + kFollowedWithin);
  }
  return {};
}

// False: the request needs a look at its file, and at the lease.
bool CommitServer::answers_about_lock(const Call& call, const CommitRequest& request, const std::string& name) {
  using Kind = CommitRequest::Kind;
  // Such a connection may only be closing, so it gets no error.
  const bool keeps_wal = request.kind == Kind::kJournal && (is_mounted_ || !may_lend(name));
  // A replica's mount lends its lock with the HALT lock, or not at all.
  const bool keeps_lock = request.kind == Kind::kExclusive && is_mounted_ && node_.forwarding().forwards();
  if (request.kind == Kind::kWriter) {
    send_answer(*call, {.is_accepted = node_.is_primary() ? 1u : 0u});
  } else if (request.kind == Kind::kRead) {
    answer_reader(call);
  } else if (request.kind == Kind::kMayLeaveWal || request.kind == Kind::kMayLockOut) {
    const bool lends = is_mounted_ || would_lend(name, request);
    if (!lends && request.kind == Kind::kMayLeaveWal && !has_told_of_wal_.exchange(true)) {
      env_.log
          .warning(
              "a program has asked for a rollback journal, and stays in WAL mode, where a copy of the open file lacks "
              "the last commits: copy it by VACUUM INTO or 'litefs export'")
          .kv("database", name);
    }
    send_answer(*call, {.is_accepted = lends ? 1u : 0u, .free_until_ms = is_mounted_ ? INT64_MAX : 0});
  } else if (request.kind == Kind::kLockedOut) {
    explain_locking_out(name);
    send_answer(*call, {});
  } else if (request.kind == Kind::kAhead && (!may_run_ahead(name) || !node_.is_primary())) {
    send_answer(*call, {.is_accepted = CommitAnswer::kMustWait});
  } else if (request.kind == Kind::kCheckpoint) {
    lend_for_checkpoint(call, name);
  } else if (keeps_wal || keeps_lock) {
    send_answer(*call, {});
  } else {
    return false;
  }
  return true;
}

void CommitServer::explain_locking_out(const std::string& name) {
  MutexLock lock(mutex_);
  repeats_
      .line(LogLevel::kWarning, "a program wants a database alone, and can get 'database is locked'", "alone", "",
            env_.clock.monotonic_ns() / 1'000'000)
      .kv("database", name)
      .kv("cause",
          "the node keeps the file open in WAL mode, and the program asks for a rollback journal, for "
          "locking_mode=EXCLUSIVE or for the VFS unix-excl")
      .kv("to_mend",
          "remove that setting, or list the file in serve.exclude. If the pragma is meant for another "
          "database of the connection, name that, as in 'PRAGMA main.journal_mode'");
}

bool CommitServer::has_open(const Call& call, const std::string& file) {
  if (is_mounted_) return front_end_.is_mounted_file(file, *call->file);
  const Result<FileInfo> info = env_.files.info(root_ + "/" + file);
  return info.ok() && call->file->is_same_file(info.value());
}

// The application may commit to a file that it has just renamed into place. Nothing has been sent then, so the commit
// begins again once the node has taken the file in.
void CommitServer::commit_again(const Call& call, const CommitRequest& request, const std::string& name,
                                Runtime::TimePoint until) {
  workers_->post([=, this] {
    env_.runtime.sleep_for(kFollowAgainAfter);
    static_cast<void>(front_end_.catch_up_with(name).ok());  // commit() reports what is still wrong
    const Status begun = has_open(call, name + "-wal") ? commit(call, request, name, until) : file_is_gone();
    if (!begun.ok()) answer(call, name, begun);
  });
}

Status CommitServer::commit(const Call& call, const CommitRequest& request, const std::string& name,
                            Runtime::TimePoint until) {
  std::shared_ptr<Database> database = node_.store().find(name);
  const auto may_try_again = [=, this] {
    return !is_mounted_ && !is_stopping_ && !call->is_abandoned() && env_.runtime.now() < until;
  };
  if (!database || !database->exists() || database->state() != DatabaseState::kReady) {
    const Status followed = front_end_.catch_up_with(name);
    if (!followed.ok() && followed.error().code() == ErrorCode::kBusy && may_try_again()) {
      commit_again(call, request, name, until);
      return {};
    }
    TRY(followed);
    database = node_.store().find(name);
  }
  if (!database) return Error(ErrorCode::kNotFound, "the node does not know the database yet");
  CommitPoint point = point_of(call, request);
  if (!is_mounted_) point.wal = call->file;
  if (request.kind == CommitRequest::Kind::kAhead) {
    node_.run_ahead().admit(database, point, [=, this](const Result<int64_t>& free_until_ms) {
      free_until_ms.ok() ? answer(call, name, {}, free_until_ms.value()) : answer(call, name, free_until_ms.error());
    });
    return {};
  }
  node_.commits().commit_later(database, {.point = point}, [=, this](const Status& outcome) {
    if (is_mounted_ && outcome.ok()) node_.tail_poller().follow(database);
    if (!outcome.ok() && outcome.error().cause() == ErrorCause::kNotFollowed && may_try_again())
      return commit_again(call, request, name, until);
    if (outcome.ok() && may_run_ahead(name)) return send_answer(*call, {.is_accepted = CommitAnswer::kMayRunAhead});
    answer(call, name, outcome);
  });
  return {};
}

// On a mount, the library's commits always wait.
bool CommitServer::may_run_ahead(const std::string& name) const {
  return !is_mounted_ && node_.options().durability.runs_ahead && is_waited_for(name);
}

// The answer only tells that the node is done. The checkpoints' own thread reports what fails.
void CommitServer::finish_close(const Call& call, const std::string& name) {
  const std::shared_ptr<Database> database = is_mounted_ ? nullptr : node_.store().find(name);
  // While a node that is alone takes its lease, its own locks look like a connection's.
  const auto is_starting = [this] { return !node_.is_ready() && !node_.options().takes_peers && !is_stopping_; };
  if (!database || !has_open(call, name)) return send_answer(*call, {});
  const Result<FileInfo> file = env_.files.info(database->paths().database());
  const bool is_emptied = file.ok() && file.value().size_bytes == 0;
  if (is_emptied ? database->is_replica()
                 : !is_starting() && PlainSharing::of(*database).checkpointer().has_connections())
    return send_answer(*call, {});
  workers_->post([this, call, database, is_starting, until = env_.runtime.now() + kLockTakenMax] {
    while (is_starting() && env_.runtime.now() < until) env_.runtime.sleep_for(kLoanLookEvery);
    static_cast<void>(PlainSharing::of(*database).finish_close().ok());
    send_answer(*call, {});
  });
}

// The commits to a lent file are acknowledged late, or not at all.
bool CommitServer::is_waited_for(const std::string& name) const { return node_.options().durability.of(name).waits(); }

bool CommitServer::may_lend(const std::string& name) const {
  return !is_waited_for(name) && (node_.is_primary() || node_.options().lease.promotes_on_write);
}

// A lent file holds up handoffs and forwarded writes, so a cluster lends only on request. A large file may never be
// read between two commits, and so never be backed up.
bool CommitServer::would_lend(const std::string& name, const CommitRequest& question) const {
  const Options& options = node_.options();
  if (!(options.program.serve.preloads || options.lease.promotes_on_write) || !may_lend(name)) return false;
  const Result<FileInfo> file = env_.files.info(root_ + "/" + name);
  if (file.ok() && file.value().size_bytes > LentFile::kLockedReadingBytesMax) return false;
  // SQLite leaves WAL mode only without other connections, and the library sees only those that have it too.
  const bool sees_others = question.kind == CommitRequest::Kind::kMayLeaveWal && question.offset_bytes == 0;
  const std::shared_ptr<Database> database = sees_others ? node_.store().find(name) : nullptr;
  return !database || !PlainSharing::of(*database).checkpointer().has_connections();
}

Status CommitServer::lend_file(const Call& call, const std::string& name) {
  if (is_waited_for(name)) {
    return Error(ErrorCode::kUnsupported,
                 "with locking_mode=EXCLUSIVE no commit can wait for replicas: remove that setting from the "
                 "application");
  }
  const std::shared_ptr<Database> database = node_.store().find(name);
  if (!database) return Error(ErrorCode::kNotFound, "the node does not know the database yet");
  workers_->post([this, call, database] {
    const Status lent = PlainSharing::of(*database).lend_file([call] { return call->is_abandoned(); });
    // Other connections are in the way on plain SQLite too.
    if (!lent.ok() && lent.error().code() == ErrorCode::kBusy) {
      env_.log.debug("the file is not lent").kv("database", database->name()).error(lent.error());
      return send_answer(*call, {});
    }
    answer(call, database->name(), lent);
  });
  return {};
}

void CommitServer::lend_for_checkpoint(const Call& call, const std::string& name) {
  const std::shared_ptr<Database> database = is_mounted_ ? nullptr : node_.store().find(name);
  if (!database || !has_open(call, name + "-shm")) return send_answer(*call, {});
  workers_->post([this, call, database] {
    if (!database->loan().begin_checkpoint().ok()) return send_answer(*call, {});
    send_answer(*call, {.is_accepted = CommitAnswer::kBorrow});
    const Runtime::TimePoint until = env_.runtime.now() + kLockTakenMax;
    while (!call->is_abandoned() && env_.runtime.now() < until) env_.runtime.sleep_for(kLoanLookEvery);
    call->hang_up();
    for (Status ended; !(ended = database->loan().end_checkpoint()).ok() && !is_stopping_;) {
      if (ended.error().code() != ErrorCode::kBusy) return answer(call, database->name(), ended);
      env_.runtime.sleep_for(kLoanLookEvery);
    }
  });
}

void CommitServer::keep_lease_for(const Call& call) {
  {
    MutexLock lock(mutex_);
    halts_.push_back(call);
  }
  update_kept_lease();
  // A handoff may have begun before.
  send_answer(*call, node_.is_primary() ? CommitAnswer{.is_accepted = 1}
                                        : CommitAnswer{.free_until_ms = CommitAnswer::kAskAgain});
}

void CommitServer::answer_reader(const Call& call) {
  using Read = StartingApplication::Read;
  const bool may_ask = node_.options().lease.promotes_on_write && node_.options().candidate && !node_.is_stopping();
  const Read read = may_ask ? starting_.before_read() : Read::kAsksNoMore;
  if (read == Read::kWaits) return send_answer(*call, {.free_until_ms = CommitAnswer::kAskAgain});
  update_kept_lease();
  send_answer(*call, {.free_until_ms = read == Read::kGoesOn ? env_.clock.boottime_ms() + kReadsFreeMs : INT64_MAX});
}

// A removal is a write. It goes on if the lease does not come, and the node then makes the file anew. The caller
// proves no right to write, but steady reads would draw the lease too (writer_watch.h).
void CommitServer::answer_remover(const Call& call, const std::string& name) {
  const Options& options = node_.options();
  const bool may_ask = options.lease.promotes_on_write && options.candidate && !node_.is_stopping() && node_.is_ready();
  const std::shared_ptr<Database> database = may_ask && !node_.is_primary() ? node_.store().find(name) : nullptr;
  if (!database || !database->exists()) return send_answer(*call, {});
  node_.requests().promote_for_write([call](const Status&) { send_answer(*call, {}); });
}

// At the beginning of a write. SQLite fails one that has read an earlier state, and each later try would fail alike if
// the lease went back meanwhile. So the lease stays until the next beginning, which has to ask. SQLite itself makes
// that at once, unless the transaction has read before it writes.
bool CommitServer::awaits_retry() {
  const int64_t now_ms = env_.clock.boottime_ms();
  // Only in the application's own directory does a writer ask although the lock is free.
  const bool awaits = is_writer_stale_.exchange(false) && now_ms - started_ms_ < kNewContainerMs &&
                      !node_.options().program.serve.dir.empty();
  MutexLock lock(mutex_);
  retry_until_ms_ = awaits ? now_ms + kRetryMaxMs : 0;
  return awaits;
}

// Answers whether the lease is still kept.
bool CommitServer::update_kept_lease() {
  MutexLock lock(mutex_);
  std::erase_if(halts_, [](const Call& call) { return call->is_abandoned(); });
  const bool keeps = !halts_.empty() || env_.clock.boottime_ms() < retry_until_ms_ || starting_.keeps_lease();
  if (std::exchange(keeps_lease_, keeps) || keeps) node_.requests().keep_lease(keeps);
  return keeps;
}

void CommitServer::forward(const Call& call, const CommitRequest& request, const std::string& name, bool is_index) {
  using Kind = CommitRequest::Kind;
  const auto done = [this, call, name](const Status& outcome) { answer(call, name, outcome); };
  if (request.kind == Kind::kAhead) return send_answer(*call, {.is_accepted = CommitAnswer::kMustWait});
  if (request.kind == Kind::kFrame) return node_.forwarding().commit(name, point_of(call, request), done);
  if (request.kind != Kind::kBegin && request.kind != Kind::kHalt) return done(node_.read_only());
  Borrower borrower{.kind = request.kind == Kind::kHalt ? Borrower::Kind::kHalt
                            : is_index                  ? Borrower::Kind::kTransaction
                                                        : Borrower::Kind::kCreation,
                    .process = call->process(),
                    .lending = WalWriter::Lending::kShared,
                    .has_ended = [call] { return call->is_abandoned(); },
                    .hang_up = [call] { call->hang_up(); }};
  borrower.done = [call, is_index](const Status& outcome) {
    send_answer(*call, {.is_accepted = !outcome.ok() ? 0 : is_index ? CommitAnswer::kBorrow : 1});
  };
  node_.forwarding().begin(name, borrower);
}

// On a node that takes no writes. True: the call is not refused, and is answered now or later.
bool CommitServer::defers(const Call& call, const CommitRequest& request, const std::string& name) {
  using Kind = CommitRequest::Kind;
  const auto answer_quietly = [call](int64_t free_until_ms) {
    send_answer(*call, {.free_until_ms = free_until_ms});
    return true;
  };
  if (!node_.options().lease.promotes_on_write || !node_.options().candidate)
    return request.kind == Kind::kBegin && answer_quietly(0);  // SQLite reports the lock, and tries again
  if (node_.is_stopping() || node_.role() == NodeRole::kStarting) return answer_quietly(CommitAnswer::kAskAgain);
  // This transaction has read what may be old by now, and its lock would keep the node from catching up.
  if (request.kind == Kind::kFrame || request.kind == Kind::kAhead || request.kind == Kind::kWritten)
    return !node_.is_ready() && answer_quietly(CommitAnswer::kAskAgain);
  promote_for(call, request, name);
  return true;
}

void CommitServer::promote_for(const Call& call, const CommitRequest& request, const std::string& name) {
  using Kind = CommitRequest::Kind;
  // These have no busy timeout that could take the wait over.
  const bool is_of_command = request.kind == Kind::kHalt ||
                             (request.kind == Kind::kLocked && request.offset_bytes == CommitRequest::kReplaces);
  const std::shared_ptr<Database> database = request.kind == Kind::kBegin ? node_.store().find(name) : nullptr;
  const auto answer_writer = [=, this, read = database ? database->position() : Position()](const Status& promoted) {
    if (!promoted.ok() && !node_.is_stopping()) return answer(call, name, promoted);
    if (database && database->position().checksum != read.checksum) {
      is_writer_stale_ = true;
      env_.log
          .info(
              "another node has committed while a writer waited for the lease, so a transaction that has read before "
              "it writes gets 'database is locked': try it again, begin it IMMEDIATE, or run it by 'litefs run "
              "-with-halt-lock-on PATH'")
          .kv("database", name);
    }
    send_answer(*call, {.free_until_ms = CommitAnswer::kAskAgain});
  };
  node_.requests().promote_for_write(answer_writer, !is_of_command);
}

void CommitServer::answer(const Call& call, const std::string& name, const Status& outcome, int64_t free_until_ms) {
  send_answer(*call, {.is_accepted = outcome.ok() ? 1u : 0u, .free_until_ms = free_until_ms});
  if (outcome.ok()) return;
  MutexLock lock(mutex_);
  repeats_
      .line(LogLevel::kWarning, "a commit has failed", "commit", error_code_name(outcome.error().code()),
            env_.clock.monotonic_ns() / 1'000'000)
      .kv("database", name)
      .error(outcome.error());
}

void CommitServer::look_for_unguarded() {
  const int64_t now_ns = env_.clock.monotonic_ns();
  for (const std::shared_ptr<Database>& database : node_.store().open_ones()) {
    const int64_t since_ns = database->wal().unasked_since_ns;
    if (since_ns == 0 || now_ns - since_ns < kUnguardedAfterNs) continue;
    database->wal().unasked_since_ns = 0;
    if (!is_waited_for(database->name()) || database->name() == kArchiveName) continue;
    std::vector<std::string> programs;
    for (const ProcessName& process : processes_with_open({database->paths().wal()})) {
      if (!has_mapped(process.pid, kPreloadName)) programs.push_back(process.command);
    }
    if (programs.empty()) programs.emplace_back("a program that has ended, or is another user's");
    MutexLock lock(mutex_);
    for (const std::string& program : programs) {
      if (unguarded_.size() == kUnguardedMax || !unguarded_.insert(program).second) continue;
      env_.log
          .warning(
              "a program commits without the preloaded library, so a failover can lose its writes: start it by "
              "'litefs run', or put it behind the proxy if it is static or written in Go")
          .kv("program", program)
          .kv("database", database->name());
    }
  }
}

std::vector<std::string> CommitServer::unguarded_writers() {
  MutexLock lock(mutex_);
  return {unguarded_.begin(), unguarded_.end()};
}

}  // namespace litefs
