// litefs-quorum-floor DIRECTORY CALLS THREADS SECONDS: prints how many quorum commits a second bare processes make,
// which pass the messages of a cluster of three and do nothing else.
//
// A writer commits one row with plain SQLite. The primary logs a record and sends it to two replicas over TCP, and the
// first answer ends the commit. A replica logs the record, answers, and writes a page. With CALLS 0 the writer is the
// primary, as with the VFS. Otherwise it makes so many requests to the primary's process, as a mount's kernel does.
// With THREADS 2 each process keeps its disk and its sockets on different threads, as a node does.
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <functional>
#include <iostream>
#include <memory>
#include <stdexcept>
#include <string>
#include <thread>

#include "bench/report.h"
#include "support/cpp/sql.h"

namespace litefs::bench {
namespace {

using Entry = std::array<char, 250>;
using Frame = std::array<char, 4120>;
constexpr off_t kWalFrames = 1000;

void check(bool is_ok, const char* what) {
  if (!is_ok) throw std::runtime_error(std::string(what) + " has failed");
}

template <class Message>
void put(int to, const Message& message) {
  check(write(to, &message, sizeof message) == sizeof message, "a write");
}

template <class Message>
bool get(int from, Message& message) {
  return recv(from, &message, sizeof message, MSG_WAITALL) == sizeof message;
}

int create(const std::string& path) {
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC, 0644);
  check(file >= 0, "an open");
  return file;
}

std::array<int, 2> tcp_pair() {
  sockaddr_in address{.sin_family = AF_INET, .sin_port = 0, .sin_addr = {htonl(INADDR_LOOPBACK)}, .sin_zero = {}};
  auto* const any = reinterpret_cast<sockaddr*>(&address);
  socklen_t size = sizeof address;
  const int listener = socket(AF_INET, SOCK_STREAM, 0), near = socket(AF_INET, SOCK_STREAM, 0), on = 1;
  check(listener >= 0 && near >= 0, "a socket");
  check(bind(listener, any, size) == 0 && listen(listener, 1) == 0 && getsockname(listener, any, &size) == 0 &&
            connect(near, any, size) == 0,
        "a connection");
  const std::array<int, 2> ends = {near, accept(listener, nullptr, nullptr)};
  for (const int end : ends) setsockopt(end, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  close(listener);
  return ends;
}

// Runs `serve` with one end in a new process, and answers the other end.
int start(const std::array<int, 2>& ends, const std::function<void(int)>& serve) {
  const bool is_child = fork() == 0;
  close(ends[is_child ? 0 : 1]);
  if (!is_child) return ends[0];
  try {
    serve(ends[1]);
  } catch (const std::runtime_error&) {  // NOLINT(bugprone-empty-catch): the other end has gone
  }
  _exit(0);
}

using Job = std::function<void()>;

// Answers a job that has a second thread do this one, and waits for it.
Job handed_over(const Job& job, int threads) {
  if (threads == 1) return job;
  const int begun = eventfd(0, 0), ended = eventfd(0, 0);
  std::thread([=] {
    for (eventfd_t count = 0; eventfd_read(begun, &count) == 0; eventfd_write(ended, 1)) job();
  }).detach();
  return [=] {
    eventfd_t count = 0;
    check(eventfd_write(begun, 1) == 0 && eventfd_read(ended, &count) == 0, "a handover");
  };
}

void run_replica(int primary, const std::string& path, int threads) {
  const int log = create(path + "-log"), wal = create(path + "-wal");
  const Frame frame{};
  Entry record;
  const Job log_record = handed_over([&] { put(log, record); }, threads);
  for (int64_t count = 1; get(primary, record); ++count) {
    log_record();
    put(primary, count);
    check(pwrite(wal, &frame, sizeof frame, count % kWalFrames * off_t{sizeof frame}) > 0, "a write");
  }
}

class Primary {
 public:
  Primary(const std::string& directory, int threads) : log_(create(directory + "/log")) {
    for (size_t i = 0; i < replicas_.size(); ++i) {
      const auto serve = [&](int end) { run_replica(end, directory + "/replica" + std::to_string(i), threads); };
      replicas_[i] = {.fd = start(tcp_pair(), serve), .events = POLLIN, .revents = 0};
    }
    replicate_ = handed_over([this] { replicate(); }, threads);
  }

  void commit() {
    put(log_, Entry{});
    replicate_();
  }

 private:
  void replicate() {
    for (const pollfd& replica : replicas_) put(replica.fd, Entry{});
    ++sent_;
    for (int64_t logged = 0; logged < sent_;) {
      check(poll(replicas_.data(), replicas_.size(), -1) > 0, "a poll");
      for (const pollfd& replica : replicas_) {
        if (replica.revents != 0 && logged < sent_) check(get(replica.fd, logged), "a read");
      }
    }
  }

  int log_;
  Job replicate_;
  std::array<pollfd, 2> replicas_{};
  int64_t sent_ = 0;
};

// What the writer does for each commit.
Job start_primary(const std::string& directory, int calls, int threads) {
  if (calls == 0) return [primary = std::make_shared<Primary>(directory, threads)] { primary->commit(); };
  std::array<int, 2> ends{};
  check(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0, "a socket");
  const int node = start(ends, [&](int writer) {
    Primary primary(directory, threads);
    for (int left = 0; get(writer, left); put(writer, left)) {
      if (left == 0) primary.commit();
    }
  });
  return [node, calls] {
    for (int left = calls - 1; left >= 0; --left) {
      put(node, left);
      check(get(node, left), "a read");
    }
  };
}

double commits_per_second(const std::string& directory, int calls, int threads, double seconds) {
  const Job replicate = start_primary(directory, calls, threads);
  test::Sql db(directory + "/floor.db");
  db.exec(
      "PRAGMA journal_mode=WAL; PRAGMA synchronous=NORMAL; CREATE TABLE IF NOT EXISTS t(id INTEGER PRIMARY KEY, v)");
  test::Statement insert(db, "INSERT INTO t(v) VALUES(randomblob(100))");
  const int64_t began_ns = now_ns();
  for (int64_t count = 1;; ++count) {
    insert.run();
    replicate();
    const double passed = static_cast<double>(now_ns() - began_ns) / 1e9;
    if (passed >= seconds) return static_cast<double>(count) / passed;
  }
}

}  // namespace
}  // namespace litefs::bench

int main(int argc, char** argv) {
  signal(SIGPIPE, SIG_IGN);
  try {
    if (argc != 5) throw std::runtime_error("usage: litefs-quorum-floor DIRECTORY CALLS THREADS SECONDS");
    std::cout << litefs::bench::commits_per_second(argv[1], std::stoi(argv[2]), std::stoi(argv[3]), std::stod(argv[4]))
              << "\n";
    return 0;
  } catch (const std::exception& error) {
    std::cerr << error.what() << "\n";
    return 1;
  }
}
