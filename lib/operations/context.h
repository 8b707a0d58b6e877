// What an operation needs of the process that runs it: the node, a way to wait and to tell of its work, and what only
// some processes can do. A command is one such process (tools/cli/command_context.h), and an application with the
// library another (embedded/library_context.h).
//
// An operation prints nothing, and changes nothing that all threads of a process share.
// Thread rule: the thread that runs the operation, unless a function says otherwise.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "backup/read/backup_reader.h"
#include "db/state/litefs_layout.h"
#include "import/database_import.h"
#include "operations/client/node_client.h"

namespace litefs {

// A database that has come in or gone out.
struct Transferred {
  std::string name;
  uint64_t size_bytes = 0;
  std::string position;
};

// The answer of a command with -json, and of a route. `line` says what has been done.
std::string done_json(const std::string& line, const std::vector<Transferred>& databases);

// Asks for a database that the archive has as a file (files/dormant_databases.h).
struct DormantRequest {
  std::string name;
  int64_t written_from_ms = INT64_MIN;       // an older file is left over from a database that has been deleted
  std::optional<Permissions> permissions{};  // of the database that it has become. Nothing: the file's own
  std::string caveat{};                      // for the state
  bool wants_content = true;                 // else the file is not fetched, and the state has only its info()
};

class OperationContext {
 public:
  // Something that lasts until the last copy is gone. Null: there is nothing to end.
  using Scope = std::shared_ptr<void>;
  // A total of 0 is not known. It is cheap to call, and the step ends when it is destroyed.
  using ShowProgress = std::function<void(uint64_t bytes, uint64_t total_bytes)>;

  explicit OperationContext(NodeClient& asked) : node(asked) {}
  virtual ~OperationContext() = default;
  OperationContext(const OperationContext&) = delete;
  OperationContext& operator=(const OperationContext&) = delete;

  // Takes note of such a database. Answers "NAME: SIZE, at POSITION".
  std::string report(const std::string& name, uint64_t size_bytes, const std::string& position);
  // kCancelled once the operation is to end.
  Status check_interrupted() { return wait(std::chrono::milliseconds(0)); }
  // Waits this long. kCancelled, at once, when the operation is to end.
  virtual Status wait(std::chrono::milliseconds time_max) = 0;
  virtual void warn(const std::string& what) = 0;
  // One of several databases has failed, and the others go on.
  virtual void complain(const std::string& what) { warn(what); }
  virtual ShowProgress begin_step(const std::string& what) = 0;

  // Whether SQLite connections that are not the operation's may be open in this process. Closing a database's file
  // would drop their locks, so the operation then opens those files only by the FileSystem that it was given.
  virtual bool shares_process() const = 0;
  // The way to write a database as an application does. `access` is the node's answer to op::CheckImport.
  virtual Result<std::unique_ptr<ImportDestination>> reach(FileSystem& files, const std::string& name,
                                                           const op::DatabaseAccess& access) = 0;
  // SourceDatabase::check(), which ends when the operation is to end.
  virtual Result<std::string> check_source(SourceDatabase& source) = 0;
  // A process of root's that is the operation's alone acts as the owner of that file meanwhile.
  virtual Result<Scope> act_as_owner(const FileInfo& /*file*/) { return Scope(); }
  // A process that is the operation's alone gives other users no more rights to new files than `mode` has.
  virtual Scope limit_new_files(uint32_t /*mode*/) { return nullptr; }

  // The rest concerns the application's files and LiteFS's formats, which only the program has.

  // As BackupReader::open(). Any thread.
  virtual Result<std::shared_ptr<PastDatabase>> open_state(BackupReader& reader, const std::string& name,
                                                           const RestorePoint& point, const RestoreProgress& progress);
  // Answers a state with the TXID 0, or null if the archive has no such SQLite file. One thread at a time.
  using OpenDormant =
      std::function<Result<std::shared_ptr<PastDatabase>>(const DormantRequest&, const RestoreProgress&)>;
  // For that state of the archive. Empty: this process reads no archives. Any thread.
  virtual Result<OpenDormant> open_dormant(const std::shared_ptr<PastDatabase>& archive,
                                           const std::string& scratch_dir);
  // Writes the files of the archive in `directory` beside the `databases` there, and answers their number.
  virtual Result<uint64_t> unpack_files(const std::string& directory, const std::set<std::string>& databases,
                                        bool replaces);
  // The archive as the cluster has it now: a state of the backup, or else the node's file. With neither it is not
  // known.
  struct PresentFiles {
    std::shared_ptr<PastDatabase> state{};
    std::string path{};
  };
  // As in files/kept_cursors.h. Any thread.
  virtual Result<std::vector<std::string>> keep_cursors(const PresentFiles& present, const std::string& restored);
  // These two as in files/kept_files.h.
  virtual Status export_files(const std::string& directory, const std::string& target);
  virtual Status restore_files(const std::string& directory, const std::vector<std::string>& roots);
  // As recover_litefs_copy().
  virtual Status recover_litefs(FileSystem& files, const std::string& copy, const LitefsFiles& from);

  NodeClient& node;
  std::vector<Transferred> transferred;
  int in_fd = -1;  // for the file "-"
  int out_fd = -1;
  bool serves_client = false;  // of the node's HTTP API
};

// A part of an operation that takes its time.
class WorkStep {
 public:
  WorkStep(OperationContext& context, const std::string& what) : show_(context.begin_step(what)) {}
  void update(uint64_t bytes, uint64_t total_bytes) { show_(bytes, total_bytes); }

 private:
  OperationContext::ShowProgress show_;
};

}  // namespace litefs
