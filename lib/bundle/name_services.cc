// A static program looks up names only in the files of /etc and by DNS, which glibc has built in. Any other service of
// the machine's nsswitch.conf is a shared library for the machine's own glibc, and loading it can crash the program.
#include <nss.h>

#include <initializer_list>

namespace litefs {
namespace {

[[gnu::constructor]] void use_built_in_name_services() {
  __nss_configure_lookup("hosts", "files dns");
  for (const char* database : {"passwd", "group", "initgroups", "services", "protocols"}) {
    __nss_configure_lookup(database, "files");
  }
}

}  // namespace
}  // namespace litefs
