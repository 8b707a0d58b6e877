// Finds the node that serves a file, and asks it (protocol.h). Thread rule: any thread, also after fork().
#pragma once

#include "preload/protocol.h"

namespace litefs {

enum class Served {
  kOtherFile,  // the file's name does not end in the suffix
  kNo,         // no directory above the file has a node's socket
  kYes,
};

// `suffix`: what follows the database's name in the name of the file that `fd` has open.
Served find_node(int fd, const char* suffix);
// Notes kDataDirVariable, before the program can clear its environment. Not beside other threads.
void note_data_dir();
// Whether the variable was set. Its node is waited for while it is away, as in a deploy on a shared volume.
bool has_data_dir();
// Waits for as long as the node takes. A node that is not there, or hangs up, has refused.
CommitAnswer ask_node(int fd, const char* suffix, const CommitRequest& request);

}  // namespace litefs
