#include "env/file_attribute.h"

#include <sys/xattr.h>

#include <cerrno>

namespace litefs {

std::string read_file_attribute(const File& file, const char* name) {
  char value[256];
  const ssize_t size = fgetxattr(file.fd(), name, value, sizeof value);
  return size > 0 ? std::string(value, static_cast<size_t>(size)) : "";
}

Status write_file_attribute(File& file, const char* name, const std::string& value) {
  const int outcome =
      value.empty() ? fremovexattr(file.fd(), name) : fsetxattr(file.fd(), name, value.data(), value.size(), 0);
  return outcome == 0 ? Status() : errno_error(errno, "setting an attribute of " + file.path());
}

}  // namespace litefs
