// Extended attributes, which stay with a file when it is moved. Thread rule: any thread.
#pragma once

#include <string>

#include "env/file.h"

namespace litefs {

// Empty: the file has no such attribute of up to 256 bytes, or its file system has none at all.
std::string read_file_attribute(const File& file, const char* name);
// An empty value removes the attribute.
Status write_file_attribute(File& file, const char* name, const std::string& value);

}  // namespace litefs
