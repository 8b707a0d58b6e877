// The primary's end of one connection, as the parts of a session share it: the stream, the peer's identity, the
// protocol's version and the time of the last tick. Writes frames, and log lines about the peer.
//
// A frame that the peer's version does not know is not sent. Reading is the session's job (primary_session.h). Thread
// rule: the loop's thread.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/repeat_log.h"
#include "env/net/stream.h"
#include "repl/session_interfaces.h"

namespace litefs {

class ReplicaLink {
 public:
  // All databases share the connection, so a commit waits for whatever is queued before it. Therefore large records,
  // logs and snapshots are read only while the queue is this short, and the kernel keeps no more than this unsent.
  static constexpr size_t kBulkQueueBytesMax = 128u << 10;
  // Commits beyond this size are sent from memory only up to a quarter of the queue.
  static constexpr size_t kSmallCommitBytesMax = 64u << 10;

  ReplicaLink(std::unique_ptr<Stream> stream, size_t queue_bytes_max, Log log, RepeatLog& repeats)
      : stream_(std::move(stream)), queue_bytes_max_(queue_bytes_max), log_(std::move(log)), repeats_(repeats) {}

  Stream& stream() const { return *stream_; }
  // Empty until the peer's HELLO has come.
  const NodeIdentity& peer() const { return peer_; }
  void set_peer(NodeIdentity peer) { peer_ = std::move(peer); }
  void set_peer_software(wire::Software software) { peer_.software = std::move(software); }
  int64_t now_ms() const { return now_ms_; }
  void set_now_ms(int64_t now_ms) { now_ms_ = now_ms; }

  template <class Frame>
  void send(const Frame& frame) {
    scratch_.clear();
    frame.append_to(scratch_);
    stream_->write(ByteView(scratch_));
  }
  // Sends a piece of a record or of a snapshot. `owner` keeps the piece's bytes alive, so that they need no copy.
  template <class Piece>
  void send_piece(const Piece& piece, std::shared_ptr<const void> owner) {
    scratch_.clear();
    piece.append_head_to(scratch_);
    stream_->write(ByteView(scratch_));
    stream_->write(std::move(owner), piece.bytes);
  }
  // Tells the peer which databases this node has, and where they stand.
  void list_databases(const std::vector<PrimaryDatabase>& databases);
  // Whether so many bytes may be queued from memory.
  bool has_room(size_t bytes) const { return stream_->queued_bytes() + bytes <= queue_bytes_max_; }
  bool has_room_for_commits(size_t bytes) const {
    return stream_->queued_bytes() + bytes <= (bytes <= kSmallCommitBytesMax ? queue_bytes_max_ : queue_bytes_max_ / 4);
  }
  bool has_room_for_bulk() const { return stream_->queued_bytes() <= kBulkQueueBytesMax; }

  // The session is over. A stream that was finished still sends its last frames.
  void close();
  bool is_closed() const { return is_closed_; }

  const Log& log() const { return log_; }
  RepeatLog& repeats() const { return repeats_; }
  // Begins a line about the peer, which is dropped if it is a repeat of its `kind`.
  LogLine line(LogLevel level, std::string_view message, const std::string& kind);

 private:
  const std::unique_ptr<Stream> stream_;
  const size_t queue_bytes_max_;
  Log log_;
  RepeatLog& repeats_;
  NodeIdentity peer_;
  int64_t now_ms_ = 0;
  bool is_closed_ = false;
  Bytes scratch_;
};

}  // namespace litefs
