// Finds the node that serves a file: the one whose socket lies in a directory above the file, or else the process's own
// node, if its link DATA/db or DATA/mount leads to such a directory. With a node for each store, the process has
// several.
//
// The own node exists once in a process, as its environment does. Thread rule: any thread, also after fork().
#pragma once

#include "preload/system.h"

namespace litefs {

enum class Served {
  kOtherFile,  // the file's name does not end in the suffix
  kNo,
  kYes,
  kUnknown,  // the process cannot find the file's path, or cannot look into the directories above it
};

struct ServedFile {
  PathText file;               // the database's real path (file_paths.h)
  PathText socket;             // the real path of the node's socket
  const char* name = nullptr;  // of the database: the end of `file`
  bool is_linked = false;      // the socket is in the own node's data directory, and not above the file
};

// Names the data directory of the process's own node. Not beside other threads.
void set_own_node(const char* data_dir);
// The same for a process with a node for each store. `data_dirs`: as in kDataDirsVariable.
void set_own_nodes(const char* data_dirs);
// Takes it from kDataDirVariable, or else from the place of the library's file. `library` may be null.
void find_own_node(const char* library);

// `suffix`: what follows the database's name in the name of the file that `fd` has open. `place` is set for kYes.
Served find_node(int fd, const char* suffix, ServedFile& place);
// The same for a database's close, which a node also wants to hear of if commits do not need it (kCloseSocketName).
bool find_node_for_close(int fd, const char* suffix, ServedFile& place);
// The own node's socket, whichever it has now.
bool find_own_socket(PathText& socket);
// As in kOptionalVariable.
bool is_library_optional();
// As in kReadsAskVariable. 0: it is not set.
int64_t reads_ask_until_ms();
// Whether the process has been served by a node that takes its sockets away when it stops (env/data_layout.h).
bool has_met_asynchronous_node();
// Whether the own node's serve.databases is known to leave this database out.
bool is_left_out(const char* name);

}  // namespace litefs
