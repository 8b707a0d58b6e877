#include "repl/primary_handshake.h"

#include <algorithm>
#include <utility>

#include "repl/session_times.h"

namespace litefs {

std::string complete_url(const std::string& url, const std::string& peer) {
  constexpr std::string_view kHere = "http://:";
  if (!url.starts_with(kHere)) return url;
  std::string host = host_of_peer(peer);
  // An IPv4 address, as a socket for both has it.
  constexpr std::string_view kMapped = "[::ffff:";
  if (host.starts_with(kMapped)) host = host.substr(kMapped.size(), host.size() - kMapped.size() - 1);
  const std::string whole = "http://" + host + url.substr(kHere.size() - 1);
  // Heartbeats pass it on, and the other replicas would refuse each of them.
  return whole.size() <= wire::kTextBytesMax ? whole : "";
}

using wire::RefuseCode;

void PrimaryHandshake::answer(const wire::Hello& hello) {
  link_.set_peer({.cluster_id = hello.cluster_id,
                  .node = hello.node,
                  .epoch = hello.epoch,
                  .hostname = hello.hostname,
                  .url = complete_url(hello.url, link_.stream().peer()),
                  .kind = hello.kind,
                  .is_candidate = hello.is_candidate,
                  .takes_replica = hello.takes_replica,
                  .filter = hello.filter,
                  .is_read_replica = hello.is_read_replica,
                  .region = hello.region,
                  .sharing = hello.sharing,
                  .durability = hello.durability});
  NodeIdentity self = source_.identity();
  if (hello.version_max < wire::kVersionMin) {
    refuse(RefuseCode::kVersion, wire::no_common_version(hello.hostname, self.hostname), "");
  } else if (hello.version_min > wire::kVersionMax) {
    refuse(RefuseCode::kVersion, wire::no_common_version(self.hostname, hello.hostname), "");
  } else if (hello.kind == wire::kKindWhoIsThere) {
    welcome(hello, self);
    finish();
  } else if (hello.kind == wire::kKindPrimary) {
    hear_of_primary(hello, self);
  } else if (wire::is_survey(hello.kind)) {
    answer_survey(hello);
  } else if (hello.kind != wire::kKindReplication && hello.kind != wire::kKindFetch && hello.kind != wire::kKindTurns) {
    refuse(RefuseCode::kOther, "this node serves no such kind of stream", "");
  } else if (source_.is_catching_up() && hello.is_read_replica && !listener_.has_room_for_read_replica()) {
    refuse(RefuseCode::kStarting, "it has the lease, and keeps its other connections for the voters", "");
  } else if (source_.is_catching_up()) {
    listener_.handshake_waits();
    waiting_ = hello;
    link_.stream().pause_reading();
  } else {
    admit_replica(hello, self);
  }
}

void PrimaryHandshake::admit_waiting() {
  link_.stream().resume_reading();
  admit_replica(*std::exchange(waiting_, std::nullopt), source_.identity());
}

void PrimaryHandshake::admit_replica(const wire::Hello& hello, const NodeIdentity& self) {
  std::string primary_url;
  const bool is_primary = source_.is_primary(&primary_url);
  // A new relay may not have stored its cluster's id yet.
  if (hello.sharing && hello.sharing->ticket != 0 && self.cluster_id == 0) return feed(hello);
  if (hello.cluster_id != 0 && hello.cluster_id != self.cluster_id) {
    refuse(
        RefuseCode::kWrongCluster,
        "the data of replica '" + hello.hostname + "' is of cluster " + hex16(hello.cluster_id) +
            ", that of the primary '" + self.hostname + "' of cluster " + hex16(self.cluster_id) +
            (source_.databases().empty() ? ", which has no databases: the replica may have the last copy. "
                                         : ". If the primary has lost its data, the replica may have the last copy. ") +
            wire::kHowToMakePrimary +
            ". To have the primary's data on the replica, too, move the replica's data.dir away",
        "");
  } else if (hello.node == self.node) {
    // Its former primary sends it here if the last message of a handoff was lost.
    const char* const advice =
        "; if a handoff of the static lease to it was cut off, or it has the files of a primary that is gone, run "
        "'litefs promote -force' on it";
    refuse(RefuseCode::kOwnNode,
           std::string("this is the same node, or a copy of its data directory") + (is_primary ? "" : advice), "");
  } else if (source_.is_starting()) {
    refuse(RefuseCode::kStarting, "node '" + self.hostname + "' is starting", "");
  } else if (hello.kind == wire::kKindFetch || (!is_primary && hello.takes_replica)) {
    feed(hello);
  } else if (!is_primary) {
    refuse(RefuseCode::kNotPrimary,
           "node '" + self.hostname + "' is not the primary" +
               (primary_url.empty() ? ", and knows of none" : ", and looks for it at " + primary_url),
           primary_url);
  } else if (hello.is_read_replica && hello.epoch > self.epoch) {
    refuse(RefuseCode::kHigherEpoch,
           "read replica '" + hello.hostname + "' has followed a later primary than '" + self.hostname +
               "'. If this lasts, the cluster has gone back in time: export what you need from the replica, and move "
               "its data.dir away",
           "");
  } else if (wire::was_promoted_since(hello.epoch, self.epoch)) {
    refuse(RefuseCode::kHigherEpoch,
           "another node has been promoted since this one became the primary, and replica '" + hello.hostname +
               "' has followed it: stop this node, or promote it again",
           "");
    source_.higher_epoch_seen(hello.epoch, hello.node);
  } else if (hello.epoch > self.epoch) {
    refuse(RefuseCode::kHigherEpoch,
           "this primary's epoch is " + std::to_string(self.epoch.value) + ", and replica '" + hello.hostname +
               "' has seen " + std::to_string(hello.epoch.value) +
               ", as where it was a primary for a while: restart the primary, whose next epoch is above "
               "both; lease.candidate must be true on one node only",
           "");
    source_.higher_epoch_seen(hello.epoch, hello.node);
  } else if (const std::optional<wire::Referral> referral = listener_.find_relay()) {
    link_.send(*referral);
    finish();
  } else if (link_.peer().is_read_replica && !listener_.has_room_for_read_replica()) {
    refuse(RefuseCode::kTooMany,
           "the primary has no connection left for read replicas; those with the same lease.region share one", "");
  } else {
    listener_.handshake_admitted();
    welcome(hello, self);
  }
}

void PrimaryHandshake::feed(const wire::Hello& hello) {
  const Result<NodeIdentity> as = source_.feeds_as(link_.peer());
  if (!as.ok()) {
    const bool passes = as.error().code() == ErrorCode::kBusy;
    return refuse(passes ? RefuseCode::kStarting : RefuseCode::kOther, as.error().message(), "");
  }
  fed_epoch_ = as.value().epoch;
  listener_.handshake_admitted();
  welcome(hello, as.value());
}

void PrimaryHandshake::answer_survey(const wire::Hello& hello) {
  listener_.handshake_waits();
  link_.stream().pause_reading();
  source_.promise(link_.peer(), [this, hello, alive = std::weak_ptr<char>(alive_)](const Status& promised) {
    if (alive.expired() || link_.is_closed()) return;
    link_.stream().resume_reading();
    if (!promised.ok()) return refuse(RefuseCode::kStarting, promised.error().message(), "");
    welcome(hello, source_.identity());
    link_.list_databases(source_.databases());
    finish();
  });
}

void PrimaryHandshake::hear_of_primary(const wire::Hello& hello, const NodeIdentity& self) {
  // It takes no writes yet, and is told again.
  if (source_.is_starting()) return listener_.handshake_ended();
  std::string primary_url;
  // A primary that has lost its data has begun a cluster of its own.
  const bool has_lost_data = source_.is_primary(&primary_url) && source_.databases().empty();
  if (hello.node == self.node) return refuse(RefuseCode::kWrongCluster, "this is the same node, or a copy of it", "");
  if (hello.cluster_id != self.cluster_id && !has_lost_data) {
    return refuse(RefuseCode::kWrongCluster,
                  "node '" + self.hostname + "' is of another cluster. If it has lost its data, configure it as a " +
                      "replica of '" + hello.hostname + "', and move its data.dir away",
                  "");
  }
  if (!source_.heard_of_primary(link_.peer())) {
    return refuse(RefuseCode::kNotPrimary, "this node follows a newer primary", primary_url);
  }
  welcome(hello, self);
  finish();
}

void PrimaryHandshake::welcome(const wire::Hello& hello, const NodeIdentity& self) {
  const EpochsSeen epochs = source_.epochs_seen();
  link_.send(wire::Welcome{.version = std::min(wire::kVersionMax, hello.version_max),
                           .cluster_id = self.cluster_id,
                           .node = self.node,
                           .epoch = self.epoch,
                           .hostname = self.hostname,
                           .url = self.url,
                           .wall_ms = clock_.wall_ms(),
                           .seen = epochs.seen,
                           .seen_of = epochs.seen_of,
                           .synced = epochs.synced,
                           .stamp = epochs.stamp,
                           .durability = wire::is_survey(hello.kind) ? self.durability : "",
                           .lease_digest = hello.kind == wire::kKindWhoIsThere ? self.lease_digest : 0});
  // A replica that feeds another one names its primary in `self`.
  if (hello.kind == wire::kKindReplication) link_.send(source_.identity().software);
}

void PrimaryHandshake::refuse(RefuseCode code, const std::string& text, const std::string& primary_url) {
  // Both are part of every change of the primary. The replica warns if they last.
  const bool passes = code == RefuseCode::kStarting || code == RefuseCode::kNotPrimary;
  link_.line(passes ? LogLevel::kInfo : LogLevel::kWarning, "replica refused", wire::refuse_code_name(code))
      .kv("code", wire::refuse_code_name(code))
      .kv("reason", text);
  link_.send(wire::Refuse{.code = code, .text = text, .primary_url = primary_url});
  finish();
}

void PrimaryHandshake::finish() {
  link_.stream().finish();
  listener_.handshake_ended();
}

}  // namespace litefs
