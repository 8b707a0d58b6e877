// DATA/formats: the version of every format that a data directory holds.
//
// The file is text, one "NAME VERSION" a line, and is replaced atomically. A release that changes a format raises its
// version here, durably, before it writes the first byte in the new way. So a node knows from this one file, before it
// changes anything, whether it may use the directory. A version above the node's own, or a name that the node does not
// know, is of a later release.
//
// A directory without the file is new, or of a release before 0.2.0. All of its formats have the versions of 0.2.0.
//
// "lost" is 2 only while a lost state shares pages with its database, which an earlier release would overwrite.
// "archive" is listed only while DATA/archive exists, where an earlier release would not find the archive of the files.
//
// Thread rule: one thread at a time, of the process that holds DATA/lock.
#pragma once

#include <string>

#include "env/file.h"

namespace litefs {

// Changes nothing. kUnsupported: the directory is of a later release. kCorrupt: the file is damaged.
Status check_data_formats(FileSystem& files, const std::string& data_dir);

// Migrates what earlier releases have stored, then writes DATA/formats. A crash leaves either step to the next start.
// It comes before DATA/node is changed, which tells the earliest release from the others.
Status upgrade_data_formats(FileSystem& files, const std::string& data_dir);

// Before the manifest of a lost state that shares pages is written. The first start without such a state takes it back.
Status raise_lost_format(FileSystem& files, const std::string& data_dir);

}  // namespace litefs
