// A store that repeats each call of another one after a transient error, with growing pauses, and counts the requests.
// Thread rule: as ObjectStore.
#pragma once

#include <atomic>
#include <memory>

#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"

namespace litefs {

struct StoreCounters {
  std::atomic<uint64_t> puts{0};
  std::atomic<uint64_t> gets{0};
  std::atomic<uint64_t> lists{0};
  std::atomic<uint64_t> deletes{0};
  std::atomic<uint64_t> failures{0};
  std::atomic<uint64_t> uploaded_bytes{0};
};

struct StoreRetries {
  // No attempt begins later than this after the first.
  std::chrono::milliseconds time_max{30'000};
  StoreCounters* counters = nullptr;  // outlives the store
};

std::unique_ptr<ObjectStore> retrying_store(Runtime& runtime, std::unique_ptr<ObjectStore> store,
                                            const StoreRetries& retries);

// Stores an object that is not there yet. kExists: the store has other bytes under the key. The same bytes are success,
// since the answer to an earlier attempt may have been lost.
Status put_new_object(ObjectStore& store, const std::string& key, ByteView bytes);

// Calls `take` for each object of all pages, in the order of their keys.
Status list_objects(ObjectStore& store, ObjectStore::ListRequest request,
                    const std::function<void(const ObjectStore::Listed&)>& take);

}  // namespace litefs
