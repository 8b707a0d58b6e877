#include "history/past_walk.h"

#include <strings.h>

#include <algorithm>

#include "backup/read/chain.h"
#include "backup/read/restore_plan.h"
#include "base/time_text.h"
#include "history/shadow.h"

namespace litefs::rows {
namespace {

// How often a walk goes on by a newer catalog, because objects were regrouped meanwhile.
constexpr int kCatalogsMax = 20;

// The states of one timeline, from its first up to `last`.
struct Leg {
  const Timeline* timeline;
  TxId last;

  const Moment& first() const { return *timeline->first; }
};

// The history that leads to a transaction of `end`, which is one of `timelines`. The oldest leg comes first.
std::vector<Leg> legs_to(const std::vector<Timeline>& timelines, const Timeline& end, TxId last) {
  std::vector<Leg> legs;
  for (auto i = &end - timelines.data(); i >= 0; --i) {
    const Timeline& timeline = timelines[i];
    if (!timeline.first || timeline.first->position.txid > last) continue;
    legs.insert(legs.begin(), {&timeline, std::min(last, timeline.last().txid)});
    last = timeline.first->position.txid;
    if (timeline.begin != Timeline::Begin::kFailover && last.value-- == 0) break;
  }
  return legs;
}

class PastWalk {
 public:
  PastWalk(const PastRange& range, Decoder& decoder, const PastVisitor& visitor, Shadow shadow)
      : range_(range), decoder_(decoder), visitor_(visitor), shadow_(std::move(shadow)) {}

  Result<WalkedRange> run() {
    for (const TxRange& one : visitor_.joined) {
      if (has_begun_) break;
      TRY(plan(one.last));
      if (walked_.is_lost)
        return Error(ErrorCode::kInvalid, "a failover has undone that already; 'litefs diff' shows it");
    }
    TRY(plan(range_.until));
    if (!has_begun_) TRY(restore_start());
    for (int catalogs = 1;; ++catalogs) {
      const Status followed = follow_legs();
      if (followed.ok()) break;
      if (followed.error().code() != ErrorCode::kNotFound || is_applying_) return followed.error();
      TRY(range_.reader.refresh());
      if (catalogs == kCatalogsMax || range_.reader.chain()->base == chain_->base)
        return Error(ErrorCode::kCorrupt, followed.error().message());
      TRY(plan(range_.until));
    }
    TRY(begin());
    if (!visitor_.takes_each) TRY(give());
    walked_.last = at_.position;
    walked_.last_state = shadow_.change().after;
    if (unseen_tables_.empty()) return walked_;
    return Error(ErrorCode::kInvalid, range_.name + " has no table " + unseen_tables_.front() + " in that range");
  }

 private:
  Status plan(const RestorePoint& until) {
    chain_ = range_.reader.chain();
    const RestorePlan end = TRY(plan_restore(chain_->catalog, chain_->damage, range_.name, until));
    if (!end.info.caveat.empty()) range_.warn(end.info.caveat);
    const std::vector<Timeline>& timelines = chain_->catalog.databases.at(range_.name).timelines;
    const Timeline* const last = TRY(find_end(timelines, until));
    legs_ = legs_to(timelines, *last, until.txid.value_or(last->last().txid));
    walked_.is_lost = std::ranges::none_of(legs_to(timelines, timelines.back(), TxId{UINT64_MAX}), [&](const Leg& leg) {
      return leg.timeline == last && leg.last >= legs_.back().last;
    });
    return {};
  }

  Result<const Timeline*> find_end(const std::vector<Timeline>& timelines, const RestorePoint& until) const {
    std::vector<const Timeline*> found;
    for (const Timeline& timeline : timelines) {
      if (!timeline.first || timeline.first->time_ms > until.time_ms.value_or(INT64_MAX)) continue;
      const Position& first = timeline.first->position;
      if (until.txid && (*until.txid < first.txid || *until.txid > timeline.last().txid)) continue;
      if (until.txid == first.txid) std::erase_if(found, [&](const Timeline* one) { return one->contains(first); });
      found.push_back(&timeline);
    }
    CHECK(!found.empty());  // plan_restore() has found one
    if (!until.txid || found.size() == 1) return found.back();
    if (!until.checksum) {
      return Error(ErrorCode::kInvalid,
                   "a failover has given transaction " + short_txid(*until.txid) +
                       " two meanings; name it as TXID/CHECKSUM, which 'litefs history -json' shows");
    }
    const Position meant = TRY(range_.reader.open(range_.name, until, range_.progress))->info().position;
    const auto holder = std::ranges::find_if(found, [&](const Timeline* one) { return one->contains(meant); });
    return holder == found.end() ? found.back() : *holder;
  }

  bool is_before_range(const Moment& moment) const {
    const RestorePoint& since = range_.since;
    return since.txid ? moment.position.txid <= *since.txid : moment.time_ms <= since.time_ms.value_or(INT64_MIN);
  }

  // The catalog has the checksums only at the ends of sections, and a TXID alone may mean another history's state.
  Status restore_start() {
    const Leg* start = nullptr;
    for (const Leg& leg : legs_) {
      if (is_before_range(leg.first())) start = &leg;
    }
    if (!start) {
      start = &legs_.front();
      if (start->timeline->has_creation && start->first().position.txid.value == 1) return {};
      const std::string begins = "the backup of " + range_.name + " begins after transaction " +
                                 short_txid(start->first().position.txid) +
                                 (start->timeline->is_erased() ? ", as all before it has been erased"
                                                               : ", at " + rfc3339_text(start->first().time_ms));
      if (range_.since.txid || (range_.since.time_ms && !visitor_.takes_each))
        return Error(ErrorCode::kInvalid, begins);
      range_.warn(begins);
    }
    Moment moment = start->first();
    for (const Section& section : start->timeline->sections) {
      if (section.last.txid <= moment.position.txid) continue;
      if (section.last.txid > start->last || !is_before_range({section.last, section.last_ms})) break;
      moment = {section.last, section.last_ms};
    }
    return jump(*start->timeline, moment);
  }

  Status jump(const Timeline& timeline, const Moment& to) {
    const bool is_deleted = timeline.size_pages == 0 && to.position == timeline.last();
    const RestorePoint point{.txid = to.position.txid, .checksum = to.position.checksum};
    const auto state = is_deleted ? nullptr : TRY(range_.reader.open(range_.name, point, range_.progress));
    TRY(shadow_.replace(state.get(), range_.progress));
    at_ = {to.position, to.time_ms, !timeline.has_creation || to.position.txid.value != at_.position.txid.value + 1};
    return {};
  }

  std::span<const Section> sections_ahead(const Leg& leg) const {
    const auto begin = leg.timeline->section_after(std::max(at_.position.txid, leg.first().position.txid));
    return {begin, std::find_if(begin, leg.timeline->sections.end(), [&](const Section& section) {
              return section.first > leg.last || section.first_ms > range_.until.time_ms.value_or(INT64_MAX);
            })};
  }

  Status follow_legs() {
    uint64_t total_bytes = 0, done_bytes = 0;
    for (const Leg& leg : legs_) {
      for (const Section& section : sections_ahead(leg)) total_bytes += section.content_bytes;
    }
    for (const Leg& leg : legs_) {
      const Position& first = leg.first().position;
      if (first.txid > at_.position.txid ||
          (first.txid == at_.position.txid && first.checksum != at_.position.checksum)) {
        TRY(begin());
        TRY(jump(*leg.timeline, leg.first()));
        if (is_given()) TRY(give());
      }
      std::span<const Section> rest = sections_ahead(leg);
      TRY(range_.reader.read_records(rest, [&](RecordReader& record, int64_t time_ms) -> Result<bool> {
        for (; rest.front().last.txid < record.header().txid_last; rest = rest.subspan(1))
          done_bytes += rest.front().content_bytes;
        TRY(range_.progress(done_bytes, total_bytes));
        if (record.header().txid_last > leg.last || time_ms > range_.until.time_ms.value_or(INT64_MAX)) return false;
        if (record.header().txid_last > at_.position.txid) TRY(apply(record, time_ms));
        return true;
      }));
    }
    return check_position(range_.until);
  }

  Status apply(RecordReader& record, int64_t time_ms) {
    const RecordHeader& header = record.header();
    if (header.txid_first.value != at_.position.txid.value + 1 || header.before != at_.position.checksum) {
      return Error(ErrorCode::kCorrupt, "in the backup, transaction " + short_txid(header.txid_first) +
                                            " does not follow the one before it");
    }
    const Position position{header.epoch, header.txid_last, record.after()};
    if (!is_before_range({position, time_ms})) TRY(begin());
    is_applying_ = true;
    TRY(shadow_.apply(record, codec_));
    is_applying_ = false;
    at_ = {position, time_ms, false, may_merge_commits(header)};
    if (!has_begun_) return {};
    for (const DatabaseId member : header.group_members) {
      for (const auto& [name, database] : chain_->catalog.databases) {
        if (database.id == member && name != range_.name && joined_range()) walked_.companions.insert(name);
      }
    }
    return is_given() ? give() : Status();
  }

  const TxRange* joined_range() const {
    const TxId txid = at_.position.txid;
    const auto found = std::ranges::find_if(visitor_.joined, [&](const TxRange& one) { return txid <= one.last.txid; });
    return found != visitor_.joined.end() && found->first <= txid ? &*found : nullptr;
  }
  bool is_given() const {
    const TxRange* const joined = joined_range();
    return visitor_.takes_each && (!joined || joined->last.txid == at_.position.txid);
  }

  Status check_position(const RestorePoint& point) const {
    const Position& at = at_.position;
    if (!point.txid || (at.txid == *point.txid && point.checksum.value_or(at.checksum) == at.checksum)) return {};
    return Error(ErrorCode::kInvalid,
                 "the state after transaction " + short_txid(*point.txid) +
                     (at.txid == *point.txid ? " has another checksum in this history"
                                             : " lies in a gap of the backup, or behind the range") +
                     "; 'litefs backup list' shows what is there");
  }

  // Before the range's first transaction: the decoder makes its map.
  Status begin() {
    if (std::exchange(has_begun_, true)) return {};
    TRY(check_position(range_.since));
    TRY(decoder_.decode(shadow_.change(), {}));
    return finish_state();
  }

  Status give() {
    const Status taken = visitor_.take(at_, shadow_.change());
    return taken.ok() ? finish_state() : taken;
  }

  Status finish_state() {
    std::erase_if(unseen_tables_, [this](const std::string& name) { return decoder_.schema()->find("table", name); });
    return shadow_.commit();
  }

  const PastRange& range_;
  Decoder& decoder_;
  const PastVisitor& visitor_;
  Shadow shadow_;
  PageCodec codec_;
  std::shared_ptr<const BackupChain> chain_;
  std::vector<Leg> legs_;  // within chain_
  PastTransaction at_;     // the shadow's later state
  bool has_begun_ = false;
  bool is_applying_ = false;  // the shadow has a part of a record
  std::vector<std::string> unseen_tables_ = range_.tables;
  WalkedRange walked_;
};

}  // namespace

bool PastRange::takes(const Schema& schema, const std::string& table) const {
  if (tables.empty()) return true;
  const SchemaObject* const owner = schema.owner_of(table);
  return std::ranges::any_of(tables, [&](const std::string& chosen) {
    return strcasecmp(chosen.c_str(), table.c_str()) == 0 ||
           (owner && strcasecmp(chosen.c_str(), owner->name.c_str()) == 0);
  });
}

Result<WalkedRange> walk_past(const PastRange& range, Decoder& decoder, const PastVisitor& visitor) {
  return TRY(resumable_walk(range, decoder, visitor))();
}

Result<ResumableWalk> resumable_walk(const PastRange& range, Decoder& decoder, const PastVisitor& visitor) {
  Shadow shadow = TRY(Shadow::create(range.files, range.scratch_dir));
  const auto walk = std::make_shared<PastWalk>(range, decoder, visitor, std::move(shadow));
  return ResumableWalk([walk] { return walk->run(); });
}

std::string short_txid(TxId txid) {
  const std::string digits = hex16(txid.value);
  return digits.substr(std::min(digits.find_first_not_of('0'), digits.size() - 1));
}

}  // namespace litefs::rows
