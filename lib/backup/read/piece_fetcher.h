// Fetches pieces from a store and opens them.
//
// Errors name the object. kNotFound: it is missing, which is no damage if a newer catalog has dropped it. kCorrupt: it
// is damaged, or another one is in its place.
//
// Thread rule: any thread that may block, many at once.
#pragma once

#include <map>
#include <span>

#include "backup/format/piece_codec.h"
#include "backup/format/timeline.h"
#include "backup/store/backup_environment.h"
#include "backup/store/object_store.h"

namespace litefs {

// Not the store's, or the network's: asking again does not help.
inline bool is_fault_of_object(const Error& error) {
  return error.code() == ErrorCode::kNotFound || error.code() == ErrorCode::kCorrupt;
}

class PieceFetcher {
 public:
  // How many requests a reader has under way at most.
  static constexpr size_t kRequestsMax = 16;

  // The environment and the store outlive the fetcher.
  PieceFetcher(const BackupEnvironment& environment, ObjectStore& store, BackupFormat format)
      : env_(environment), store_(store), format_(std::move(format)) {}

  const BackupEnvironment& environment() const { return env_; }
  ObjectStore& store() const { return store_; }
  const BackupFormat& format() const { return format_; }
  std::string url_of(ObjectId object) const { return store_.url() + "/" + object.key(); }

  Result<Bytes> fetch(const PieceRef& piece);
  Status fetch(const PieceRef& piece, Bytes& content);
  // Neighbours in an object take one request. `take` gets each index and content in turn, and may change the content.
  Status fetch_all(std::span<const PieceRef> pieces, const std::function<Status(size_t, Bytes&)>& take);
  Result<std::vector<StoredRange>> fetch_table(const BackupSnapshot& snapshot);
  // The index of a pack or a catalog of known size.
  struct Index {
    uint64_t hash = 0;
    Bytes content;
  };
  Result<Index> fetch_index(const ObjectBytes& object);
  Result<Bytes> fetch_object(ObjectId object);

  // Keeps up to so many bytes that fetch_index() has read of packs, so that their sections need no request. Forgets
  // what was kept before.
  void keep_packs(size_t bytes_max);

  // Makes the error for an object of which something is wrong.
  Error damaged(ObjectId object, const Error& why);
  // The object of the last error that was one's fault, once.
  std::optional<ObjectId> take_faulty();

 private:
  struct Tail {
    uint64_t offset_bytes = 0;
    Bytes bytes;
  };

  Result<Bytes> get_range(ObjectId object, ObjectStore::Range range);
  Result<Bytes> with_name(ObjectId object, Result<Bytes> answer);
  std::unique_ptr<PieceCodec> take_codec();
  Status open(const PieceRef& piece, ByteView stored, Bytes& content);

  const BackupEnvironment& env_;
  ObjectStore& store_;
  const BackupFormat format_;
  Mutex mutex_;
  std::vector<std::unique_ptr<PieceCodec>> codecs_ GUARDED_BY(mutex_);  // that no thread uses
  std::map<ObjectId, Tail> tails_ GUARDED_BY(mutex_);
  size_t tail_room_bytes_ GUARDED_BY(mutex_) = 0;
  std::optional<ObjectId> faulty_ GUARDED_BY(mutex_);
};

}  // namespace litefs
