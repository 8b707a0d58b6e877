#include "tools/daemon/serve_front_end.h"

#include "embed/guests/guest_server.h"
#include "serve/database/plain_sharing.h"
#include "serve/plain_front_end.h"
#include "tools/daemon/application_tracer.h"

namespace litefs {
namespace {

// A predecessor that was killed keeps the data directory until its last thread has ended.
constexpr std::chrono::milliseconds kServePredecessorMax{2'000};

class ServeFrontEnd final : public DaemonFrontEnd {
 public:
  bool shows_real_files() const override { return true; }
  Sharing sharing(const Options& options, FileSystem& files, ApplicationTracer& tracer) const override {
    return plain_sharing(options, files, [&tracer] { return tracer.hold_transactions(); });
  }
  Result<std::chrono::milliseconds> prepare(FileSystem& /*files*/) override { return kServePredecessorMax; }
  Status start(Node& node, const std::function<void()>& /*failed*/) override {
    front_end_ = TRY(PlainFrontEnd::start(node));
    guests_ = TRY(GuestServer::start(node));
    return {};
  }
  const char* failure() const override { return nullptr; }
  void stop() override {
    guests_.reset();
    front_end_->stop();
  }

 private:
  std::unique_ptr<PlainFrontEnd> front_end_;
  std::unique_ptr<GuestServer> guests_;
};

}  // namespace

std::unique_ptr<DaemonFrontEnd> serve_front_end() { return std::make_unique<ServeFrontEnd>(); }

}  // namespace litefs
