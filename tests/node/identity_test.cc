// Which nodes may stand in for those whose data directories they have.
#include "node/authority/lineage.h"
#include "test.h"

namespace litefs {
namespace {

// The upper halves are stored in data directories, so they are written out here.
constexpr NodeId kCopyOf1{0x9e37'79b9'0000'0001};
constexpr NodeId kCopyOf2{0x3c6e'f372'0000'0001};

Roster roster_of_voters(uint64_t count, bool has_quorum_commits) {
  Roster roster{.primary = NodeId{1}, .has_quorum_commits = has_quorum_commits};
  for (uint64_t node = 1; node <= count; ++node) {
    roster.voters.push_back(NodeId{node});
    roster.nodes.push_back({{.node = NodeId{node}}, true});
  }
  return roster;
}

TEST_CASE("an id tells which one it is derived from") {
  CHECK(is_derived_from(kCopyOf1, NodeId{1}));
  CHECK_FALSE(is_derived_from(kCopyOf1, NodeId{2}));
  CHECK_FALSE(is_derived_from(NodeId{1}, NodeId{}));
}

TEST_CASE("with quorum commits a copy stands in only when no voter is left to ask") {
  const Roster roster = roster_of_voters(3, true);
  CHECK_FALSE(with_stand_ins(roster, {NodeId{3}, kCopyOf2}));
  CHECK(with_stand_ins(roster, {NodeId{3}, kCopyOf2, kCopyOf1}).value_or(Roster()).voters ==
        Voters{NodeId{3}, kCopyOf2, kCopyOf1});
}

TEST_CASE("a copy does not stand in for a node that answers, nor for a primary that it has followed") {
  Roster roster = roster_of_voters(1, false);
  CHECK(with_stand_ins(roster, {kCopyOf1}));
  CHECK_FALSE(with_stand_ins(roster, {kCopyOf1, NodeId{1}}));
  roster.nodes.push_back({{.node = kCopyOf1}, false});
  CHECK_FALSE(with_stand_ins(roster, {kCopyOf1}));
}

TEST_CASE("a damaged roster is refused with advice, and a later release's without") {
  const test::TempDir dir;
  const auto files = posix_file_system();
  const std::string path = dir.path() + "/roster";
  const auto read = [&](const std::string& text) {
    REQUIRE(files->write_atomically(path, as_bytes(text)).ok());
    return Roster::read(*files, path);
  };
  CHECK(read(roster_of_voters(3, true).text()).value().voters.size() == 3);
  CHECK(read("litefs-roster 1\nvoter ?\n").error().message().ends_with("without it the node learns the voters again"));
  CHECK(!read("litefs-roster 2\n").error().message().contains("damaged"));
}

}  // namespace
}  // namespace litefs
