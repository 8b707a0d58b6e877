#include "proxy/application_probe.h"

namespace litefs {

void ApplicationProbe::ask(Answer answer) {
  if (loop_.now_ms() < valid_until_ms_) return answer(listens_);
  waiting_.push_back(std::move(answer));
  if (dial_) return;
  dial_ =
      loop_.connect(address_, kConnectMs, [this](const Result<std::unique_ptr<Stream>>& made) { finish(made.ok()); });
}

void ApplicationProbe::finish(bool listens) {
  dial_.reset();
  listens_ = listens;
  valid_until_ms_ = loop_.now_ms() + kValidMs;
  for (const Answer& answer : std::exchange(waiting_, {})) answer(listens);
}

}  // namespace litefs
