// Each database is exported as the node has it, and LiteFS's first transaction file is made of it: without one LiteFS
// would take the next commit for the first, and fail as that has not every page.
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "db/state/litefs_layout.h"
#include "db/state/paths.h"
#include "env/clock.h"
#include "env/data_layout.h"
#include "operations/transfer/export.h"
#include "sqlite/header.h"
#include "migrate/ltx.h"
#include "migrate/migrate.h"

namespace litefs {
namespace {

constexpr size_t kPositionTextBytes = 16 + 1 + 16;

class Departure {
 public:
  Departure(FileSystem& files, const MigrateRequest& request, OperationContext& context)
      : files_(files), request_(request), context_(context), root_(databases_dir(context.node.data_dir())) {}
  ~Departure() {
    std::error_code ignored;
    if (!made_.empty()) std::filesystem::remove_all(made_, ignored);
  }

  Result<std::string> run() {
    const std::string& target = request_.directory;
    if (TRY(files_.exists(target))) return Error(ErrorCode::kExists, target + " exists: name a new directory");
    TRY(find_databases(""));
    made_ = target + ".litefs-migrate-" + std::to_string(getpid());
    TRY(files_.make_directories(made_ + "/dbs"));
    for (const std::string& name : names_) request_.out << TRY(take_out(name)) << std::endl;
    TRY(files_.rename(made_, target));
    made_.clear();
    TRY(files_.sync_directory(directory_of(target)));
    const std::string done =
        target + " is a data directory for LiteFS, of " + std::to_string(names_.size()) + " databases";
    if (left_out_.empty()) return done;
    return Error(ErrorCode::kUnsupported,
                 done + ", without " + left_out_ +
                     ": LiteFS has no directories for databases; take these out with 'litefs export'");
  }

 private:
  Status find_databases(const std::string& directory) {
    for (const std::string& entry : TRY(files_.list(root_ + "/" + directory))) {
      const std::string name = directory + entry;
      Result<FileInfo> info = files_.info(root_ + "/" + name);
      if (!info.ok() || !check_database_name(name).ok()) continue;
      if (S_ISDIR(info.value().mode)) {
        TRY(find_databases(name + "/"));
      } else if (read_header(name).ok()) {
        if (directory.empty()) {
          names_.push_back(name);
        } else {
          left_out_ += (left_out_.empty() ? "'" : ", '") + name + "'";
        }
      }
    }
    return {};
  }

  Result<DatabaseHeader> read_header(const std::string& name) {
    std::unique_ptr<File> file = TRY(files_.open(root_ + "/" + name, OpenMode::kReadOnly));
    uint8_t first[kDatabaseHeaderBytes];
    const size_t n = TRY(file->read_at(0, first));
    return DatabaseHeader::parse(ByteView(first, n));
  }

  Result<std::string> take_out(const std::string& name) {
    const LitefsFiles to = litefs_files(made_, name);
    TRY(files_.make_directories(to.ltx()));
    const std::string exported = TRY(export_database(files_, {.name = name, .file = to.database()}, context_));
    const TxId txid{TRY(parse_hex16(exported.substr(exported.size() - kPositionTextBytes, 16)))};
    std::unique_ptr<File> file = TRY(files_.open(to.database(), OpenMode::kReadWrite));
    // An export is in DELETE mode; applications may count on the one that they have set once.
    if (TRY(read_header(name)).is_wal()) {
      const uint8_t wal[] = {2, 2};
      TRY(file->write_at(18, wal));
      TRY(file->sync());
    }
    uint8_t first[kDatabaseHeaderBytes];
    TRY(file->read_exactly(0, first));
    const uint32_t page_size = TRY(DatabaseHeader::parse(first)).page_size;
    const uint64_t size_bytes = TRY(file->info()).size_bytes;
    WorkStep progress(context_, "writing " + name);
    LtxSnapshot snapshot{.page_size = page_size,
                         .size_pages = static_cast<Pgno>(size_bytes / page_size),
                         .txid = txid,
                         .wall_ms = clock_->wall_ms(),
                         .check = [&](uint64_t through_bytes) {
                           progress.update(through_bytes, size_bytes);
                           return context_.check_interrupted();
                         }};
    TRY(write_ltx_snapshot(files_, *file, snapshot, to.ltx()));
    for (const std::string& directory : {to.ltx(), to.directory, made_ + "/dbs", made_}) {
      TRY(files_.sync_directory(directory));
    }
    return exported;
  }

  FileSystem& files_;
  const MigrateRequest& request_;
  OperationContext& context_;
  const std::string root_;
  const std::unique_ptr<Clock> clock_ = system_clock();
  std::vector<std::string> names_;
  std::string left_out_;  // for people
  std::string made_;      // removed unless it has got its name
};

}  // namespace

Result<std::string> migrate_to_litefs(FileSystem& files, const MigrateRequest& request, OperationContext& context) {
  return Departure(files, request, context).run();
}

}  // namespace litefs
