// The program `litefs` as the process that runs an operation. It prints to standard error, and ends the operation at a
// signal. Thread rule: the main thread.
#pragma once

#include "operations/context.h"
#include "tools/cli/cli.h"
#include "tools/client/signals.h"

namespace litefs {

class CommandContext final : public OperationContext {
 public:
  CommandContext(const CliStreams& streams, Signals& signals, NodeClient& asked);

  // For a command that prints while it works.
  void show_no_bar() { has_bar_ = false; }

  Status wait(std::chrono::milliseconds time_max) override;
  void warn(const std::string& what) override { complain("warning: " + what); }
  void complain(const std::string& what) override;
  ShowProgress begin_step(const std::string& what) override;
  bool shares_process() const override { return false; }
  Result<std::unique_ptr<ImportDestination>> reach(FileSystem& files, const std::string& name,
                                                   const op::DatabaseAccess& access) override;
  Result<std::string> check_source(SourceDatabase& source) override;
  Result<Scope> act_as_owner(const FileInfo& file) override;
  Scope limit_new_files(uint32_t mode) override;
  Result<std::shared_ptr<PastDatabase>> open_state(BackupReader& reader, const std::string& name,
                                                   const RestorePoint& point, const RestoreProgress& progress) override;
  Result<OpenDormant> open_dormant(const std::shared_ptr<PastDatabase>& archive,
                                   const std::string& scratch_dir) override;
  Result<uint64_t> unpack_files(const std::string& directory, const std::set<std::string>& databases,
                                bool replaces) override;
  Result<std::vector<std::string>> keep_cursors(const PresentFiles& present, const std::string& restored) override;
  Status export_files(const std::string& directory, const std::string& target) override;
  Status restore_files(const std::string& directory, const std::vector<std::string>& roots) override;
  Status recover_litefs(FileSystem& files, const std::string& copy, const LitefsFiles& from) override;

  // Answers the `databases_path` of files/dormant_databases.h.
  std::function<std::optional<std::string>()> find_databases_path = [] { return std::nullopt; };

 private:
  std::ostream& err_;
  bool has_bar_;
  Signals& signals_;
};

// Runs an operation with this process's signals, and with files that follow no link out of the node's data directory.
Result<std::string> run_in_command(const CliStreams& streams, NodeClient& node,
                                   const std::function<Result<std::string>(FileSystem&, CommandContext&)>& operation);

}  // namespace litefs
