// The static lease on the contract. The fixture does what a node does at its start, and carries the grant.
#include "contract.h"
#include "node/cluster/static_lease.h"

namespace litefs::test {
namespace {

class StaticFixture final : public LeaseFixture {
 public:
  bool elects() const override { return false; }
  bool keeps_notes() const override { return false; }
  void cut_off(size_t) override {}
  void heal(size_t) override {}
  void kill(size_t node) override { nodes_[node].reset(); }

  std::unique_ptr<Lease> make(size_t index, const LeaseEnvironment& env) override {
    Node& node = nodes_[index].emplace(env);
    const std::string configured = index == 0 ? kSelf : url(0);
    const std::string holder = node.file->promoted().empty() ? configured : node.file->promoted();
    if (holder == kSelf) REQUIRE(node.file->raise_epoch(Epoch{node.file->epoch().value + 1}, env.self.node).ok());
    const auto grant = [this, &node](const LeasePeer& to) {
      nodes_[to.node.value - 1]->lease->take(node.file->epoch(), [](const Status& taken) { CHECK(taken.ok()); });
    };
    auto lease =
        std::make_unique<StaticLease>(env, StaticLease::Parts{*node.file, node.reserve, Strand::create(node.disk),
                                                              configured, holder == kSelf ? "" : holder, grant});
    node.lease = lease.get();
    return lease;
  }

 private:
  struct Node {
    explicit Node(const LeaseEnvironment& env)
        : file(NodeFile::open(env.files, env.data_dir, env.random).value()), reserve(env.files, env.data_dir) {}
    std::unique_ptr<NodeFile> file;
    Reserve reserve;
    WorkerPool disk{system_runtime(), "disk", 1};
    StaticLease* lease = nullptr;
  };
  std::array<std::optional<Node>, kLeaseNodes> nodes_;
};

}  // namespace

std::unique_ptr<LeaseFixture> make_lease_fixture(EventLoop&) { return std::make_unique<StaticFixture>(); }

}  // namespace litefs::test
