// Whether anybody else has a file open, also one that has no name, and in processes that this one cannot see.
// The sole opener of a file can also make other processes' open() calls wait.
// Thread rule: any thread.
#pragma once

#include <optional>

#include "env/file.h"

namespace litefs {

// Whether the file is open through any other description, in this process too. The kernel does not tell if the
// file system has no leases, or the file is another user's. Then a file with a name counts as open if it has a lock or
// /proc shows it, and for a file without a name the answer is nothing.
std::optional<bool> is_open_elsewhere(File& file);

// Makes each open() of the file wait until unblock_opens(), in this process too. An open with O_NONBLOCK fails with
// EAGAIN instead. False: the file is open through another description, or the kernel grants no file lease on it.
bool block_opens(File& file);
void unblock_opens(File& file);

}  // namespace litefs
