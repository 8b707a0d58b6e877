#include "node/cluster/other_nodes.h"

#include <memory>

namespace litefs {
namespace {

// A node that refuses sooner has not tried to answer.
constexpr int64_t kBusyMinMs = 2000;

}  // namespace

Inquiry::Inquiry(EventLoop& loop, const std::vector<std::string>& urls, const wire::Hello& hello,
                 std::function<void()> heard)
    : left_(urls.size()) {
  for (size_t i = 0; i < urls.size(); ++i) {
    nodes_.push_back({.url = urls[i], .is_waited_for = true});
    const auto answered = [this, i, heard, &loop, asked_ms = loop.now_ms()](const Result<wire::Welcome>& there,
                                                                            const std::string&) {
      if (!there.ok() && questions_[i]->has_spoken() && loop.now_ms() - asked_ms >= kBusyMinMs) was_one_busy_ = true;
      nodes_[i].is_waited_for = false;
      if (there.ok()) nodes_[i].answer = there.value();
      if (there.ok()) nodes_[i].databases = questions_[i]->take_databases();
      nodes_[i].holdings = holdings_of(nodes_[i].databases);
      if (!there.ok() && there.error().code() == ErrorCode::kInvalid) nodes_[i].refusal = there.error().message();
      --left_;
      heard();
    };
    questions_.push_back(std::make_unique<Introduction>(loop, urls[i], hello, answered));
  }
}

bool Inquiry::has_busy_node() const {
  for (size_t i = 0; i < nodes_.size(); ++i) {
    if (nodes_[i].is_waited_for && questions_[i]->has_spoken()) return true;
  }
  return was_one_busy_;
}

wire::Hello question_of(NodeFile& self, uint8_t kind) {
  return {.kind = kind, .cluster_id = self.cluster(), .node = self.node(), .epoch = Epoch(), .hostname = "", .url = ""};
}

Witness own_witness(NodeFile& self, const std::string& url) {
  const EpochsSeen epochs = self.epochs();
  wire::Welcome said;
  said.cluster_id = self.cluster();
  said.node = self.node();
  said.seen = epochs.seen;
  said.seen_of = epochs.seen_of;
  said.synced = epochs.synced;
  said.stamp = epochs.stamp;
  return {.url = url, .answer = said};
}

std::vector<Witness> ask_nodes(const NodeEnvironment& environment, NodeFile& self, const std::vector<std::string>& urls,
                               int64_t max_ms, uint8_t kind) {
  if (urls.empty()) return {};
  const std::unique_ptr<EventLoop> loop = environment.runtime.make_loop(environment.log);
  Inquiry inquiry(*loop, urls, question_of(self, kind), [&] {
    if (inquiry.is_complete()) loop->stop();
  });
  const std::unique_ptr<Timer> deadline = loop->timer([&] { loop->stop(); });
  deadline->start(max_ms);
  loop->run();
  return inquiry.nodes();
}

}  // namespace litefs
