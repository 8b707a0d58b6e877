#include "node/incidents/timeline_links.h"

#include <algorithm>
#include <utility>

#include "json/fields.h"
#include "repl/replica_connector.h"

namespace litefs {
namespace {

constexpr int64_t kLinkHeartbeatMs = 900;  // just under two looks of the IncidentWatch
constexpr int64_t kLinkFreshMs = 5000;
constexpr int64_t kLinkSilenceMaxMs = 30'000;
// On a quiet link, this is added to each of the three times above.
constexpr int64_t kLinkQuietMs = 14'000;
constexpr int64_t kLinkDialMs = 5000;
constexpr size_t kTimelineLinksMax = 512;
constexpr size_t kLinkLineBytesMax = 4u << 20;

}  // namespace

TimelineMessage TimelineMessage::parse(std::string_view line) {
  const Json json = Json::parse_written(line).value_or(Json()), nodes = json["nodes"], events = json["events"];
  TimelineMessage message{.cluster_id = fields::read<uint64_t>(json["cluster_id"], {.is_hex = true})};
  if (nodes.size() != 0) message.nodes.emplace();
  for (size_t i = 0; i < std::min(nodes.size(), TimelineLinks::kSummariesMax); ++i)
    message.nodes->push_back(read_summary(nodes.at(i)));
  for (size_t i = 0; i < std::min(events.size(), EventTimeline::kEventsMax); ++i) {
    if (std::optional<TimelineEvent> event = read_event(events.at(i))) message.events.push_back(*std::move(event));
  }
  const Json places = json["places"];
  for (size_t i = 0; i < std::min(places.size(), TimelineLinks::kPlacesMax); ++i)
    message.places.push_back(read_place(places.at(i)));
  fields::read_into(message.gone, json["gone"], {.items_max = TimelineLinks::kPlacesMax});
  message.is_quiet = json["is_quiet"].is_true();
  return message;
}

std::string TimelineMessage::line() const {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object().key("cluster_id").value(hex16(cluster_id));
  if (nodes) fields::write(json.key("nodes"), *nodes);
  if (!places.empty()) fields::write(json.key("places"), places);
  if (!gone.empty()) fields::write(json.key("gone"), gone);
  if (is_quiet) json.key("is_quiet").value(true);
  fields::write(json.key("events"), events);
  return json.end_object().take();
}

void TimelineLinks::accept(std::unique_ptr<Stream> stream, ByteView received) {
  if (links_.size() < kTimelineLinksMax) take(add(std::move(stream), false), received);
}

void TimelineLinks::follow(const std::string& url, bool wants_quiet) {
  wants_quiet_ = wants_quiet;
  if (std::exchange(followed_url_, url) != url) {
    std::erase_if(links_, [](const Link& link) { return link.is_followed; });
    ++places_version_;
    dial_.reset();
    next_dial_ms_ = 0;
  }
  if (url.empty() || loop_.now_ms() < next_dial_ms_ || std::ranges::any_of(links_, &Link::is_followed)) return;
  next_dial_ms_ = loop_.now_ms() + kLinkDialMs;
  const Result<std::string> address = address_of_url(url);
  if (!address.ok()) return;
  dial_ = loop_.connect_to_node(address.value(), kLinkDialMs, [this](Result<std::unique_ptr<Stream>> stream) {
    if (stream.ok()) add(std::move(stream).value(), true)->stream->write(ByteView(kTimelinePreface));
  });
}

TimelineLinks::Links::iterator TimelineLinks::add(std::unique_ptr<Stream> stream, bool is_followed) {
  const auto link = links_.insert(links_.end(), {std::move(stream), is_followed, loop_.now_ms()});
  link->is_restricted = !is_followed && link->stream->identity().is_restricted();
  const auto closed = [this, link](const Status&) {
    if (link->is_followed && !link->nodes.empty() && loop_.now_ms() - link->heard_ms < kLinkFreshMs)
      contact_ = {link->nodes.front().node, loop_.now_ms(), true};
    drop(link);
  };
  link->stream->start({.on_data = [this, link](ByteView data) { take(link, data); }, .on_closed = closed});
  return link;
}

void TimelineLinks::take(Links::iterator link, ByteView data) {
  std::string& received = link->received;
  size_t end = received.size();
  received.append(data.begin(), data.end());
  for (; (end = received.find('\n', end)) != std::string::npos; end = 0) {
    TimelineMessage message = TimelineMessage::parse(std::string_view(received).substr(0, end));
    received.erase(0, end + 1);
    if (message.cluster_id == 0 || message.cluster_id != cluster_id_) return drop(link);
    take(*link, std::move(message));
  }
  if (received.size() > kLinkLineBytesMax) drop(link);
}

void TimelineLinks::take(Link& link, TimelineMessage message) {
  link.heard_ms = loop_.now_ms();
  link.is_quiet = message.is_quiet;
  if (message.nodes) link.nodes = *std::move(message.nodes);
  if (link.is_followed && !link.nodes.empty()) contact_ = {link.nodes.front().node, loop_.now_ms()};
  if (link.is_restricted) {
    link.nodes.resize(std::min<size_t>(link.nodes.size(), 1));
    for (NodeSummary& summary : link.nodes) summary.is_primary = false;
    for (Placement& place : message.places) place.role = Placement::Role::kReadReplica;
    message.events.clear();
  }
  if (std::exchange(link.is_stale, false) || !message.places.empty() || !message.gone.empty()) ++places_version_;
  for (const NodeId node : message.gone) link.places.erase(node);
  for (const Placement& place : message.places) {
    if (place.node != NodeId() && (link.places.size() < kPlacesMax || link.places.contains(place.node)))
      link.places[place.node] = std::make_shared<Placement>(place);
  }
  const bool has_all = link.sent_version == timeline_.version();
  for (TimelineEvent& event : message.events) timeline_.merge(std::move(event));
  if (has_all) link.sent_version = timeline_.version();
}

void TimelineLinks::drop(Links::iterator link) {
  links_.erase(link);
  ++places_version_;
}

std::vector<const TimelineLinks::Link*> TimelineLinks::fresh_links() const {
  std::vector<const Link*> fresh;
  for (const bool is_restricted : {false, true}) {
    for (auto link = links_.rbegin(); link != links_.rend(); ++link) {
      if (!link->is_stale && link->is_restricted == is_restricted) fresh.push_back(&*link);
    }
  }
  return fresh;
}

std::vector<NodeSummary> TimelineLinks::others() const {
  std::vector<NodeSummary> nodes;
  for (const Link* link : fresh_links()) {
    for (const NodeSummary& one : link->nodes) {
      if (one.node != own_->node && std::ranges::count(nodes, one.node, &NodeSummary::node) == 0) nodes.push_back(one);
    }
  }
  std::ranges::sort(nodes, {}, [](const NodeSummary& one) { return std::pair(!one.is_primary, one.hostname); });
  return nodes;
}

std::vector<Placement> TimelineLinks::other_places() const {
  Places all;
  for (const Link* link : fresh_links()) all.insert(link->places.begin(), link->places.end());
  all.erase(own_->node);
  std::vector<Placement> places;
  for (const auto& [node, place] : all) places.push_back(*place);
  return places;
}

// A link never hears what it has said itself. The links form a tree, so the place of a dead node cannot go round.
void TimelineLinks::add_changed_places(Link& link, TimelineMessage& message) const {
  if (std::exchange(link.sent_places_version, places_version_) == places_version_) return;
  Places wanted = {{own_->node, own_}};
  for (const Link* other : fresh_links()) {
    if (other != &link && wanted.size() + other->places.size() <= kPlacesMax)
      wanted.insert(other->places.begin(), other->places.end());
  }
  for (const auto& [node, place] : wanted) {
    const auto sent = link.sent_places.extract(node);
    if (!sent || *sent.mapped() != *place) message.places.push_back(*place);
  }
  for (const auto& [node, place] : link.sent_places) message.gone.push_back(node);
  link.sent_places = std::move(wanted);
}

TimelineLinks::Summaries::Summaries(std::vector<NodeSummary> all)
    : nodes(std::move(all)), text(TimelineMessage{.nodes = nodes}.line()) {
  for (const NodeSummary& node : nodes) {
    states += hex16(node.node.value) + (node.is_primary ? "p" : "r");
    if (node.standby) states += std::to_string(static_cast<int>(node.standby->stage));
    for (const ApplicationStatus& application : node.applications) states += std::to_string(application.since_ms);
  }
}

void TimelineLinks::send(uint64_t cluster_id, const NodeSummary& own, const Placement& place) {
  cluster_id_ = cluster_id;
  if (*own_ != place) {
    own_ = std::make_shared<Placement>(place);
    ++places_version_;
  }
  const auto overdue_ms = [this](const Link& link) {
    return loop_.now_ms() - link.heard_ms - (link.is_quiet ? kLinkQuietMs : 0);
  };
  for (Link& link : links_) {
    if (overdue_ms(link) > kLinkFreshMs && !std::exchange(link.is_stale, true)) ++places_version_;
  }
  std::erase_if(links_, [&](const Link& link) { return overdue_ms(link) > kLinkSilenceMaxMs; });
  if (links_.empty()) return;
  // Summaries travel only away from the primary, beyond one hop. So that of a dead node cannot go round for ever.
  std::vector<NodeSummary> all = others();
  all.insert(all.begin(), own);
  all.resize(std::min(all.size(), kSummariesMax));
  const Summaries upward(std::vector<NodeSummary>{own}), downward(std::move(all));
  for (Link& link : links_) send(link, link.is_followed ? upward : downward);
}

void TimelineLinks::send(Link& link, const Summaries& summaries) {
  // A caller hears nothing until it has named the cluster. A slow one gets the news later, in one line.
  if ((!link.is_followed && link.nodes.empty()) || link.stream->queued_bytes() > Stream::kLowWaterBytes) return;
  const int64_t now_ms = loop_.now_ms(), quiet_ms = link.is_quiet ? kLinkQuietMs : 0;
  TimelineMessage message{.cluster_id = cluster_id_, .is_quiet = link.is_followed ? wants_quiet_ : link.is_quiet};
  const bool is_due = link.sent_states != summaries.states || now_ms - link.sent_nodes_ms >= quiet_ms;
  if (is_due && link.sent_nodes != summaries.text) {
    link.sent_nodes = summaries.text;
    link.sent_states = summaries.states;
    link.sent_nodes_ms = now_ms;
    message.nodes = summaries.nodes;
  }
  message.events = timeline_.since(std::exchange(link.sent_version, timeline_.version()));
  if (own_->role == Placement::Role::kReadReplica)
    std::erase_if(message.events, [&](const TimelineEvent& one) { return link.is_followed || one.node == own_->node; });
  add_changed_places(link, message);
  const bool has_news = message.nodes || !message.events.empty() || !message.places.empty() || !message.gone.empty();
  if (!has_news && now_ms - link.sent_ms < kLinkHeartbeatMs + quiet_ms) return;
  link.sent_ms = now_ms;
  if (link.is_restricted) {
    for (TimelineEvent& event : message.events) remove_arguments_and_output(event);
    if (message.nodes) {
      for (NodeSummary& node : *message.nodes) remove_arguments_and_output(node);
    }
  }
  link.stream->write(as_bytes(message.line()));
}

}  // namespace litefs
