// `litefs verify`: has a node check its databases' pages (node/verify_work.h). Thread rule: one thread.
#pragma once

#include <functional>
#include <string>

#include "operations/context.h"

namespace litefs {

struct VerifiedDatabase {
  std::string name;
  bool is_ok = false;
  bool is_replica = false;
  std::string position;
  uint64_t checked_bytes = 0;
  std::string damage;
  std::string error;                  // why it could not be checked
  std::string changed_outside_after;  // a position; empty: nobody has written its file past the node
  std::string json;                   // the node's line
};

// `name` empty: all. Damage is no error. `take` is told of each database as soon as it is checked.
Status verify_databases(const std::string& name, OperationContext& context,
                        const std::function<void(const VerifiedDatabase&)>& take);

}  // namespace litefs
