#include "proxy/application_probe.h"

namespace litefs {

void ApplicationProbe::ask(Answer answer) {
  if (loop_.now_ms() < valid_until_ms_) return answer(listens_);
  waiting_.push_back(std::move(answer));
  if (dial_) return;
  const auto connected = [this](const Result<std::unique_ptr<Stream>>& made) { finish(made.ok()); };
  dial_ = loop_.connect_to_application(address_, kConnectMs, connected);
}

void ApplicationProbe::finish(bool listens) {
  dial_.reset();
  listens_ = listens;
  valid_until_ms_ = loop_.now_ms() + kValidMs;
  for (const Answer& answer : std::exchange(waiting_, {})) answer(listens);
}

}  // namespace litefs
