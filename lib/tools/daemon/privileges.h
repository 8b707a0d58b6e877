// Gives up root for the key `user`. Without that key nothing changes.
//
// 1. become_user(), before the node opens any file: the process takes the user's ids for good, so all files that it
//    makes are the user's. It empties its bounding set, and no program that it runs can gain a privilege. It keeps a
//    few capabilities to read secrets, bind ports and mount.
// 2. finish_start(), before the node serves the network: every thread gives those up. Only a mount that has files of
//    other users keeps some. What a mount still needs CAP_SYS_ADMIN for is done by fuse/helper/mount_helper.h.
//
// The second step takes the process's handler of SIGSYS. Thread rule: the main thread.
#pragma once

#include <cstdint>
#include <string>

#include "base/log.h"
#include "base/result.h"
#include "config/options.h"

namespace litefs {

class Privileges {
 public:
  // While the process has one thread.
  static Result<Privileges> become_user(const Options& options, const Log& log);

  // For the node. One that cannot give files away keeps the databases that it gets from the primary.
  const Options& options() const { return options_; }

  // Logs what is kept.
  Status finish_start(const Log& log) const;

 private:
  explicit Privileges(Options options) : options_(std::move(options)) {}

  Options options_;
  std::string user_;  // empty: the process stays as it is
  uint64_t kept_ = 0;
};

}  // namespace litefs
