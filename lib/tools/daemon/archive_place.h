// A place for the archive and its change log outside of the application's directory, if data.dir lies in that. There
// the application's own backups do not meet them.
//
// The place is a folder of STATE/litefs-archives, where STATE is the user's directory for such things. DATA/archive is
// a text that names the place, and the place's `owner` is a hard link to that text. The link proves three things:
//
// - Both are on one volume, and so last equally long.
// - A copy of the data directory is not the owner. It gets a place of its own, and its archive from the backup.
// - A place whose `owner` has no other name belongs to nobody any more, and is removed.
//
// 1. DATA/archive.new is written.
// 2. The place is made, with the link. After a crash the next start removes that text, and so the place.
// 3. The text gets its name.
//
// Thread rule: plain functions, for the start of the node that has the data directory.
#pragma once

#include "base/log.h"
#include "config/options.h"
#include "env/file.h"

namespace litefs {

// If DATA/archive names a place that is gone or not its own, the node forgets that place, and does not lead before it
// has fetched the archive from the backup. An error: it is unknown whose the place is.
Status forget_lost_archive_place(FileSystem& files, const Log& log, const std::string& data_dir);
// Removes the places that belong to nobody and have no kept copies. It waits for a later start while this node lacks an
// archive that it has had, as one of them may be that.
Status remove_abandoned_archive_places(FileSystem& files, const Log& log, const std::string& data_dir);
// For a node that has no archive yet. It does nothing if there is no such place on the volume, if the data directory is
// encrypted, or if the node could not fetch a lost archive before it leads.
Status make_archive_place(FileSystem& files, const Options& options);

}  // namespace litefs
