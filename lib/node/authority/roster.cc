#include "node/authority/roster.h"

#include "base/region.h"
#include "base/stored_format.h"
#include "base/words.h"
#include "config/hostname.h"

namespace litefs {
namespace {

constexpr size_t kRosterWordBytesMax = 300;

// Other nodes say their names themselves.
std::string roster_word(const std::string& text) {
  if (!text.empty() && check_hostname(text).ok()) return text;
  std::string word = text.empty() ? "-" : text.substr(0, kRosterWordBytesMax);
  std::replace_if(
      word.begin(), word.end(), [](unsigned char c) { return c <= ' ' || c >= 127; }, '_');
  return word;
}

}  // namespace

Roster Roster::needing_majority() const {
  Roster strict = *this;
  if (dropped != NodeId()) strict.voters.insert(std::ranges::upper_bound(strict.voters, dropped), dropped);
  strict.dropped = NodeId();
  strict.half_may_lead = false;
  return strict;
}

const Roster::Node* Roster::find(NodeId node) const {
  const auto found = std::find_if(nodes.begin(), nodes.end(), [&](const Node& one) { return one.peer.node == node; });
  return found == nodes.end() ? nullptr : &*found;
}

const Roster::Latecomer* Roster::latecomer_at(const std::string& url) const {
  const auto found = std::ranges::find(latecomers, url, &Latecomer::url);
  return found == latecomers.end() ? nullptr : &*found;
}

std::string Roster::text() const {
  std::string out = "litefs-roster 1\nepoch " + std::to_string(epoch.value) + " " + hex16(primary.value) + "\nquorum " +
                    (has_quorum_commits ? "1" : "0") + "\n";
  if (has_all_voter_commits) out += "all-voters 1\n";
  if (half_may_lead) out += "half-may-lead 1\n";
  if (dropped != NodeId()) out += "dropped " + hex16(dropped.value) + "\n";
  if (stays_ms != 0) out += "stays " + std::to_string(stays_ms) + "\n";
  for (NodeId voter : voters) out += "voter " + hex16(voter.value) + "\n";
  for (const Node& node : nodes) {
    out += "node " + hex16(node.peer.node.value) + (node.is_in_sync ? " 1 " : " 0 ") + roster_word(node.peer.url) +
           " " + roster_word(node.peer.hostname) + "\n";
  }
  for (const auto& [node, stamp] : stamps) out += "stamp " + hex16(node.value) + " " + std::to_string(stamp) + "\n";
  for (const auto& [node, setting] : durabilities) out += "durability " + hex16(node.value) + " " + setting + "\n";
  for (const Latecomer& late : latecomers) out += "late " + roster_word(late.url) + (late.has_files ? " 1\n" : " 0\n");
  if (first_data != Checksum()) out += "first " + hex16(first_data.value) + "\n";
  if (!home.region.empty()) {
    out += "home " + home.region + " " + std::to_string(home.returns) + " " +
           std::to_string(static_cast<int>(home.choice)) + "\n";
  }
  for (NodeId node : home.candidates) out += "at-home " + hex16(node.value) + "\n";
  if (holds_application) out += "held 1\n";
  return out;
}

Result<Roster> Roster::parse(const std::string& text) {
  TRY(check_not_later(as_bytes(text), "litefs-roster 1", "the lease's list of nodes"));
  Roster roster;
  bool has_epoch = false;
  for (const std::string_view line : parts_of(text, '\n')) {
    Words in(line);
    std::string key;
    if (!in.word(key)) continue;
    if (key == "epoch") has_epoch = static_cast<bool>(in.number(roster.epoch.value).hex(roster.primary.value));
    if (key == "quorum") in.number(roster.has_quorum_commits);
    if (key == "all-voters") in.number(roster.has_all_voter_commits);
    if (key == "half-may-lead") in.number(roster.half_may_lead);
    if (key == "dropped") in.hex(roster.dropped.value);
    if (key == "held") in.number(roster.holds_application);
    if (key == "stays") in.number(roster.stays_ms);
    if (key == "voter") in.hex(roster.voters.emplace_back().value);
    if (key == "first") in.hex(roster.first_data.value);
    if (NodeId node; key == "stamp" && in.hex(node.value)) in.number(roster.stamps[node]);
    if (NodeId node; key == "durability" && in.hex(node.value)) roster.durabilities[node] = in.rest();
    if (NodeId node; key == "at-home" && in.hex(node.value)) roster.home.candidates.insert(node);
    if (int choice = 0; key == "home" && in.word(roster.home.region).number(roster.home.returns).number(choice))
      roster.home.choice = static_cast<Home::Choice>(std::clamp(choice, 0, 2));
    if (key == "late") {
      Latecomer& late = roster.latecomers.emplace_back();
      in.word(late.url).number(late.has_files);
    }
    if (key == "node") {
      Node& node = roster.nodes.emplace_back();
      in.hex(node.peer.node.value).number(node.is_in_sync).word(node.peer.url).word(node.peer.hostname);
      if (node.peer.url == "-") node.peer.url.clear();
    }
    if (in && (key != "home" || is_region_name(roster.home.region))) continue;
    return Error(ErrorCode::kCorrupt,
                 "the lease's list of nodes has the line '" + roster_word(std::string(line)) + "'");
  }
  // Unknown keys are skipped, so any text would pass as a list without voters.
  if (!text.empty() && !has_epoch) return Error(ErrorCode::kCorrupt, "the lease's list of nodes has no epoch");
  std::sort(roster.voters.begin(), roster.voters.end());
  return roster;
}

Result<Roster> Roster::read(FileSystem& files, const std::string& path) {
  const Bytes text = TRY(files.read_all(path, kLeaseNoteBytesMax));
  Result<Roster> roster = parse(std::string(text.begin(), text.end()));
  if (roster.ok()) return roster;
  const Error error = roster.error().with_context(path);
  if (error.code() != ErrorCode::kCorrupt) return error;
  return error.with_message(error.message() + "; the file is damaged, and without it the node learns the voters again");
}

bool is_called(const LeasePeer& peer, const std::string& name) {
  return name == peer.hostname || name == peer.url || "http://" + name == peer.url || name == hex16(peer.node.value);
}

}  // namespace litefs
