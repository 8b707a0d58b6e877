// Lets a command that runs as root act with another user's rights, for as long as this object lives. Files that the
// command makes are then that user's, and a link of that user's leads nowhere that the user could not go.
// Thread rule: the main thread. The change applies to all threads of the process.
#pragma once

#include <sys/types.h>

#include <memory>
#include <vector>

#include "base/result.h"

namespace litefs {

class EffectiveUser {
 public:
  static Result<std::unique_ptr<EffectiveUser>> become(uid_t uid, gid_t gid, const std::vector<gid_t>& groups = {});
  ~EffectiveUser();
  EffectiveUser(const EffectiveUser&) = delete;
  EffectiveUser& operator=(const EffectiveUser&) = delete;

 private:
  EffectiveUser();

  const uid_t uid_before_;
  const gid_t gid_before_;
  std::vector<gid_t> groups_before_;
};

}  // namespace litefs
