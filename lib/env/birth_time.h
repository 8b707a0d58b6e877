// When a file was made. Unlike its other times, no copy and no restore of files can carry this one over.
//
// Thread rule: any thread.
#pragma once

#include <cstdint>
#include <string>

#include "env/file.h"

namespace litefs {

// In nanoseconds since 1970; 0 where the file system does not tell.
int64_t birth_time_ns(int descriptor);
inline int64_t birth_time_ns(const File& file) { return birth_time_ns(file.fd()); }
// The kernel takes a file's times from a coarse clock, so a write with this time may have come so much later.
int64_t file_time_error_ns(int64_t time_ns);
// On overlayfs the first write makes a file of a lower layer anew, with the directories above it.
bool is_on_overlay(const File& file);
// For how long the file has at least been unchanged, by the clock that has set its times. 0: that may be another
// machine's, or the file cannot be examined.
int64_t local_age_ms(const std::string& path);
// Sets a directory's time of modification to now, which is not before the birth of any file that exists.
Status touch_directory(FileSystem& files, const std::string& path);
// Only the file's owner may.
Status set_modification_time(File& file, int64_t time_ns);

}  // namespace litefs
