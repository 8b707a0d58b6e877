// Every name at the top of a data directory: which module owns it, what it holds, and who may delete it.
//
// A new entry needs a row here, which tests/source/data_entries_test.cc checks. Thread rule: constants.
#pragma once

#include <cstdint>
#include <string_view>

namespace litefs {

struct DataEntry {
  enum Kind : uint8_t {
    kUsersData,   // only its users delete it
    kKeptCopies,  // may be the only copy of users' data: only lib/db/kept deletes it
    kState,       // deleted by its owner, or with all other state, which makes the node a new one
    kScratch,     // anybody may delete it while no node and no application runs
  };

  std::string_view name;  // a '*' at its end stands for any text
  Kind kind;
  std::string_view owner;  // the header that specifies it
  std::string_view format;
};

inline constexpr const char* kDeletedEntry = "deleted";
inline constexpr const char* kReplacedEntry = "replaced";
inline constexpr const char* kRejectedEntry = "rejected";
inline constexpr const char* kLostFilesEntry = "lost-files";
inline constexpr const char* kFormerEntry = "former";

inline constexpr DataEntry kDataEntries[] = {
    {"db", DataEntry::kUsersData, "lib/env/data_layout.h",
     "the SQLite files; or a link or a text that names their directory"},
    {"archive", DataEntry::kUsersData, "lib/env/data_layout.h",
     "the archive of the application's files; or a text that names its directory"},
    {"local", DataEntry::kUsersData, "fuse/fs/local_files.h", "the mount's ordinary files"},

    {kDeletedEntry, DataEntry::kKeptCopies, "lib/db/kept/deleted_states.h", "manifests and SQLite files, which expire"},
    {kReplacedEntry, DataEntry::kKeptCopies, "lib/db/kept/replaced_state.h", "manifests and SQLite files"},
    {kRejectedEntry, DataEntry::kKeptCopies, "lib/db/state/rejected_files.h", "files that did not become databases"},
    {kLostFilesEntry, DataEntry::kKeptCopies, "lib/files/lost_files.h",
     "the application's files, in a folder for each time"},
    {kFormerEntry, DataEntry::kKeptCopies, "lib/db/kept/former_directories.h", "data directories that were put aside"},

    {"meta", DataEntry::kState, "lib/db/state/paths.h",
     "a folder for each database. Its folder `lost` has kept copies"},
    {"changed-files", DataEntry::kState, "lib/node/incidents/changed_files.h", "text: files that their owner changed"},
    {"other-engines", DataEntry::kState, "lib/serve/database/other_engines.h",
     "an empty file for each database that a program has used without SQLite's locks"},
    {"changes", DataEntry::kState, "lib/changes/feed_directory.h",
     "a folder for each feed: its state, copy and row log"},
    {"node", DataEntry::kState, "lib/node/core/node_file.h",
     "text: the ids of node and cluster, and the highest epoch"},
    {"settings", DataEntry::kState, "lib/node/cluster/stored_settings.h",
     "text: the lease, the cluster and the durability of the last start"},
    {"formats", DataEntry::kState, "lib/node/core/data_formats.h", "text: the version of each stored format"},
    {"raft", DataEntry::kState, "lib/lease/raft/raft_file.h", "raft's term, vote and log"},
    {"roster", DataEntry::kState, "lib/node/authority/roster.h", "the last known voters and in-sync replicas"},
    {"last-holder", DataEntry::kState, "lib/node/failover/last_holder_file.h",
     "what it needs to go on without the bucket's lease"},
    {"lease-place", DataEntry::kState, "lib/node/core/traces.h", "text: a hash of where the lease was last kept"},
    {"tokens", DataEntry::kState, "lib/auth/token_ledger.h", "revoked tokens, and those issued without a secret"},
    {"last-loss", DataEntry::kState, "lib/db/state/last_loss.h", "text: when the node last put writes aside"},
    {"last-loss-told", DataEntry::kState, "lib/web/sync_api.h", "the callers of `litefs sync` that know of that"},
    {"files", DataEntry::kState, "lib/files/keeper_note.h",
     "what the keeper remembers of the application's directories"},
    {"mounts*", DataEntry::kState, "lib/env/dead_mounts.h",
     "the earlier mounts since this boot, and who could write on each"},
    {"restored", DataEntry::kState, "lib/backup/bootstrap/staging.h",
     "a complete restore, until its files are in their places"},
    {"seeding", DataEntry::kState, "lib/backup/bootstrap/seed.h", "the mark of an unfinished copy of another backup"},
    {"place", DataEntry::kState, "lib/backup/bootstrap/directory_place.h", "text: where this directory lies"},
    {"uploaded", DataEntry::kState, "lib/backup/write/upload_record.h", "the last pack that was sent to the backup"},
    {"backup-mount", DataEntry::kState, "lib/backup/store/expected_mount.h",
     "text: the mount point of a backup in a directory"},
    {"chosen", DataEntry::kState, "lib/preload/protocol.h",
     "the patterns of serve.databases, for the preloaded library"},
    {".commit.sock", DataEntry::kState, "lib/serve/commit_server.h",
     "a socket, by which that library knows to wait for a node"},

    {"lock", DataEntry::kScratch, "lib/node/core/node_file.h", "locked by the process that runs the node"},
    {"timeline", DataEntry::kScratch, "lib/node/incidents/timeline_file.h", "JSON: the cluster's last events"},
    {"reserve", DataEntry::kScratch, "lib/db/state/reserve.h", "space that the node frees on a full disk"},
    {"restoring", DataEntry::kScratch, "lib/backup/bootstrap/staging.h", "a restore that does not count yet"},
    {"import", DataEntry::kScratch, "lib/operations/transfer/import.h", "temporary files of `litefs import`"},
    {"transfer", DataEntry::kScratch, "lib/web/transfers.h", "temporary files of imports and exports over HTTP"},
    {"litefs-preload.so", DataEntry::kScratch, "lib/tools/daemon/preload.h", "the preloaded library"},
    {"mount", DataEntry::kScratch, "lib/preload/protocol.h", "a link to a mount that forwards writes"},
    {"sockets", DataEntry::kScratch, "lib/env/data_layout.h",
     "text: the directory of the sockets, if they are elsewhere"},
    {"api.sock", DataEntry::kScratch, "lib/web/web_service.h", "a socket for the HTTP requests of local commands"},
    {"status.sock", DataEntry::kScratch, "lib/web/web_service.h", "left by a release before 0.6.0; a start removes it"},
    {"sockets-stay", DataEntry::kScratch, "lib/tools/daemon/chosen_directory.h", "left by a release before 0.6.0"},
    {"close.sock*", DataEntry::kScratch, "lib/serve/commit_server.h", "a socket for closes, if no commit waits"},
    {"clients.sock", DataEntry::kScratch, "lib/embed/ipc_server.h", "a socket for other processes of an embedded node"},
    {"guests.sock", DataEntry::kScratch, "lib/embed/guests/guest_server.h",
     "a socket for a VFS that joins `litefs serve`"},
    {"standby.sock", DataEntry::kScratch, "lib/node/failover/standby_server.h",
     "a socket for the guards of applications"},
    {".commit.sock-pos", DataEntry::kScratch, "lib/env/net/packet_server.h", "the next .commit.sock"},
    {".role", DataEntry::kScratch, "lib/serve/status_files.h", "text: a status file"},
    {".primary", DataEntry::kScratch, "lib/serve/status_files.h", "text: a status file"},
    {".lag", DataEntry::kScratch, "lib/serve/status_files.h", "text: a status file"},
    {".status-pos", DataEntry::kScratch, "lib/serve/status_files.h", "text: the next status file"},
    {".litefs-probe", DataEntry::kScratch, "lib/env/disk_probe.h", "there for a moment, to test the disk"},
    {".litefs-locks-*", DataEntry::kScratch, "lib/env/lock_kinds.h", "there for a moment, to test its locks"},
};

// Null: the name is not the node's. NAME.new is a file that is about to replace NAME, and has the same entry.
constexpr const DataEntry* find_data_entry(std::string_view name) {
  if (name.ends_with(".new")) name = name.substr(0, name.rfind('.'));
  for (const DataEntry& entry : kDataEntries) {
    if (entry.name.ends_with('*') ? name.starts_with(entry.name.substr(0, entry.name.size() - 1)) : name == entry.name)
      return &entry;
  }
  return nullptr;
}

}  // namespace litefs
