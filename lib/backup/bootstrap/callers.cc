#include "backup/bootstrap/callers.h"

#include <algorithm>

#include "node/core/node_file.h"
#include "repl/peer_server.h"
#include "repl/primary_handshake.h"

namespace litefs {

Result<std::unique_ptr<Callers>> Callers::listen(const NodeEnvironment& environment, const Options& options) {
  std::unique_ptr<Callers> callers(new Callers(environment));
  Callers* const self = callers.get();
  self->listener_ = TRY(self->loop_->listen_as_node(
      options.listen.text(), [self](std::unique_ptr<Stream> stream) { self->accepted(std::move(stream)); }));
  self->thread_ = environment.runtime.start_thread("callers", [self] { self->loop_->run(); });
  return callers;
}

Callers::~Callers() {
  if (thread_) loop_->stop();
  thread_.reset();
}

std::vector<Callers::Replica> Callers::replicas() {
  MutexLock lock(mutex_);
  return replicas_;
}

std::string Callers::promoted_url() {
  MutexLock lock(mutex_);
  return promoted_url_;
}

void Callers::accepted(std::unique_ptr<Stream> stream) {
  if (calls_.size() >= kUnknownPeersMax) calls_.pop_front();
  const auto call = calls_.emplace(calls_.end());
  call->stream = std::move(stream);
  StreamEvents events;
  events.on_data = [this, call](ByteView data) {
    if (!take(*call, data)) calls_.erase(call);
  };
  events.on_closed = [this, call](const Status&) { calls_.erase(call); };
  call->stream->start(std::move(events));
}

// Whether more of the call is needed.
bool Callers::take(Call& call, ByteView data) {
  if (!call.stream->identity().is_node) return false;
  call.reader.feed(data);
  const Result<std::optional<wire::Frame>> frame = call.reader.next();
  if (!frame.ok()) return false;
  if (!frame.value()) return true;
  if (frame.value()->type != wire::FrameType::kHello) return false;
  const Result<wire::Hello> hello = wire::Hello::parse(frame.value()->payload);
  if (hello.ok()) note(hello.value(), complete_url(hello.value().url, call.stream->peer()));
  return false;
}

void Callers::note(const wire::Hello& hello, const std::string& url) {
  // A replica without databases names no cluster.
  if (hello.cluster_id == 0 || url.empty()) return;
  MutexLock lock(mutex_);
  if (hello.kind == wire::kKindPrimary) promoted_url_ = url;
  const bool is_known =
      std::any_of(replicas_.begin(), replicas_.end(), [&](const auto& one) { return one.url == url; });
  if (hello.kind != wire::kKindReplication || is_known || replicas_.size() >= NodeFile::kReplicasMax) return;
  replicas_.push_back({url, hello.cluster_id});
  log_.info("a replica with data calls").kv("url", url).kv("cluster", hex16(hello.cluster_id));
}

}  // namespace litefs
