#include "backup/lease/condition_probe.h"

#include "backup/lease/write_rate.h"

namespace litefs {
namespace {

constexpr const char* kLeaseProbeKey = "lease-probe";
constexpr std::string_view kLeaseProbeContent = "litefs\n";

Error cannot_hold_lease(const ObjectStore& store, const std::string& why) {
  return {ErrorCode::kUnsupported, store.url() + " cannot hold a lease: it " + why};
}

// Of the same form, as a store may refuse a version that is malformed.
std::string other_version(std::string version) {
  const size_t digit = version.find_last_of("0123456789abcdefABCDEF");
  if (digit == std::string::npos) return version + "1";
  version[digit] = version[digit] == '1' ? '2' : '1';
  return version;
}

Status check_refused(const ObjectStore& store, const Status& written, const char* condition) {
  if (written.ok()) return cannot_hold_lease(store, std::string("ignores the condition that ") + condition);
  if (written.error().code() == ErrorCode::kUnsupported)
    return cannot_hold_lease(store, "has no conditional writes (" + written.error().message() + ")");
  return written.error().code() == ErrorCode::kExists ? Status() : written;
}

// False: it refuses a write whose condition holds.
Result<bool> honours_conditions(Runtime& runtime, ObjectStore& store) {
  const ByteView content = as_bytes(kLeaseProbeContent);
  const auto put = [&](ObjectStore::Put how) {
    return write_within_rate(runtime, [&] { return store.put(kLeaseProbeKey, content, how); });
  };
  const auto replace = [&](const std::string& version) {
    return write_within_rate(runtime, [&] { return store.replace(kLeaseProbeKey, content, version); });
  };
  Result<ObjectStore::Versioned> found = store.get_versioned(kLeaseProbeKey);
  if (!found.ok() && found.error().code() == ErrorCode::kNotFound) {
    TRY(put(ObjectStore::Put::kReplace));
    found = store.get_versioned(kLeaseProbeKey);
  }
  const std::string version = TRY(std::move(found)).version;
  TRY(check_refused(store, put(ObjectStore::Put::kIfAbsent), "an object is absent"));
  TRY(check_refused(store, replace(other_version(version)), "an object is unchanged"));
  const Status replaced = replace(version);
  if (replaced.ok()) return true;
  TRY(check_refused(store, replaced, ""));
  if (TRY(store.get_versioned(kLeaseProbeKey)).version == version) return false;
  return Error(ErrorCode::kUnavailable, "another node probes " + store.url() + " at the same time");
}

}  // namespace

Result<BackupOptions> probe_conditions(Runtime& runtime, BackupOptions options, const OpenStore& open) {
  std::shared_ptr<ObjectStore> store;
  for (const bool is_bare : {false, true}) {
    options.s3.has_bare_etags = is_bare;
    store = TRY(open(options));
    if (TRY(honours_conditions(runtime, *store))) return options;
  }
  return cannot_hold_lease(*store, "refuses to replace an object that is unchanged");
}

}  // namespace litefs
