#include "web/report.h"

#include "node/node.h"
#include "node/status/situation.h"
#include "node/status_reporter.h"
#include "web/answers.h"

namespace litefs {
namespace {
constexpr size_t kQuestionsMax = 32;
// Of answers that clients have not taken yet. With 10,000 databases one has some megabytes.
constexpr size_t kUnsentBytesMax = 64u << 20;
constexpr int64_t kReportPauseFactor = 9;
constexpr int64_t kReportPauseMaxMs = 1000;

Situation without_arguments_and_output(Situation situation) {
  for (NodeSummary& node : situation.nodes) remove_arguments_and_output(node);
  for (TimelineEvent& event : situation.timeline) remove_arguments_and_output(event);
  return situation;
}

}  // namespace

Reporter::Reporter(Node& node, WebThreads& threads)
    : node_(node), threads_(threads), pause_(threads.loop().timer([this] { begin(); })) {
  node_.watchers().add(*this);
}

Reporter::~Reporter() { node_.watchers().remove(*this); }

Status Reporter::answer(const HttpExchangePtr& exchange, const char* content_type, Render render, Audience audience) {
  const std::pair target(audience, exchange->request().target);
  if (questions_.size() == kQuestionsMax && !questions_.contains(target)) return too_many("reports");
  Question& question = questions_.try_emplace(target, Question{content_type, std::move(render), {}}).first->second;
  std::erase_if(question.askers, [](const auto& asker) { return asker.expired(); });
  question.askers.push_back(exchange);
  if (!is_busy_) begin();
  return {};
}

void Reporter::begin() {
  is_busy_ = !questions_.empty();
  if (!is_busy_) return;
  Renders renders;
  for (auto& [target, question] : questions_) renders.emplace_back(target.first, std::move(question.render));
  const int64_t began_ms = threads_.loop().now_ms();
  threads_.work([this, renders] { return render_all(renders); },
                [this, began_ms, questions = std::exchange(questions_, {})](const std::vector<Text>& texts) {
                  const int64_t took_ms = threads_.loop().now_ms() - began_ms;
                  pause_->start(std::min(1 + took_ms * kReportPauseFactor, kReportPauseMaxMs));
                  auto text = texts.begin();
                  for (const auto& [target, question] : questions) send(question, *text++);
                });
}

void Reporter::send(const Question& question, const Text& text) {
  for (const std::weak_ptr<HttpExchange>& asker : question.askers) {
    const HttpExchangePtr exchange = asker.lock();
    if (exchange && !text) respond_error(*exchange, too_many("reports"));
    if (!exchange || !text) continue;
    exchange->begin({200, {{{"Content-Type", question.content_type}, {"Cache-Control", "no-store"}}}}, text->size());
    exchange->write(text, as_bytes(*text));
    exchange->end();
  }
}

// Null for those that there is no room for.
std::vector<Reporter::Text> Reporter::render_all(const Renders& renders) {
  size_t unsent_bytes = 0;
  std::erase_if(unsent_, [&](const auto& unsent) {
    const Text text = unsent.lock();
    if (text) unsent_bytes += text->size();
    return !text;
  });
  NodeReport report = of_node();
  const std::shared_ptr<const Situation> whole = report.status.application.situation;
  const auto for_readers = whole ? std::make_shared<const Situation>(without_arguments_and_output(*whole)) : nullptr;
  std::vector<Text> texts(renders.size());
  for (size_t i = 0; i < texts.size() && unsent_bytes < kUnsentBytesMax; ++i) {
    const auto& [audience, render] = renders[i];
    report.status.application.situation = audience == Audience::kAdministrators ? whole : for_readers;
    texts[i] = std::make_shared<const std::string>(render(report));
    unsent_.push_back(texts[i]);
    unsent_bytes += texts[i]->size();
  }
  return texts;
}

NodeReport Reporter::of_node() {
  NodeReport report{node_.reporter().status(), {}};
  add_lost(report, nullptr);
  return report;
}

NodeReport Reporter::of_database(const std::shared_ptr<Database>& database) {
  NodeReport report;
  if (std::optional<DatabaseStatus> status = node_.reporter().database_status(database))
    report.status.databases = {*status};
  add_lost(report, &database->name());
  return report;
}

// The directories of all databases are listed only when the node has added a state. People may remove one at any time.
void Reporter::add_lost(NodeReport& report, const std::string* only) {
  FileSystem& files = node_.environment().files;
  MutexLock lock(lost_mutex_);
  if (const uint64_t kept = states_kept_; listed_at_ != kept) {
    if (Result<LostStates> listed = list_lost_states(files, node_.options().data_dir); listed.ok()) {
      lost_ = std::move(listed.value().entries);
      listed_at_ = kept;
    }
  }
  for (const LostStates::Entry& entry : lost_) {
    if (only && entry.state.database != *only) continue;
    const Result<bool> is_there = files.exists(entry.image_path);
    if (!is_there.ok() || is_there.value()) report.lost[entry.state.database].push_back(entry.state);
  }
}

}  // namespace litefs
