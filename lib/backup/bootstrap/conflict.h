// What a start and the owner tell each other about a file that has changed (node/authority/found_file.h).
//
// `litefs resolve` leaves the owner's choice in DIR/.NAME-resolved: "file" or "backup", a space, and the file's
// checksum in hex. So the choice holds only for the content that the owner has seen.
//
// Thread rule: plain functions.
#pragma once

#include <cstdint>
#include <string>

#include "backup/bootstrap/local_data.h"
#include "node/authority/found_file.h"
#include "node/core/node_environment.h"
#include "node/incidents/changed_files.h"

namespace litefs {

Status note_choice(FileSystem& files, const std::string& path, OnConflict choice);
// Completes `found` by the choice of `litefs resolve`, or else by data.on-conflict. `committed_ms` is the time of
// the database's last commit.
Status add_choice(FileSystem& files, const Options& options, const std::string& path, Checksum content,
                  FoundFile& found, int64_t committed_ms);
// Removes the choice and the note of a restore, once a start has acted on them.
void forget_notes(FileSystem& files, const std::string& path);

// The version that a file is in conflict with.
struct OtherVersion {
  const char* holder;
  Position position;
  uint64_t size_bytes = 0;
  int64_t committed_ms = 0;  // 0: not known
};
// kInvalid. It names both versions, and the command for each choice.
Error conflict_error(const std::string& path, const FileContent& content, const OtherVersion& other, bool was_restored);

// These two tell the status, and fill in the file's time and way back. A failure is logged.
void report_taken(const NodeEnvironment& environment, const Options& options, ChangedFile file,
                  const Position& replaced, bool is_other_file);
// The change is a problem if it gives way, now or later.
void report_change(const NodeEnvironment& environment, const Options& options, ChangedFile file);

}  // namespace litefs
