#include "services/node_services.h"

#include "backup/bootstrap/bootstrap.h"
#include "backup/bootstrap/environment_name.h"
#include "backup/bootstrap/local_data.h"
#include "backup/lease/bucket.h"
#include "backup/service/backup_service.h"
#include "changes/feed_service.h"
#include "env/log_thread.h"
#include "node/core/pulse.h"
#include "node/core/request_gate.h"
#include "node/failover/role_requests.h"
#include "proxy/proxy.h"
#include "tls/secure_loop.h"
#include "web/web_service.h"

namespace litefs {
namespace {

// The other nodes would refuse it anyway.
Status check_credential(const Options& options, const Credentials* credentials) {
  const bool is_voter = std::ranges::count(options.lease.raft.peers, "http://" + options.primary.text()) != 0;
  if (!credentials || !credentials->is_restricted() || (!options.candidate && !is_voter)) return {};
  return Error(
      ErrorCode::kInvalid,
      "a node with a read replica's credential can neither lead nor vote: set lease.candidate: false and leave "
      "it out of lease.raft.peers, or give it the cluster's secret");
}

}  // namespace

Result<std::unique_ptr<NodeServices>> NodeServices::create(const NodeEnvironment& environment, const Options& given,
                                                           const Settings& settings) {
  if (given.program.files.is_on() && !environment.keeper) {
    return Error(ErrorCode::kInvalid,
                 "files.dir needs 'litefs serve' or 'litefs mount'; a node inside an application copies no files");
  }
  std::unique_ptr<NodeServices> services(new NodeServices());
  if (settings.has_log)
    services->log_thread_ = std::make_shared<LogThread>(environment.runtime, environment.log, pool_size(given, 0, 1));
  const Log log = settings.has_log ? Log(services->log_thread_, LogLevel::kDebug) : environment.log;
  services->security_ =
      TRY(Security::create(environment.files, environment.clock, log, given.security, place_of(given)));
  TRY(check_credential(given, services->security_->credentials().get()));
  services->runtime_ = secure_runtime(environment.runtime, *services->security_);
  NodeEnvironment secured{environment.files,   environment.clock,        environment.random, *services->runtime_, log,
                          environment.metrics, services->security_.get()};
  secured.before_demotion = environment.before_demotion;
  secured.sharing = environment.sharing;
  secured.witness = environment.witness;
  secured.keeper = environment.keeper;
  BootstrapSettings start{settings.predecessor_max, settings.is_cancelled};
  start.is_beside_application = settings.is_beside_application;
  start.displaced_from = settings.displaced_from;
  Options asked = given;
  asked.backup.mount_note = given.data_dir + "/backup-mount";
  TRY(check_environment_name(secured, asked, start.is_cancelled));
  const Options options = TRY(with_possible_lease(secured, asked, start));
  const BackupEnvironment of_backup{secured.files,   secured.clock, secured.random,
                                    secured.runtime, secured.log,   options.data_dir};
  if (options.backup.is_on()) {
    secured.open_bucket =
        [of_backup, options = std::make_shared<const Options>(options)]() -> Result<std::unique_ptr<BucketControl>> {
      return std::unique_ptr<BucketControl>(TRY(Bucket::create(of_backup, *options)));
    };
  }
  if (options.lease.is_in_bucket()) {
    services->bucket_ = TRY(Bucket::create(of_backup, options));
    secured.bucket = services->bucket_.get();
    start.fetched = std::bind_front(&Bucket::start_from, services->bucket_.get());
  }
  if (options.backup.is_on()) services->backup_ = TRY(BackupService::create(secured, options, services->bucket_.get()));
  secured.backup = services->backup_.get();
  const bool has_proxy = settings.make_proxy && options.proxy.is_wanted();
  if (has_proxy) services->proxied_writes_ = std::make_unique<RequestGate>(environment.runtime);
  secured.proxied_writes = services->proxied_writes_.get();
  if (options.changes.is_on())
    services->feeds_ = std::make_unique<changes::FeedService>(environment.runtime, options.changes);
  secured.feeds = services->feeds_.get();
  TRY(bootstrap(secured, options, start));
  // The start has compared all guessed files with the backup, and the node now knows those that are databases there.
  services->node_ =
      TRY(Node::create(secured, without_doubtful_guesses(secured.files, options), settings.predecessor_max));
  if (services->feeds_) services->feeds_->attach(services->node());
  services->security_->announce();
  services->web_ = TRY(WebService::create(services->node(), settings.importer, settings.run_operation));
  if (has_proxy) settings.before_proxy();
  if (has_proxy) services->proxy_ = TRY(settings.make_proxy(services->node()));
  return services;
}

NodeServices::NodeServices() = default;

// A copy of the log may outlive the node, but no thread may.
NodeServices::~NodeServices() {
  if (feeds_) feeds_->stop();
  if (log_thread_) log_thread_->stop();
}

Status NodeServices::serve() {
  if (proxy_) proxy_->serve();
  if (backup_) backup_->start(*node_, [this](Epoch epoch, NodeId by) { node_->requests().superseded(epoch, by); });
  if (feeds_) feeds_->start();
  return node_->serve();
}

Status NodeServices::reload_security(const SecurityOptions& options) {
  TRY(security_->reload(options));
  web_->security_changed();
  security_->announce();
  return {};
}

void NodeServices::wind_down() {
  web_->wind_down();
  if (proxy_) proxy_->wind_down();
}

bool NodeServices::is_drained() const { return !proxy_ || proxy_->is_drained(); }

void NodeServices::abandon_backup() {
  if (backup_) backup_->abandon();
}

void NodeServices::stop() {
  web_->begin_stop();
  if (feeds_) feeds_->stop();
  node_->stop([this] { web_->stop(); });
  web_->stop();  // if the node had stopped already
  if (!backup_ || !backup_outcome_.ok()) return;
  backup_outcome_ = backup_->outcome(*node_);
  if (backup_outcome_.ok()) return;
  node_->environment().log.error("the backup may lack the last commits").error(backup_outcome_.error());
}

void NodeServices::close_proxy() {
  if (proxy_) proxy_->close();
}

void NodeServices::end_proxy() { proxy_.reset(); }

}  // namespace litefs
