// The user that the key `user` names, and what that user needs of the node's directories.
//
// Thread rule: the main thread, before there are others.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "base/result.h"
#include "config/options.h"

namespace litefs {

struct ProcessUser {
  uid_t uid = 0;
  gid_t gid = 0;
  std::vector<gid_t> groups{};
  std::string name{};  // the number, for a user that the machine does not list
  std::string home{};

  // kInvalid: the machine has no such user or group.
  static Result<ProcessUser> find(const UserOptions& options);

  // Whether the mount has files of other users, for which the node needs capabilities.
  bool serves_others(const Options& options) const;

  // These two need root, or this user.
  bool may(const std::string& path, int access_mode) const;
  // kInvalid, with the remedy: the user could not use the data directory or reach the mount. Changes nothing.
  Status check_directories(const Options& options) const;

  // Makes a missing directory, and gives an empty one to the user. One that holds anything stays as it is.
  Status take_directory(const std::string& path) const;
};

}  // namespace litefs
