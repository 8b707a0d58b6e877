// Keeps files that cannot stay in a database's place, as they are, in DATA/meta/NAME/lost/files-RANDOM. If their
// content is known, "-CHECKSUM" follows, by which the status finds an owner's change. Only the owner removes them.
//
// Thread rule: the owner of the database's files.
#pragma once

#include <initializer_list>
#include <string>

#include "base/types.h"
#include "db/state/paths.h"
#include "env/clock.h"
#include "env/file.h"

namespace litefs {

// Moves those of `sources` that exist, and answers their new directory. The caller syncs the one that they have left.
Result<std::string> keep_salvaged_files(FileSystem& files, Random& random, const DatabasePaths& paths,
                                        std::initializer_list<std::string> sources, Checksum content = {});

}  // namespace litefs
