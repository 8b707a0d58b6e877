#include "backup/bootstrap/callers.h"

#include <algorithm>

#include "node/cluster/other_nodes.h"
#include "repl/peer_server.h"
#include "repl/primary_handshake.h"

namespace litefs {

Result<std::unique_ptr<Callers>> Callers::listen(const NodeEnvironment& environment, const Options& options,
                                                 NodeFile& node) {
  std::unique_ptr<Callers> callers(new Callers(environment, node));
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

std::vector<Witness> Callers::witnesses() {
  std::vector<Witness> witnesses;
  {
    MutexLock lock(mutex_);
    witnesses = witnesses_;
  }
  for (Witness& caller : witnesses) {
    if (!caller.promoted.empty() && leads_here(caller.promoted)) caller.promoted.clear();
  }
  return witnesses;
}

// After a promotion of this node itself, its replicas may know it by another spelling of its URL.
bool Callers::leads_here(const std::string& url) {
  constexpr int64_t kOwnCallMaxMs = 1000;
  const int before = own_calls_;
  ask_nodes(env_, node_, {url}, kOwnCallMaxMs);
  return own_calls_ != before;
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
  if (hello.node == node_.node()) ++own_calls_;
  const bool leads = hello.kind == wire::kKindPrimary && !url.empty();
  if (!leads && hello.kind != wire::kKindReplication) return;
  wire::Welcome said;
  said.cluster_id = hello.cluster_id;
  said.node = hello.node;
  said.hostname = hello.hostname;
  said.seen = hello.epoch;
  if (leads) said.epoch = hello.epoch;
  // A replica without databases names no cluster.
  Witness caller{url, said, hello.cluster_id != 0 ? Holdings::kHistory : Holdings::kNothing};
  if (hello.cluster_id != 0) caller.promoted = hello.promoted;
  MutexLock lock(mutex_);
  const bool is_known = std::erase_if(witnesses_, [&](const Witness& one) { return one.url == url; }) != 0;
  if (witnesses_.size() < NodeFile::kReplicasMax) witnesses_.push_back(caller);
  if (!is_known && !leads && hello.cluster_id != 0)
    env_.log.info("a replica with data calls").kv("url", url).kv("cluster", hex16(hello.cluster_id));
}

}  // namespace litefs
