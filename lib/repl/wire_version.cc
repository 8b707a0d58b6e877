#include "repl/wire_version.h"

#include "repl/wire_inside.h"

namespace litefs::wire {
namespace {

constexpr size_t kSoftwareTextBytesMax = 64;

// No default: the compiler then asks for the version of each new frame.
uint64_t first_version_with(FrameType type) {
  switch (type) {
    case FrameType::kSourceState:
    case FrameType::kReferral:
    case FrameType::kRelayState:
    case FrameType::kPing:
    case FrameType::kAhead:
    case FrameType::kLogSplice:
    case FrameType::kLogHeld: return 4;
    case FrameType::kTurn: return 3;
    case FrameType::kSoftware: return 2;
    case FrameType::kHello:
    case FrameType::kDatabasesHeld:
    case FrameType::kWelcome:
    case FrameType::kRefuse:
    case FrameType::kDatabase:
    case FrameType::kLog:
    case FrameType::kSnapshotBegin:
    case FrameType::kSnapshotData:
    case FrameType::kSnapshotEnd:
    case FrameType::kDatabaseEnd:
    case FrameType::kHeartbeat:
    case FrameType::kAck:
    case FrameType::kGoodbye:
    case FrameType::kSumsWanted:
    case FrameType::kSums:
    case FrameType::kDatabaseRefused:
    case FrameType::kDatabaseWanted:
    case FrameType::kPermissions:
    case FrameType::kCommit:
    case FrameType::kHandoff:
    case FrameType::kSynced: break;
  }
  return 1;
}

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

bool is_known_in(uint64_t version, FrameType type) { return first_version_with(type) <= version; }

bool is_known_in(uint64_t version, ByteView frame) {
  return is_known_in(version, static_cast<FrameType>(frame[kFrameHeaderBytes - 1]));
}

std::string no_common_version(const std::string& older, const std::string& newer) {
  return "the liblitefs of node '" + older + "' is too old to talk to that of node '" + newer + "': stop '" + older +
         "', install the newer release there, and start it again on the same data directory";
}

}  // namespace litefs::wire
