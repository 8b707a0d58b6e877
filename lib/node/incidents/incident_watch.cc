#include "node/incidents/incident_watch.h"

#include <algorithm>
#include <utility>

#include "db/kept/lost_state.h"

namespace litefs {
namespace {

constexpr int64_t kIncidentLookMs = 500;
// The details of a problem may change at each look, and each event is stored and sent. This pause doubles.
constexpr int64_t kDetailsPauseMs = 5000;
// Equal exits that follow each other so closely are one event.
constexpr int64_t kExitRepeatMs = 120'000;
// Events that overlap, or follow each other so closely, count as one incident.
constexpr int64_t kOneIncidentMs = 10'000;

TimelineEvent lost_states_event(const std::vector<LostStates::Entry>& entries) {
  const LostState& state = entries.front().state;
  const std::string others = entries.size() > 1 ? " and " + std::to_string(entries.size() - 1) + " more" : "";
  return {.kind = "lost-state",
          .what = "writes to " + state.database + others + " that only this node had were put aside: " + state.why,
          .remedy =
              "a program wrote on a replica, or a failover left them behind. On that node, 'litefs kept list' shows "
              "the copy, and 'litefs kept export' gives its rows back",
          .at_ms = state.kept_wall_ms};
}

}  // namespace

IncidentWatch::IncidentWatch(RoleParts parts, RoleMachine& roles, NodeWatchers& watchers, const DatabaseRelay& relay)
    : parts_(std::move(parts)),
      roles_(roles),
      watchers_(watchers),
      relay_(relay),
      timer_(parts_.pulse.timer([this] { look(); })) {
  Result<EventTimeline> loaded = file_.load();
  if (!loaded.ok()) parts_.env.log.warning("the timeline cannot be read").error(loaded.error());
  if (loaded.ok()) timeline_ = std::move(loaded).value();
  record_start();
  const auto accept = [this](std::unique_ptr<Stream> stream, ByteView received) {
    publish();  // the links learn a new cluster's id
    links_.accept(std::move(stream), received);
  };
  parts_.server.share_port(kTimelinePreface, accept, /*takes_restricted=*/true);
  watchers_.add(*this);
  timer_->start(0, kIncidentLookMs);
}

IncidentWatch::~IncidentWatch() {
  watchers_.remove(*this);
  if (is_stopping_) static_cast<void>(file_.store(timeline_).ok());  // the other nodes may have the events
}

void IncidentWatch::record_start() {
  const NodeId own = parts_.node.node();
  const TimelineEvent* const last = timeline_.newest([own](const TimelineEvent& event) { return event.node == own; });
  TimelineEvent start{event_kind::kStart, Severity::kRoutine, "the node started"};
  // An application with a node inside may just exit.
  const bool is_program = parts_.options.program.serve.is_on || !parts_.options.fuse_dir.empty();
  if (last && is_program && !was_stopped(timeline_, own)) {
    const bool has_booted = last->at_ms < parts_.env.clock.wall_ms() - parts_.env.clock.boottime_ms();
    start.severity = Severity::kWarning;
    start.what +=
        has_booted ? ", after its machine went down without stopping it" : ", after its process was killed or crashed";
    start.remedy = "the system log tells of a kill, a crash, a lack of memory or a power cut";
  }
  record_changed_files(last ? last->at_ms : 0);
  record(std::move(start));
}

void IncidentWatch::record_changed_files(int64_t since_ms) {
  const Result<std::vector<ChangedFile>> changed = read_changed_files(parts_.env.files, parts_.options.data_dir);
  if (!changed.ok()) parts_.env.log.warning("the list of changed files cannot be read").error(changed.error());
  if (!changed.ok()) return;
  for (const ChangedFile& file : changed.value()) {
    finder_.watch(file);
    if (file.found_ms > since_ms && !file.way_back.empty()) record(file_taken_event(file));
  }
}

TimelineEvent IncidentWatch::record(TimelineEvent event) {
  if (event.id == 0) event.id = parts_.env.random.nonzero_u64();
  if (event.at_ms == 0) event.at_ms = parts_.env.clock.wall_ms() - event.length_ms.value_or(0);
  event.what.resize(std::min(event.what.size(), TimelineEvent::kTextBytesMax));
  event.node = parts_.node.node();
  event.hostname = parts_.options.hostname;
  ++event.revision;
  timeline_.merge(event);
  return event;
}

void IncidentWatch::begin_stop() {
  is_stopping_ = true;
  follow_problems({});
  const bool has_failed = !application_.failure().empty();
  record({event_kind::kStop, Severity::kRoutine,
          has_failed ? "the node stopped, after its application had failed" : "the node stopped in order"});
  publish();
}

void IncidentWatch::primary_left(const RoleDeparture& departure) {
  record(changes_.left(departure));
  publish();
}

void IncidentWatch::take_report(uint64_t reporter, std::string_view line) {
  const uint64_t starts = application_.starts();
  RunReport report = RunReport::parse(line);
  // If the application still counts as running, its guard has died, or has hung up while this node stood still.
  if (line.empty() && !is_stopping_ && !roles_.state().is_handing_off())
    report.end =
        parts_.gate.has_lease() ? "was killed with its guard" : "was killed by litefs, as the lease had run out";
  std::optional<TimelineEvent> exit = application_.take(reporter, std::move(report));
  if (application_.starts() != starts) proxy_.application_started();
  if (!exit) return;
  const TimelineEvent* const last = timeline_.newest([this](const TimelineEvent& event) {
    return event.kind == event_kind::kExit && event.node == parts_.node.node();
  });
  const int64_t now_ms = parts_.env.clock.wall_ms();
  if (last && last->what == exit->what && now_ms - last->at_ms - last->length_ms.value_or(0) < kExitRepeatMs) {
    exit->at_ms = last->at_ms;
    exit->length_ms = std::max<int64_t>(0, now_ms - last->at_ms);
    exit->id = last->id;
    exit->revision = last->revision;
    exit->count = last->count + 1;
  }
  record(*std::move(exit));
}

void IncidentWatch::post_report(const RunReport& report) {
  loop_.post([this, line = report.line()] { take_report(0, line); });
}

void IncidentWatch::post_event(TimelineEvent event) {
  loop_.post([this, event = std::move(event)] { record(event); });
}

void IncidentWatch::set_uncovered(Uncovered uncovered) {
  loop_.post([this, uncovered = std::move(uncovered)] { uncovered_ = uncovered; });
}

void IncidentWatch::set_side_doors(std::string doors) {
  loop_.post([this, doors = std::move(doors)] { side_doors_ = doors; });
}

void IncidentWatch::set_installation(Installation installation) {
  loop_.post([this, installation = std::move(installation)] { installation_ = installation; });
}

void IncidentWatch::post_bypass(const std::string& name) {
  loop_.post([this, name] {
    finder_.note_bypass(name);
    look();
  });
}

void IncidentWatch::role_changed() {
  loop_.post([this] { look(); });
}

void IncidentWatch::look() {
  if (is_stopping_) return publish();
  if (std::optional<TimelineEvent> stall = stalls_.look()) {
    if (changes_.last().node != parts_.node.node()) stall->remedy = "it was no primary, so it had no lease to lose";
    record(*std::move(stall));
  }
  if (std::optional<TimelineEvent> change = changes_.look()) record(*std::move(change));
  const bool is_primary = roles_.role() == NodeRole::kPrimary;
  if (parts_.env.proxied_writes) proxy_.look(is_primary || !parts_.options.proxy.standby);
  follow_problems(finder_.find(uncovered_, standby_status()));
  if (!is_listing_ && has_lost_state_.exchange(false)) record_lost_states();
  if (is_primary) links_.follow("");
  if (roles_.role() == NodeRole::kReplica) follow_source();
  publish();
}

void IncidentWatch::follow_source() {
  const ReplicaRole& replica = *roles_.replica();
  // A relay that has lost its source may soon be fed by a replica that it has fed.
  if (!replica.connected() && replica.is_read_replica()) links_.follow("");
  if (!replica.connected()) return;
  const ReplicaConnector::Status followed = replica.connector_status();
  const std::string& url = replica.is_referred() ? replica.referral()->url : followed.primary;
  // A node that may be elected needs the link's heartbeat, to tell since when the primary has been silent.
  const bool may_be_elected = parts_.elects() && parts_.options.candidate;
  const bool wants_quiet = replica.is_read_replica() || (!may_be_elected && !parts_.options.lease.region.empty());
  links_.follow(url, wants_quiet);
}

void IncidentWatch::follow_problems(Problems found) {
  const int64_t now_ms = parts_.env.clock.boottime_ms();
  std::erase_if(open_, [&](const auto& entry) {
    if (found.contains(entry.first)) return false;
    end_event(entry.second, now_ms);
    return true;
  });
  for (auto& [key, problem] : found) {
    TimelineEvent& event = problem.event;
    Open& open = open_.try_emplace(key, Open{now_ms - std::exchange(event.length_ms, {}).value_or(0)}).first->second;
    open.is_planned = open.is_planned || problem.is_planned;
    if (open.event.id == 0 && now_ms - open.since_ms < problem.grace_ms) continue;
    const bool is_later_stage = open.event.id != 0;
    const bool has_same_details = event.what.starts_with(open.event.what) || now_ms - open.recorded_ms < open.pause_ms;
    const auto heading = [](const TimelineEvent& one) { return one.what.substr(0, one.what.find(": ")); };
    const bool is_same_problem = heading(event) == heading(open.event) || now_ms - open.recorded_ms < kDetailsPauseMs;
    if (is_later_stage && has_same_details && is_same_problem && event.remedy == open.event.remedy &&
        event.severity == open.event.severity)
      continue;
    if (is_later_stage) end_event(open, now_ms);
    // Situation::begin_of() knows a later stage by its beginning at the very end of the former.
    event.at_ms = is_later_stage ? open.event.at_ms + (now_ms - open.recorded_ms)
                                 : parts_.env.clock.wall_ms() - (now_ms - open.since_ms);
    event.lasts = true;
    open.event = record(std::move(event));
    open.recorded_ms = is_later_stage ? now_ms : open.since_ms;
    open.pause_ms = std::max(kDetailsPauseMs, 2 * open.pause_ms);
  }
  // A problem of an earlier run, from the file or from another node, has ended at a time that is not known.
  const auto is_stale = [this](const TimelineEvent& event) {
    return event.lasts && event.node == parts_.node.node() && event.revision != UINT64_MAX &&
           std::ranges::none_of(open_, [&](const auto& entry) { return entry.second.event.id == event.id; });
  };
  while (const TimelineEvent* const stale = timeline_.newest(is_stale)) {
    TimelineEvent ended = *stale;
    ended.lasts = false;
    ended.remedy.clear();
    record(std::move(ended));
  }
}

void IncidentWatch::end_event(const Open& open, int64_t now_ms) {
  TimelineEvent ended = open.event;
  ended.lasts = false;
  ended.length_ms = now_ms - open.recorded_ms;
  // What would have helped at the time would only mislead now. A disk's remedy also names a setting.
  if (ended.kind != "disk") ended.remedy.clear();
  if (open.is_planned) ended.severity = Severity::kRoutine;
  if (ended.id != 0) record(std::move(ended));
}

void IncidentWatch::record_lost_states() {
  is_listing_ = true;
  parts_.threads.workers.post([this, since_ms = lost_until_ms_] {
    Result<LostStates> lost = list_lost_states(parts_.env.files, parts_.options.data_dir);
    std::vector<LostStates::Entry> entries;
    if (lost.ok()) entries = std::move(lost.value().entries);
    std::erase_if(entries, [&](const LostStates::Entry& entry) { return entry.state.kept_wall_ms < since_ms; });
    loop_.post([this, entries] {
      is_listing_ = false;
      for (const auto& entry : entries) lost_until_ms_ = std::max(lost_until_ms_, entry.state.kept_wall_ms + 1);
      if (!entries.empty()) record(lost_states_event(entries));
    });
  });
}

std::optional<StandbyStatus> IncidentWatch::standby_status() const {
  const std::optional<GuardStage> stage = roles_.guard_stage();
  if (!stage || !may_be_primary(parts_.options)) return std::nullopt;
  return StandbyStatus{*stage, installation_};
}

NodeSummary IncidentWatch::summary() const {
  return {.node = parts_.node.node(),
          .hostname = parts_.options.hostname,
          .is_primary = roles_.role() == NodeRole::kPrimary,
          .applications = application_.applications(),
          .proxy = parts_.env.proxied_writes ? std::optional(proxy_.recent()) : std::nullopt,
          .standby = standby_status()};
}

Placement IncidentWatch::place() const {
  Placement own{.node = parts_.node.node(), .hostname = parts_.options.hostname, .region = parts_.options.lease.region};
  if (const std::optional<int64_t> lag_ms = roles_.lag_ms()) own.lag_ms = *lag_ms / 1000 * 1000;
  if (roles_.role() == NodeRole::kPrimary) own.role = Placement::Role::kPrimary;
  if (roles_.role() != NodeRole::kReplica) return own;
  const ReplicaRole& replica = *roles_.replica();
  own.round_trip_ms = replica.round_trip_ms();
  if (replica.connected() && replica.primary()) {
    own.source = replica.is_referred()               ? replica.referral()->relay
                 : parts_.options.source_url.empty() ? replica.primary()->node
                                                     : links_.contact().node;
  }
  if (!replica.is_read_replica()) return own;
  own.role = Placement::Role::kReadReplica;
  for (const auto& [key, open] : open_) {
    if (own.problem.empty()) own.problem = open.event.what.substr(0, Placement::kTextBytesMax);
  }
  return own;
}

void IncidentWatch::publish() {
  links_.send(parts_.node.cluster(), summary(), place());
  // A disk in trouble must not take a worker, or the room that the node has freed for commits.
  if (stored_version_ == timeline_.version() || parts_.disk.is_in_doubt() || is_storing_.exchange(true)) return;
  parts_.threads.workers.post([this, timeline = timeline_] {
    if (file_.store(timeline).ok()) stored_version_ = timeline.version();  // else the next look tries again
    is_storing_ = false;
  });
}

Situation IncidentWatch::situation() {
  if (!is_stopping_) follow_problems(finder_.find(uncovered_, standby_status()));
  Situation situation{.nodes = links_.others(), .timeline = timeline_.since(0)};
  situation.nodes.insert(situation.nodes.begin(), summary());
  situation.places = links_.other_places();
  situation.places.push_back(place());
  const int64_t now_ms = parts_.env.clock.wall_ms();
  int64_t calm_since_ms = 0;
  for (TimelineEvent& event : situation.timeline) {
    // Only a node that is heard can say that its problem lasts.
    if (std::ranges::count(situation.nodes, event.node, &NodeSummary::node) == 0) event.lasts = false;
    const int64_t end_ms = event.lasts ? now_ms : event.at_ms + event.length_ms.value_or(0);
    if (event.severity == Severity::kRoutine || now_ms - end_ms >= Situation::kRecentMs) continue;
    if (event.at_ms - calm_since_ms > kOneIncidentMs) ++situation.recent_incidents;
    calm_since_ms = std::max(calm_since_ms, end_ms);
  }
  return situation;
}

}  // namespace litefs
