// What the stores that speak HTTP have in common: ranges, the pages of a listing, and what an error says was attempted.
// A BucketProtocol makes the requests of one kind of server.
//
// Its pool hedges (env/net/http_pool.h). So a conditional write may be refused because its own copy was stored, and
// whoever gets kExists reads the object to learn whose it is.
//
// Thread rule: as ObjectStore.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "backup/store/object_store.h"
#include "env/net/http_pool.h"

namespace litefs {

// Names are whole: they have the store's prefix. Errors have the codes of object_store.h, and say only why.
class BucketProtocol {
 public:
  // Room for a page of a listing, and for a refusal.
  static constexpr size_t kListingBytesMax = size_t{16} << 20;
  static constexpr size_t kRefusalBytesMax = size_t{64} << 10;

  // The version that an object must have. Empty: it must not exist. Nothing: any will do.
  using Condition = std::optional<std::string>;
  struct Read {
    std::string name;
    std::string range{};  // "bytes=FIRST-LAST"; empty: the whole object
    size_t answer_bytes_max = 0;
  };
  struct Listing {
    std::string prefix{};
    std::string after{};  // the server may begin there, or earlier
    std::string token{};  // of the page before
  };
  struct Page {
    std::vector<ObjectStore::Listed> objects{};
    bool has_more = false;
    std::string token{};
  };

  virtual ~BucketProtocol() = default;

  virtual Status write(const std::string& name, ByteView bytes, const Condition& condition) = 0;
  // The answer is a success, or 416 for a range that begins behind the object's end.
  virtual Result<HttpPool::Answer> read(const Read& read) = 0;
  // Of an answer of read(). Empty: it has none.
  virtual std::string version_of(const HttpPool::Answer& answer) const = 0;
  virtual Result<Page> list(const Listing& listing) = 0;
  // kNotFound is allowed.
  virtual Status remove(const std::string& name) = 0;
  virtual void cancel() = 0;
  // For people, such as "S3".
  virtual const char* service() const = 0;
};

// "the answer FAULT, so the server does not behave as ... does"
Error strange_answer(const BucketProtocol& protocol, const std::string& fault);
// Whether the same request may be taken later.
bool is_passing_status(long status);
// "the store answers 403 CODE: MESSAGE"
std::string store_answer_text(long status, const std::string& code, const std::string& message);
// "a=1&b=2", with encoded values.
std::string query_text(const std::map<std::string, std::string>& parameters);

// `url` is as parse_backup_url() returns it, and `prefix` as split_bucket_url() does.
std::unique_ptr<ObjectStore> bucket_store(std::unique_ptr<BucketProtocol> protocol, const std::string& url,
                                          const std::string& prefix);

}  // namespace litefs
