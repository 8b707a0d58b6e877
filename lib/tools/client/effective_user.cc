#include "tools/client/effective_user.h"

#include <grp.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>

#include "env/file.h"

namespace litefs {

EffectiveUser::EffectiveUser()
    : uid_before_(geteuid()), gid_before_(getegid()), groups_before_(std::max(getgroups(0, nullptr), 0)) {
  groups_before_.resize(std::max(getgroups(static_cast<int>(groups_before_.size()), groups_before_.data()), 0));
}

Result<std::unique_ptr<EffectiveUser>> EffectiveUser::become(uid_t uid, gid_t gid, const std::vector<gid_t>& groups) {
  std::unique_ptr<EffectiveUser> user(new EffectiveUser());
  // The user comes last: afterwards the process may not change its groups.
  if (setgroups(groups.size(), groups.data()) != 0 || setegid(gid) != 0 || seteuid(uid) != 0) {
    return errno_error(errno, "act as user " + std::to_string(uid));
  }
  return user;
}

// A failure leaves the process with fewer rights, and the command is about to end.
EffectiveUser::~EffectiveUser() {
  if (seteuid(uid_before_) != 0 || setegid(gid_before_) != 0) return;
  setgroups(groups_before_.size(), groups_before_.data());
}

}  // namespace litefs
