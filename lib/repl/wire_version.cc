#include "repl/wire_version.h"

#include "repl/wire_inside.h"

namespace litefs::wire {
namespace {

constexpr size_t kSoftwareTextBytesMax = 64;

}  // namespace

void Software::append_to(Bytes& out) const {
  FrameWriter w(out, FrameType::kSoftware);
  w.string(std::string_view(version).substr(0, kSoftwareTextBytesMax));
  w.string(std::string_view(commit).substr(0, kSoftwareTextBytesMax));
}

Result<Software> Software::parse(ByteView payload) {
  ByteReader r(payload, "SOFTWARE");
  Software software;
  software.version = TRY(r.string(kSoftwareTextBytesMax));
  software.commit = TRY(r.string(kSoftwareTextBytesMax));
  return software;
}

std::string no_common_version(const std::string& older, const std::string& newer) {
  return "the liblitefs of node '" + older + "' is too old to talk to that of node '" + newer + "': stop '" + older +
         "', install the newer release there, and start it again on the same data directory";
}

}  // namespace litefs::wire
