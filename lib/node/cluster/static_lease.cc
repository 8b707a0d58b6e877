#include "node/cluster/static_lease.h"

#include <algorithm>

#include "node/authority/lineage.h"

namespace litefs {

void StaticLease::tell(std::function<void()> call) {
  env_.loop.post([alive = std::weak_ptr<char>(alive_), call = std::move(call)] {
    if (!alive.expired()) call();
  });
}

void StaticLease::note(const std::string& holder, Epoch epoch, LeaseDone done) {
  ++notes_;
  parts_.disk->post([=, this] {
    const Status noted =
        parts_.reserve.lend([&] { return parts_.node.set_promoted(holder, parts_.configured_role, epoch); });
    if (!noted.ok()) env_.log.error("cannot note who is the primary now").error(noted.error());
    tell([done, noted] { done(noted); });
  });
}

void StaticLease::start(LeaseListener& listener) {
  listener_ = &listener;
  if (is_withheld_) return;
  tell([this, epoch = parts_.node.epoch()] {
    if (parts_.holder_url.empty()) return listener_->lease_acquired({env_.self, epoch}, kLeaseForEver);
    listener_->lease_observed({LeasePeer{.url = parts_.holder_url}, epoch});
  });
}

void StaticLease::store(const LeaseNote&, LeaseDone done) {
  tell([done] { done(Error(ErrorCode::kUnsupported, "the static lease keeps no note")); });
}

// It is noted before it is granted: behind a crash in between neither node holds it.
void StaticLease::release(const std::optional<LeasePeer>& successor, LeaseDone done) {
  if (!successor) return tell([done] { done({}); });
  note(successor->url, Epoch(), [=, this](const Status& noted) {
    done(noted);
    if (!noted.ok()) return;
    parts_.grant(*successor);
    listener_->lease_observed({successor, parts_.node.epoch()});
  });
}

void StaticLease::take(Epoch above, LeaseDone done) {
  const Epoch epoch = first_epoch_of_generation(std::max(above, listener_->highest_epoch()), env_.clock, env_.random);
  note(kSelf, epoch, [=, this](const Status& noted) {
    done(noted);
    if (noted.ok()) listener_->lease_acquired({env_.self, epoch}, kLeaseForEver);
  });
}

void StaticLease::take_back(Epoch epoch, LeaseDone done) {
  parts_.disk->post([=, this, notes = notes_] {
    const Status raised = parts_.reserve.lend([&] { return parts_.node.raise_epoch(epoch, env_.self.node); });
    tell([=, this] {
      if (!raised.ok()) return done(raised);
      const EpochsSeen own = parts_.node.epochs();
      if (notes != notes_ || own.seen != epoch || own.seen_of != env_.self.node)
        return done(Error(ErrorCode::kBusy, "another epoch has begun"));
      done({});
      listener_->lease_acquired({env_.self, epoch}, kLeaseForEver);
    });
  });
}

void StaticLease::note_holder(const std::string& url, Epoch epoch) {
  note(url, epoch, [](const Status&) {});
}

}  // namespace litefs
