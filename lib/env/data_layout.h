// Finds a node's databases and sockets from its data directory.
//
// Usually both are in it. But a data directory may lie among an application's own files, where a link or a socket would
// make the application's archives and copies fail. Then it has only regular files: DATA/db names the directory of the
// databases, and DATA/sockets a directory in memory that has the sockets (tools/daemon/chosen_directory.h).
//
// Thread rule: any thread. Each call reads the real file system.
#pragma once

#include <string>

namespace litefs {

// The HTTP API for the node's own user, who needs no token there.
inline constexpr const char* kApiSocketName = "api.sock";
inline constexpr const char* kArchiveDirName = "archive";
// Why a start waits for the backup, before the node has a socket. It lies in a restore's staging, and goes with that.
inline constexpr const char* kWaitReasonName = "restoring/waits";

// Without a slash at its end. It is never a prefix of `data_dir`, so that a path tells whose file it is.
std::string databases_dir(const std::string& data_dir);
// Whether the archive of the application's files lies in DATA/archive, where the application's own backups of its
// directory do not meet it.
bool has_archive_apart(const std::string& data_dir);
// The directory that has this database.
std::string databases_dir(const std::string& data_dir, const std::string& name);
std::string database_path(const std::string& data_dir, const std::string& name);
std::string sockets_dir(const std::string& data_dir);

}  // namespace litefs
