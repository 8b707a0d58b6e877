#include "tools/daemon/installation_watch.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "config/primary_alone.h"
#include "node/incidents/incident_watch.h"
#include "operations/client/blocking_http.h"
#include "operations/client/node_client.h"
#include "tools/daemon/installation_survey.h"

namespace litefs {
namespace {

constexpr std::chrono::seconds kSurveyEvery{3};
// A survey of many files is followed by a pause of so many times its length, up to the longest one.
constexpr int kPausePerSurvey = 100;
constexpr std::chrono::seconds kSurveyPauseMax{15};

}  // namespace

bool InstallationWatch::is_needed(const Options& options) {
  return options.takes_peers && has_primary_command(options);
}

InstallationWatch::InstallationWatch(Node& node, std::string working_directory)
    : node_(node),
      working_directory_(std::move(working_directory)),
      thread_(node.environment().runtime.start_thread("installation", [this] { run(); })) {}

InstallationWatch::~InstallationWatch() {
  MutexLock lock(mutex_);
  is_stopping_ = true;
  stopped_.notify_all();
}

void InstallationWatch::run() {
  const Options& options = node_.options();
  Runtime& runtime = node_.environment().runtime;
  InstallationSurvey survey(options, working_directory_, is_stopping_);
  for (;;) {
    const Runtime::TimePoint began = runtime.now();
    Installation found = survey.take();
    if (is_stopping_) return;
    using Duration = Runtime::TimePoint::duration;
    const Duration pause =
        std::clamp<Duration>((runtime.now() - began) * kPausePerSurvey, kSurveyEvery, kSurveyPauseMax);
    const auto stands_by = [this] { return node_.role() == NodeRole::kReplica && !node_.application().is_suspended; };
    found.is_target_taken =
        options.proxy.standby && stands_by() && try_connecting(options.proxy.target).ok() && stands_by();
    node_.incidents().set_installation(std::move(found));
    const Runtime::TimePoint until = runtime.now() + pause;
    MutexLock lock(mutex_);
    while (!is_stopping_ && runtime.wait_until(stopped_, mutex_, until)) continue;
    if (is_stopping_) return;
  }
}

Status try_connecting(const HostPort& address) {
  BlockingHttp http({.silence_max = std::chrono::seconds(2)});
  return address.is_unix() ? http.connect_local(address.host.substr(kUnixScheme.size()))
                           : http.connect(reachable_here(address));
}

}  // namespace litefs
