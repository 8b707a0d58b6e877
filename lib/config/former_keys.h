// Keys that LiteFS had before its version 0.3, and what takes the place of its cloud.
//
// Thread rule: constants.
#pragma once

#include <string_view>

namespace litefs {

struct FormerKey {
  std::string_view name;
  const char* now;
  const char* lease_type = nullptr;  // that the key stood for by being there
};

inline constexpr FormerKey kFormerKeys[] = {
    {"mount-dir", "fuse.dir"},
    {"data-dir", "data.dir"},
    {"debug", "fuse.debug"},
    {"candidate", "lease.candidate"},
    {"retention.duration", "data.retention"},
    {"retention.monitor-interval", "data.retention-monitor-interval"},
    {"consul.url", "lease.consul.url", "consul"},
    {"consul.key", "lease.consul.key", "consul"},
    {"consul.ttl", "lease.consul.ttl", "consul"},
    {"consul.lock-delay", "lease.consul.lock-delay", "consul"},
    {"consul.hostname", "lease.hostname", "consul"},
    {"consul.advertise-url", "lease.advertise-url", "consul"},
    {"static.primary", "lease.candidate", "static"},
    {"static.primary-url", "lease.advertise-url", "static"},
    {"static.hostname", "lease.hostname", "static"},
    {"static.advertise-url", "lease.advertise-url", "static"},
    {"lease.static.primary", "lease.candidate", "static"},
};

inline constexpr const char* kInPlaceOfCloud = "name a bucket of your own in backup.url, as s3://BUCKET/PREFIX";

}  // namespace litefs
