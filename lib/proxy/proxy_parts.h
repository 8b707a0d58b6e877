// What all requests of the proxy share. Thread rule: the proxy's loop.
#pragma once

#include "base/repeat_log.h"
#include "node/core/request_gate.h"
#include "node/incidents/incident_watch.h"
#include "node/output_gate.h"
#include "proxy/positions.h"
#include "proxy/spare_connection.h"
#include "proxy/stray_files.h"
#include "proxy/upstream.h"

namespace litefs {

// In the order of a stop (proxy.h).
enum class ProxyStage { kServing, kWindingDown, kClosed };

// Where the proxy of the node's primary listens. The address is empty if no primary is known.
Destination primary_of(Node& node);

struct ProxyParts {
  ProxyParts(Node& its_node, EventLoop& its_loop) : node(its_node), loop(its_loop) {}
  ~ProxyParts();

  // Whether what the application answers now has to wait, to a request that it got at the stamp.
  bool gates(OutputGate::Stamp since) { return waits_at_response && !node.outputs().stayed_replica(since); }
  // Whether this replica's application would show commits that a failover may lose, and that no primary has.
  bool is_ahead() { return waits_at_response && node.outputs().stamp().is_ahead; }
  // Whether the node's data may be older than proxy.max-lag. The lag is unknown for a moment after a handoff, so the
  // last lag that a request has seen counts too.
  bool is_stale() {
    const int64_t now_ms = loop.now_ms();
    if (const std::optional<int64_t> lag_ms = node.lag_ms()) was_current_at_ms = now_ms - *lag_ms;
    return options.lag_max_ms > 0 && (!was_current_at_ms || now_ms - *was_current_at_ms > options.lag_max_ms);
  }
  // A function for any thread that calls `done` in a later turn of the loop, unless the proxy has ended.
  OutputGate::Done on_loop(OutputGate::Done done);
  // OutputGate::wait() for each of the names. `done` is called once, in a later turn of the loop.
  void wait_for_output(OutputGate::Stamp since, const std::vector<std::string>& names, OutputGate::Done done);
  // FilesControl::refusals(); 0 without files.dir.
  uint64_t refused_files() const;
  // The primary's proxy, if this node is in touch with it and passes writes there; else an empty address.
  Destination place_of_writes();

  // Lets the gate's threads answer after the proxy has ended.
  struct Door {
    Mutex mutex;
    bool is_open GUARDED_BY(mutex) = true;
  };

  Node& node;
  EventLoop& loop;
  const ProxyOptions& options = node.options().proxy;
  const Log& log = node.environment().log;
  const bool waits_at_response = node.options().durability.at_response && node.options().durability.wants_copies();
  const std::shared_ptr<Door> door = std::make_shared<Door>();
  RequestGate& writes = *node.environment().proxied_writes;
  const Destination application{options.target.text()};
  ProxyCounts& counts = node.incidents().proxy_counts();
  RepeatLog repeats{log};
  ProxyPositions positions{node, loop};
  StrayFiles strays{node, loop};
  DatabaseWaits waits{node.watchers(), loop};
  UpstreamPool pool{loop, [this] { return node.reaches_primary() ? node.node_file().epoch() : Epoch(); }};
  SpareConnection spare{loop, pool, [this] { return place_of_writes(); }};
  // Random at first, so that the clients of all nodes differ.
  uint64_t last_client = node.environment().random.nonzero_u64() / 2;
  const std::shared_ptr<size_t> held_bytes = std::make_shared<size_t>();  // by all responses
  size_t in_application = 0;  // requests that it has got, and whose responses will end
  size_t unanswered = 0;      // of those, the ones whose responses have not begun
  // By the loop's clock; see is_stale().
  std::optional<int64_t> was_current_at_ms{};
  ProxyStage stage = ProxyStage::kServing;
  int64_t stage_since_ms = 0;
  bool had_primary = false;   // when the stop began
  int64_t notes_site_ms = 0;  // when Passage::note_site() is due
};

}  // namespace litefs
