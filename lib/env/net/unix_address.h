// The address of a unix-domain socket's file, for bind() and connect().
//
// An address has room for a path of 107 bytes. A longer path goes by a descriptor of its directory, and only such a
// path needs /proc. Thread rule: a plain value.
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

#include <string>
#include <utility>

#include "base/result.h"
#include "env/owned_descriptor.h"

namespace litefs {

class UnixAddress {
 public:
  // `what` begins the sentence of an error, as in "connect to PATH".
  static Result<UnixAddress> of(const std::string& path, const std::string& what);

  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&address_); }
  static constexpr socklen_t size() { return sizeof(sockaddr_un); }

 private:
  UnixAddress(const std::string& path, OwnedDescriptor directory) : directory_(std::move(directory)) {
    path.copy(address_.sun_path, sizeof address_.sun_path - 1);
  }

  sockaddr_un address_{.sun_family = AF_UNIX, .sun_path = {}};
  OwnedDescriptor directory_;
};

}  // namespace litefs
