#include "files/keeper_process.h"

#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <csignal>

#include "env/file.h"
#include "files/keeper.h"

namespace litefs {
namespace {

constexpr int kKeeperTickMs = 250;
// Unless somebody waits, events gather for so long. Fewer rounds then store fewer temporary files.
constexpr int kGatherMs = 10;
constexpr int64_t kLookInNoiseMs = 50;
constexpr int kBusyPauseMs = 20;
constexpr int kFailurePauseMs = 1000;
constexpr int64_t kKeeperStopMaxMs = 3000;

bool is_readable(int descriptor, int timeout_ms) {
  pollfd wanted{.fd = descriptor, .events = POLLIN, .revents = 0};
  return poll(&wanted, 1, timeout_ms) > 0;
}

class KeeperLoop {
 public:
  KeeperLoop(Keeper& keeper, EventQueue& queue) : keeper_(keeper), queue_(queue) {}

  void run() {
    for (int pause_ms = -1; wait(pause_ms);) {
      if (request_.role == KeeperRequest::Role::kStop) return keeper_.stop();
      const Status outcome = work();
      const bool is_busy = !outcome.ok() && outcome.error().code() == ErrorCode::kBusy;
      has_failed_ = !outcome.ok();
      pause_ms = is_busy ? kBusyPauseMs : has_failed_ ? kFailurePauseMs : keeper_.has_more_work() ? 0 : kKeeperTickMs;
    }
  }

 private:
  // Until there is a request or an event that is no noise. The node may have left events in the shared memory, and then
  // sends a request. Each commit to a database would wake a process that sleeps on the queue, so while there is noise
  // the keeper only looks into the queue at intervals.
  void await_work(int64_t until_ms) {
    for (int64_t left_ms = until_ms - steady_ms(); left_ms > 0; left_ms = until_ms - steady_ms()) {
      const bool is_noisy = std::exchange(noise_drops_, queue_.noise_drops()) != queue_.noise_drops();
      pollfd wanted[] = {{kKeeperSocket, POLLIN, 0}, {queue_.inotify(), POLLIN, 0}};
      poll(wanted, is_noisy ? 1 : 2, static_cast<int>(std::min(left_ms, is_noisy ? kLookInNoiseMs : left_ms)));
      if (wanted[0].revents != 0 || (wanted[1].revents != 0 && is_readable(kKeeperSocket, kGatherMs))) return;
      if (queue_.has_news()) return;
    }
  }

  // False: the node has gone.
  bool wait(int pause_ms) {
    if (has_failed_ || pause_ms <= 0) {
      is_readable(kKeeperSocket, pause_ms);
    } else {
      await_work(steady_ms() + pause_ms);
    }
    for (KeeperRequest request;; request_ = request) {
      const ssize_t size = recv(kKeeperSocket, &request, sizeof request, MSG_DONTWAIT);
      if (size != sizeof request) return size < 0 && (errno == EAGAIN || errno == EINTR);
    }
  }

  void note(const Status& outcome, uint64_t& ticket, std::string& error, bool& has_failed) const {
    error = outcome.ok() ? "" : outcome.error().message();
    has_failed = !outcome.ok() && outcome.error().code() != ErrorCode::kBusy;
    if (outcome.ok() || has_failed) ticket = request_.ticket;
  }

  Status work() {
    const bool begins_term = std::exchange(role_, request_.role) != request_.role || !report_.place_error.empty();
    Status outcome = keeper_.place(request_);
    note(outcome, report_.placed_ticket, report_.place_error, report_.has_place_failed);
    // The application need not wait until its files are stored for the first time.
    if (begins_term && role_ == KeeperRequest::Role::kLead) send_report();
    if (outcome.ok()) outcome = keeper_.store();
    if (outcome.ok() && std::exchange(report_.searches, request_.searches) != request_.searches)
      report_.trace = keeper_.trace_of(request_.sought);
    note(outcome, report_.stored_ticket, report_.store_error, report_.has_store_failed);
    keeper_.rest(report_, outcome.ok());
    send_report();
    return outcome;
  }

  void send_report() {
    if (std::exchange(sent_, report_) == report_) return;
    const Bytes packet = report_.encode();
    send(kKeeperSocket, packet.data(), packet.size(), MSG_NOSIGNAL);
  }

  Keeper& keeper_;
  EventQueue& queue_;
  KeeperRequest request_;
  KeeperRequest::Role role_ = KeeperRequest::Role::kUndecided;  // of the last work
  KeeperReport report_;
  KeeperReport sent_;
  uint64_t noise_drops_ = 0;  // as last seen
  bool has_failed_ = false;
};

}  // namespace

Status run_keeper(Application& application) {
  ChildProcess::signal_at_parents_end(SIGKILL);
  prctl(PR_SET_NAME, "litefs-keeper");
  static_cast<void>(signal(SIGIO, SIG_IGN));  // it would come if a lease were broken (mirror.cc)
  Bytes packet(kKeeperPacketBytesMax);
  const ssize_t size = recv(kKeeperSocket, packet.data(), packet.size(), 0);
  if (size <= 0) return Error(ErrorCode::kInvalid, std::string(kKeeperWord) + " is for the node's own use");
  KeeperSettings settings = TRY(KeeperSettings::decode(ByteView(packet).first(static_cast<size_t>(size))));
  const std::unique_ptr<EventQueue> queue =
      TRY(EventQueue::attach(Descriptor(kKeeperInotify), Descriptor(kKeeperMemory)));
  Result<KeeperNote> note = KeeperNote::open(settings.databases.data_dir);
  if (!note.ok()) {
    packet = KeeperReport{.place_error = note.error().message(),
                          .store_error = note.error().message(),
                          .has_place_failed = true,
                          .has_store_failed = true}
                 .encode();
    send(kKeeperSocket, packet.data(), packet.size(), MSG_NOSIGNAL);
    return {};
  }
  Application* const started = settings.has_application ? &application : nullptr;
  Keeper keeper(std::move(settings), std::move(note).value(), *queue, started);
  KeeperLoop(keeper, *queue).run();
  return {};
}

Result<std::shared_ptr<KeeperProcess>> KeeperProcess::start(const KeeperSettings& settings) {
  const std::string what = "start the keeper of the files";
  std::shared_ptr<KeeperProcess> keeper(new KeeperProcess);
  keeper->queue_ = TRY(EventQueue::create());
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) return errno_error(errno, what);
  keeper->socket_ = Descriptor(ends[0]);
  const Descriptor its_end(ends[1]);
  const Bytes packet = settings.encode();
  if (::send(ends[0], packet.data(), packet.size(), MSG_DONTWAIT) < 0) return errno_error(errno, what);
  // With the node's blocked signals it outlasts a SIGTERM to the whole service.
  ChildProcess::Program program{
      .words = {"litefs", kKeeperWord}, .path = "/proc/self/exe", .keeps_blocked_signals = true};
  program.descriptors.assign(kKeeperSocket, ChildProcess::kSame);
  program.descriptors.insert(program.descriptors.end(), {ends[1], keeper->queue_->inotify(), keeper->queue_->memory()});
  keeper->process_ = TRY(ChildProcess::spawn(what, program));
  return keeper;
}

bool KeeperProcess::send(const KeeperRequest& request) const {
  return ::send(socket(), &request, sizeof request, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof request;
}

Result<std::optional<KeeperReport>> KeeperProcess::receive(int timeout_ms) {
  if (timeout_ms != 0 && !is_readable(socket(), timeout_ms)) return std::optional<KeeperReport>();
  const ssize_t size = recv(socket(), packet_.data(), packet_.size(), MSG_DONTWAIT);
  if (size < 0 && (errno == EAGAIN || errno == EINTR)) return std::optional<KeeperReport>();
  if (size <= 0) return Error(ErrorCode::kUnavailable, "the keeper of the files has ended");
  return std::optional(TRY(KeeperReport::decode(ByteView(packet_).first(static_cast<size_t>(size)))));
}

void KeeperProcess::stop() {
  const int64_t until_ms = steady_ms() + kKeeperStopMaxMs;
  if (send({.role = KeeperRequest::Role::kStop})) {
    while (steady_ms() < until_ms && receive(kBusyPauseMs).ok()) continue;
  }
  kill();
}

}  // namespace litefs
