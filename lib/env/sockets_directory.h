// The directory in memory that has a node's sockets if its data directory must not (data_layout.h).
//
// The system may remove it at any time: logind empties a user's part of /dev/shm at the last logout (RemoveIPC in
// logind.conf(5)), and cleaners remove old files from /tmp. The daemon then makes the directory again, and each
// listener its own socket. Thread rule: any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace litefs {

inline constexpr int kSocketLookEveryMs = 1000;

// Where this user's node may have the directory, the best place first. `key` stands for its data directory.
std::vector<std::string> sockets_directory_paths(uint64_t key);

// Whether a socket lies in such a directory, so that its listener has to look after it.
bool socket_may_vanish(const std::string& path);
// Whether such a socket is gone, and this user has the directory in which to make it again.
bool socket_needs_renewal(const std::string& path);

}  // namespace litefs
