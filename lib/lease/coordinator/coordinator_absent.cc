// The factories of a build without the option `coordinators`.
#include "lease/coordinator/coordinator_lease.h"

namespace litefs {
namespace {

Error built_without(const std::string& name) {
  return Error(ErrorCode::kUnsupported,
               "this build has no " + name + " lease: install libcurl, and build with -Dcoordinators=enabled");
}

}  // namespace

Result<std::unique_ptr<Lease>> etcd_lease(const LeaseEnvironment&, const LeaseOptions&) {
  return built_without("etcd");
}

Result<std::unique_ptr<Lease>> consul_lease(const LeaseEnvironment&, const LeaseOptions&) {
  return built_without("Consul");
}

}  // namespace litefs
