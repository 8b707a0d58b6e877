#include "backup/read/litestream_backup.h"

#include <algorithm>
#include <array>

#include "backup/read/parallel.h"

namespace litefs {
namespace {

// Of release 0.3; of 0.5 in a directory; of 0.5 in a bucket, for the lowest level and for snapshots.
constexpr std::array kLitestreamFolders{"generations/", "ltx/", "0000/", "0009/"};

Error is_litestreams(const std::string& url) {
  return {ErrorCode::kExists,
          url +
              " holds a backup of Litestream, which litefs cannot read. Bring it in once with 'litestream restore -o "
              "FILE " +
              url +
              "', and start litefs on that file. FILE is the database that belongs to this URL: with several, restore "
              "each from its own. Litestream's objects stay as they are"};
}

Status check_folders_of_files(ObjectStore& store, const FileChoice& choice) {
  for (const ObjectStore::Listed& listed : TRY(store.list({})).objects) {
    for (const char* folder : kLitestreamFolders) {
      const size_t end = listed.key.find(std::string("/") + folder);
      if (end != std::string::npos && choice.takes(listed.key.substr(0, end)))
        return is_litestreams(store.url() + "/" + listed.key.substr(0, end));
    }
  }
  return {};
}

}  // namespace

Status check_not_litestreams(Runtime& runtime, ObjectStore& store, const FileChoice& choice) {
  const size_t count = kLitestreamFolders.size() + (std::ranges::any_of(choice.patterns, has_wildcard) ? 1 : 0);
  return run_in_parallel(runtime, {count, count}, [&](size_t i) -> Status {
    if (i == kLitestreamFolders.size()) return check_folders_of_files(store, choice);
    const bool is_empty = TRY(store.list({.prefix = kLitestreamFolders[i], .count_max = 1})).objects.empty();
    return is_empty ? Status() : is_litestreams(store.url());
  });
}

}  // namespace litefs
