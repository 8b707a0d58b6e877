// Node: how a replica becomes the primary while it runs (`litefs promote`), and how a primary is replaced.
//
// 1. The connection to the primary is ended, and what has come by it is applied.
// 2. DATA/node says that this node is the primary, and in which epoch. Behind a crash the next start goes on from
// there.
// 3. Applications' requests are taken as a primary's. A writer is told that the database is locked until step 4.
// 4. Each database begins to capture (db/promotion.h).
// 5. Replicas are served. The former primary is told, should it live (succession.h).
//
// A primary that is told so takes no more writes, and notes whom it is to follow. Its next start does (start_role.h).
#include <algorithm>
#include <thread>
#include <utility>

#include "node/node.h"
#include "node/other_nodes.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kAgainPause{100};
// How long a promotion waits to hear of epochs that other nodes know. It can do without them.
constexpr int64_t kAskMaxMs = 1000;

// Answers also where the node ends before it comes to the job.
class Answer {
 public:
  explicit Answer(std::function<void(const Status&)> done) : done_(std::move(done)) {}
  ~Answer() {
    if (done_) done_(Error(ErrorCode::kCancelled, "the node stops"));
  }
  void give(const Status& status) { std::exchange(done_, nullptr)(status); }

 private:
  std::function<void(const Status&)> done_;
};

}  // namespace

void Node::promote(bool force, std::function<void(const Status&)> done) {
  promotion_.post(
      [this, force, answer = std::make_shared<Answer>(std::move(done))] { answer->give(become_primary(force)); });
}

Status Node::become_primary(bool force) {
  if (is_primary_) return {};
  if (!serving_ || stopping_) return Error(ErrorCode::kBusy, "the node is starting, or stops");
  if (!force) TRY(check_has_all());
  std::vector<std::string> others;
  bool answers = false;
  run_on_loop([&] {
    answers = replica_role_->connected();
    others = other_nodes();
    if (!answers || force) replica_role_->leave();
  });
  if (answers && !force) return primary_answers(primary_url());
  wait_applied();
  const Status taken = take_role(others);
  if (!taken.ok()) {
    run_on_loop([this] { replica_role_->come_back(); });
    return taken;
  }
  is_being_promoted_ = true;
  begin_capture(store_.all());
  run_on_loop([&] {
    replica_role_->stop();
    former_role_ = std::move(replica_role_);
    others_ = std::move(others);
    is_promoted_ = true;
    serve_as_primary();
    observe();
  });
  if (!ready_) become_ready();
  tell_role();
  return {};
}

Error Node::primary_answers(const std::string& url) {
  return Error(ErrorCode::kBusy, "the primary, " + url +
                                     ", answers. Stop it first: then this node has all that it has committed. 'litefs "
                                     "promote --force' takes over at once, and what the other commits until it is told "
                                     "stays there alone");
}

// Whether the primary has stopped in order, this node has all that it had, and no other one has been promoted since.
Status Node::check_has_all() {
  std::optional<ReplicaRole::Positions> ends;
  std::string primary;
  run_on_loop([&] {
    ends = replica_role_->stopped_at();
    primary = replica_role_->connector_status().primary;
  });
  std::vector<std::string> urls = node_file_->replicas();
  urls.push_back(primary);
  for (const OtherNode& other : ask_nodes(env_.log, *node_file_, urls, kAnswerMaxMs)) {
    if (other.answer && other.answer->epoch.value != 0) return primary_answers(other.url);
    const bool is_primary = other.url == primary;
    if (is_primary || (other.answer && other.answer->seen <= node_file_->epoch())) continue;
    return Error(ErrorCode::kUnavailable,
                 "the replica at " + other.url +
                     (other.answer ? " has followed a newer primary than this node"
                                   : " cannot be reached, and may have been made the primary") +
                     ". Start the newest primary, and stop it in order; or go on from what is "
                     "here by 'litefs promote --force'");
  }
  wait_applied();
  const bool has_all = ends && std::all_of(ends->begin(), ends->end(), [this](const auto& end) {
                         const std::shared_ptr<Database> database = store_.find(end.first);
                         return database && database->info().received == end.second;
                       });
  if (has_all) return {};
  return Error(
      ErrorCode::kUnavailable,
      "the primary, " + primary +
          ", cannot be reached, and may have committed what this node does not have, as where applications had "
          "databases open when it stopped. Start it, wait until 'litefs status' here says that this node "
          "follows it, and stop it in order; or go on from what is here by 'litefs promote --force'");
}

void Node::wait_applied() {
  std::vector<std::shared_ptr<Strand>> strands;
  run_on_loop([&] { strands = replica_role_->strands(); });
  for (const std::shared_ptr<Strand>& strand : strands) strand->wait_idle();
}

// Where the other nodes may be: the primary that was followed, the configured one, and what replicas this one has had.
std::vector<std::string> Node::other_nodes() {
  std::vector<std::string> urls = node_file_->replicas();
  urls.push_back(configured_primary_);
  if (replica_role_) urls.push_back(replica_role_->connector_status().primary);
  std::sort(urls.begin(), urls.end());
  urls.erase(std::unique(urls.begin(), urls.end()), urls.end());
  std::erase(urls, "");
  return urls;
}

Status Node::take_role(const std::vector<std::string>& others) {
  // Above all that is known, also by others. Where two nodes know nothing of each other the later promotion is to win:
  // so an epoch is not less than the time, in us since 1970.
  Epoch known = node_file_->epoch();
  for (const OtherNode& other : ask_nodes(env_.log, *node_file_, others, kAskMaxMs)) {
    if (other.answer) known = std::max({known, other.answer->seen, other.answer->epoch});
  }
  const uint64_t now_us = static_cast<uint64_t>(env_.clock.wall_ms()) * 1000 + env_.random.u64() % 1000;
  const Epoch next{std::max(known.value + wire::kPromotionEpochs, now_us)};
  if (mounted_device_ != 0) TRY(note_mount(true));
  TRY(reserve_.lend([&] { return node_file_->set_promoted(kSelf, configured_role_, next); }));
  epoch_ = next.value;
  is_primary_ = true;
  return {};
}

void Node::begin_capture(std::vector<std::shared_ptr<Database>> databases) {
  std::erase_if(databases, [this](const std::shared_ptr<Database>& database) {
    const Status begun = database->become_primary(epoch());
    if (begun.ok()) {
      if (FrontEnd* front_end = this->front_end(); front_end && database->exists()) front_end->begins_capture(database);
      // Whoever opens one that rests does so on a primary, where that is told.
      if (!database->is_resting()) poller_->follow(database);
      return true;
    }
    const ErrorCode code = begun.error().code();
    if (code == ErrorCode::kBusy || code == ErrorCode::kTimedOut || code == ErrorCode::kNoSpace) return false;
    if (database->state() != DatabaseState::kStopped) database->stop_for(begun.error());
    return true;
  });
  if (databases.empty() || stopping_) {
    is_being_promoted_ = false;
    return;
  }
  promotion_.post([this, late = std::move(databases)] {
    std::this_thread::sleep_for(kAgainPause);
    begin_capture(late);
  });
}

void Node::serve_as_primary() {
  env_.log.info("primary").kv("epoch", epoch()).kv("addr", address_);
  primary_role_->begin(epoch());
  if (others_.empty()) return;
  const wire::Hello self{.kind = wire::kKindPrimary,
                         .cluster_id = node_file_->cluster(),
                         .node = node_file_->node(),
                         .epoch = epoch(),
                         .hostname = options_.hostname,
                         // Replicas know where the configured primary is: they only dial again at once.
                         .url = is_promoted_ ? own_url() : ""};
  succession_ = std::make_unique<Succession>(*loop_, env_.log, others_, self,
                                             [this](const wire::Welcome& there, const std::string& url) {
                                               heard_of_primary({.cluster_id = there.cluster_id,
                                                                 .node = there.node,
                                                                 .epoch = there.epoch,
                                                                 .hostname = there.hostname,
                                                                 .url = url});
                                             });
}

// By that node's HELLO, in which only a promoted one names its URL. Two promotions at the same moment have epochs that
// lie close together.
bool Node::told_of_primary(const NodeIdentity& primary) {
  const bool is_later = std::pair(primary.epoch, primary.node) > std::pair(epoch(), node_file_->node());
  if (is_promoted_ && !primary.url.empty() && is_later) replaced(primary);
  // When it was told last it may have been a replica still.
  if (succession_ && !is_later) succession_->tell_again();
  return heard_of_primary(primary);
}

// What is heard of on the loop's thread, from within a session.
bool Node::heard_of_primary(const NodeIdentity& primary) {
  if (!serving_) return true;  // it says so again
  if (is_primary_) {
    // Not by one that was only started with the wrong configuration for a while.
    if (wire::was_promoted_since(primary.epoch, epoch())) replaced(primary);
    return true;
  }
  const Epoch known = node_file_->epoch();
  if (primary.epoch < known) return false;
  const bool is_newer = primary.epoch > known;
  if (is_newer && !primary.url.empty()) note_primary(primary.url, primary.epoch);
  loop_->post([this, url = primary.url, is_newer] {
    if (!replica_role_ || (!is_newer && replica_role_->connected())) return;
    if (url.empty()) return replica_role_->set_primary(replica_role_->connector_status().primary);
    primary_role_->set_primary_url(url);
    replica_role_->set_primary(url);
  });
  return true;
}

// By a connection to the primary: another node may have named it.
void Node::welcomed() {
  const std::string url = replica_role_->connector_status().primary;
  primary_role_->set_primary_url(url);
  if (std::exchange(noted_primary_, url) != url) note_primary(url, replica_role_->primary()->epoch);
  observe();
}

void Node::note_primary(const std::string& url, Epoch epoch) {
  promotion_.post([this, url, epoch] {
    if (is_primary_ && !is_replaced_) return;
    const Status noted = reserve_.lend([&] { return node_file_->set_promoted(url, configured_role_, epoch); });
    if (!noted.ok()) env_.log.error("cannot note who is the primary now").error(noted.error());
  });
}

void Node::replaced(const NodeIdentity& by) {
  if (is_replaced_.exchange(true)) return;
  const Error why(ErrorCode::kReadOnly,
                  "the node '" + by.hostname + "' (" + by.url +
                      ") has been made the primary, and this one takes no more writes. Start it again: then it follows "
                      "that node, and what this one alone has is kept ('litefs lost')");
  env_.log.error("this node is not the primary any more").error(why);
  loop_->post([this, by] {
    succession_.reset();
    primary_role_->end();
    primary_role_->set_primary_url(by.url);
    server_->goodbye(wire::GoodbyeReason::kHandoff, "another node has been made the primary", by.url);
  });
  note_primary(by.url, by.epoch);
  promotion_.post([this, why] {
    for (const std::shared_ptr<Database>& database : store_.all()) database->stop_for(why);
    if (replaced_callback_) replaced_callback_();
  });
}

}  // namespace litefs
