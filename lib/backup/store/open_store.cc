#include "backup/store/open_store.h"

#include "backup/store/directory_store.h"

namespace litefs {

Result<std::unique_ptr<ObjectStore>> open_object_store(const BackupEnvironment& environment,
                                                       const BackupOptions& options) {
  constexpr std::string_view kFileScheme = "file://";
  if (options.url.starts_with("file:///")) return directory_store(environment, options.url.substr(kFileScheme.size()));
  return Error(ErrorCode::kInvalid, "a backup's URL is s3://BUCKET/PREFIX or file:///PATH");
}

}  // namespace litefs
