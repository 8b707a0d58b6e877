#include "db/kept/salvaged_files.h"

#include "db/state/directories.h"

namespace litefs {

Result<std::string> keep_salvaged_files(FileSystem& files, Random& random, const DatabasePaths& paths,
                                        std::initializer_list<std::string> sources, Checksum content) {
  std::string aside = paths.lost() + "/files-" + hex16(random.nonzero_u64());
  if (content != Checksum()) aside += "-" + hex16(content.value);
  TRY(files.make_directories(aside));
  for (const std::string& source : sources) {
    const Status moved = move_file(files, source, aside + source.substr(source.rfind('/')));
    if (!moved.ok() && moved.error().code() != ErrorCode::kNotFound) return moved.error();
  }
  for (const std::string& directory : {aside, paths.lost(), paths.meta()}) TRY(files.sync_directory(directory));
  return aside;
}

}  // namespace litefs
