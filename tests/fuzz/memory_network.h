// One connection, a loop and a clock that a fuzz target drives by hand. No socket is opened, whatever address an input
// names, and no timer fires.
//
// Thread rule: one thread.
#pragma once

#include <utility>

#include "env/clock.h"
#include "env/net/loop.h"
#include "fuzz/fuzz.h"

namespace litefs::fuzz {

// The peer's end. It outlives its stream.
struct Connection {
  std::unique_ptr<Stream> stream();

  // The callbacks are copied, as each may destroy the stream.
  void deliver(ByteView bytes) {
    read_bytes += bytes.size();
    const auto on_data = events.on_data;
    if (is_open && on_data && !bytes.empty()) on_data(bytes);
  }
  void deliver_in_pieces(ByteView bytes, size_t piece_bytes) {
    for (size_t at = 0; at < bytes.size(); at += piece_bytes) {
      deliver(copy_of(bytes.subspan(at, std::min(piece_bytes, bytes.size() - at))));
    }
  }
  void end_turn() {
    const auto on_turn_end = events.on_turn_end;
    if (std::exchange(wants_turn_end, false) && is_open && on_turn_end) on_turn_end();
  }
  void hang_up() {
    const auto on_closed = events.on_closed;
    if (std::exchange(is_open, false) && on_closed) on_closed(Status());
  }

  StreamEvents events{};
  Bytes written{};
  uint64_t read_bytes = 0;
  bool is_open = true;
  bool is_paused = false;
  bool wants_turn_end = false;
};

class MemoryStream final : public Stream {
 public:
  explicit MemoryStream(Connection& connection) : connection_(connection) {}
  ~MemoryStream() override { connection_.is_open = false; }

  void start(StreamEvents events) override { connection_.events = std::move(events); }
  void write(ByteView data) override { append(connection_.written, data); }
  void write(std::shared_ptr<const void>, ByteView part) override { write(part); }
  size_t queued_bytes() const override { return 0; }
  void set_low_water(size_t) override {}
  void pause_reading() override { connection_.is_paused = true; }
  void resume_reading() override { connection_.is_paused = false; }
  void at_turn_end() override { connection_.wants_turn_end = true; }
  void close() override { connection_.is_open = false; }
  void finish() override { close(); }
  DetachedStream detach() override { return OwnedDescriptor(); }
  PeerIdentity identity() override { return {.is_node = true}; }
  bool is_open() const override { return connection_.is_open; }
  const std::string& peer() const override { return peer_; }
  uint64_t bytes_read() const override { return connection_.read_bytes; }
  uint64_t bytes_written() const override { return connection_.written.size(); }

 private:
  Connection& connection_;
  const std::string peer_ = "[::ffff:127.0.0.1]:1";
};

inline std::unique_ptr<Stream> Connection::stream() { return std::make_unique<MemoryStream>(*this); }

class MemoryLoop final : public EventLoop {
 public:
  // Answers the last connect().
  void accept_dial(Connection& connection) { std::exchange(dialled_, nullptr)(connection.stream()); }

  // Runs what has been posted until now.
  void run() override {
    for (const std::function<void()>& work : std::exchange(posted_, {})) work();
  }
  void stop() override {}
  void post(std::function<void()> fn) override { posted_.push_back(std::move(fn)); }
  bool in_loop_thread() const override { return true; }
  int64_t now_ms() const override { return 0; }
  std::unique_ptr<Timer> timer(std::function<void()>) override { return std::make_unique<IdleTimer>(); }
  std::unique_ptr<Dial> connect(const std::string&, int64_t, OnConnected done) override {
    dialled_ = std::move(done);
    return std::make_unique<Dial>();
  }
  std::unique_ptr<Dial> connect_unix(const std::string&, int64_t, OnConnected) override { return nullptr; }
  std::unique_ptr<Stream> adopt(DetachedStream) override { return nullptr; }
  Result<std::unique_ptr<Listener>> listen(const std::string&, OnAccept) override { return no_sockets(); }
  Result<std::unique_ptr<Listener>> listen_unix(const std::string&, OnAccept) override { return no_sockets(); }

 private:
  struct IdleTimer final : Timer {
    void start(int64_t, int64_t) override {}
    void stop() override {}
  };
  static Error no_sockets() { return {ErrorCode::kUnsupported, "this loop has no sockets"}; }

  std::vector<std::function<void()>> posted_;
  OnConnected dialled_;
};

struct ManualClock final : Clock {
  int64_t monotonic_ns() override { return now_ms * 1'000'000; }
  int64_t wall_ms() override { return now_ms; }
  int64_t boottime_ms() override { return now_ms; }
  std::string boot_id() override { return "boot"; }

  int64_t now_ms = 1000;
};

}  // namespace litefs::fuzz
