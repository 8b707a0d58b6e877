#include "backup/service/group_cut.h"

#include <algorithm>

namespace litefs {
namespace {

// A time is raised by at most so much. A larger step back is a clock that was corrected.
constexpr int64_t kRaisedMsMax = 1000;

struct RecordAt {
  size_t feed = 0;
  size_t index = 0;
};
using GroupRecords = std::map<uint64_t, std::vector<RecordAt>>;

// A time that is raised for one member is raised for the others, and for all after them.
void assign_times(const std::vector<DatabaseFeed*>& active, const std::vector<size_t>& counts) {
  std::map<uint64_t, int64_t> group_ms;
  for (bool is_settled = false; !std::exchange(is_settled, true);) {
    for (size_t feed = 0; feed < active.size(); ++feed) {
      int64_t time_ms = active[feed]->time_floor_ms();
      for (DatabaseFeed::Record& record : std::span(active[feed]->pending()).first(counts[feed])) {
        const int64_t wall_ms = record.header.wall_ms;
        if (time_ms < wall_ms || time_ms > wall_ms + kRaisedMsMax) time_ms = wall_ms;
        if (record.header.group != 0) {
          int64_t& shared_ms = group_ms[record.header.group];
          is_settled = is_settled && shared_ms >= time_ms;
          time_ms = shared_ms = std::max(shared_ms, time_ms);
        }
        record.time_ms = time_ms;
      }
    }
  }
}

// If one record of a group stays behind, the others do, and all after them.
void keep_groups_whole(const GroupRecords& groups, std::vector<size_t>& counts) {
  for (bool is_settled = false; !std::exchange(is_settled, true);) {
    for (const auto& [group, records] : groups) {
      const auto is_left = [&](const RecordAt& at) { return at.index >= counts[at.feed]; };
      if (std::none_of(records.begin(), records.end(), is_left)) continue;
      for (const RecordAt& at : records) {
        is_settled = is_settled && is_left(at);
        counts[at.feed] = std::min(counts[at.feed], at.index);
      }
    }
  }
}

}  // namespace

std::vector<size_t> GroupCut::cut(const std::vector<DatabaseFeed*>& active) {
  std::vector<size_t> counts;
  GroupRecords groups;
  for (size_t feed = 0; feed < active.size(); ++feed) {
    const std::vector<DatabaseFeed::Record>& pending = active[feed]->pending();
    counts.push_back(pending.size());
    for (size_t index = 0; index < pending.size(); ++index) {
      if (pending[index].header.group != 0) groups[pending[index].header.group].push_back({feed, index});
    }
  }
  awaited_.clear();
  std::erase_if(groups_, [&](const auto& group) { return !groups.contains(group.first); });
  for (const auto& [group, records] : groups) {
    const RecordAt& any = records.front();
    const RecordHeader& header = active[any.feed]->pending()[any.index].header;
    if (records.size() >= header.group_members.size()) continue;
    for (const auto& member : members_of(*active[any.feed], header)) {
      const auto is_members = [&](const RecordAt& at) { return active[at.feed]->database().name() == member.first; };
      if (std::any_of(records.begin(), records.end(), is_members) || !may_still_come(member.first, member.second))
        continue;
      awaited_.insert(member.first);
      counts[any.feed] = std::min(counts[any.feed], any.index);
    }
  }
  keep_groups_whole(groups, counts);
  assign_times(active, counts);
  return counts;
}

const GroupCut::Members& GroupCut::members_of(const DatabaseFeed& feed, const RecordHeader& header) {
  const auto [group, is_new] = groups_.try_emplace(header.group);
  if (!is_new) return group->second;
  // This takes the capture mutex, which the commit has held until all members' logs had their records.
  static_cast<void>(feed.database().history().oldest().ok());
  for (const DatabaseId id : header.group_members) {
    if (const std::shared_ptr<Database> member = find_member(id))
      group->second[member->name()] = member->info().received.txid;
  }
  return group->second;
}

std::shared_ptr<Database> GroupCut::find_member(DatabaseId id) {
  if (!names_.contains(id)) {
    for (const std::shared_ptr<Database>& database : databases_.all()) names_[database->id()] = database->name();
  }
  return databases_.find(names_[id]);
}

// A member whose history in the backup begins after the group never gives its record, nor does one that is stopped.
bool GroupCut::may_still_come(const std::string& name, TxId through) const {
  const auto feed = feeds_.find(name);
  return feed == feeds_.end() ||
         (feed->second.read_position().txid < through && feed->second.database().state() != DatabaseState::kStopped);
}

}  // namespace litefs
