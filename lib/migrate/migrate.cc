#include "migrate/migrate.h"

#include <sqlite3.h>

#include <algorithm>
#include <cstring>

#include "base/unit_text.h"
#include "db/state/litefs_layout.h"
#include "db/state/paths.h"
#include "env/data_layout.h"
#include "node/core/node_file.h"
#include "operations/transfer/import.h"
#include "operations/transfer/import_source.h"
#include "sqlite/header.h"
#include "migrate/ltx.h"

namespace litefs {
namespace {

constexpr size_t kComparedBytes = 1u << 20;

// Copies the committed state of a database, page by page.
Status copy_pages(const std::string& from, const std::string& to, OperationContext& context) {
  std::unique_ptr<SqliteConnection> source = TRY(SqliteConnection::open(from, SqliteConnection::Mode::kReadWrite));
  return source->copy_to(to, [&](uint64_t) { return context.check_interrupted(); });
}

// Whether two databases have the same pages. The header tells of the file: journal mode, counters, schema version.
Result<bool> same_pages(FileSystem& files, const std::string& a, const std::string& b) {
  std::unique_ptr<File> one = TRY(files.open(a, OpenMode::kReadOnly)), other = TRY(files.open(b, OpenMode::kReadOnly));
  const uint64_t size_bytes = TRY(one->info()).size_bytes;
  if (size_bytes != TRY(other->info()).size_bytes) return false;
  Bytes first(kComparedBytes), second(kComparedBytes);
  for (uint64_t at = kDatabaseHeaderBytes; at < size_bytes;) {
    const size_t n = TRY(one->read_at(at, first));
    if (n == 0 || TRY(other->read_at(at, second)) != n || std::memcmp(first.data(), second.data(), n) != 0)
      return false;
    at += n;
  }
  return true;
}

class Migration {
 public:
  Migration(FileSystem& files, const MigrateRequest& request, OperationContext& context)
      : files_(files), request_(request), context_(context), data_dir_(context.node.data_dir()) {}

  Result<std::string> run() {
    Result<std::vector<std::string>> names = litefs_database_names(files_, request_.directory);
    if (!names.ok() || names.value().empty()) {
      return Error(ErrorCode::kNotFound, request_.directory +
                                             " is no data directory of LiteFS with databases (it has no "
                                             "dbs/NAME/ltx)");
    }
    TRY(find_node());
    size_t failed = 0;
    for (const std::string& name : names.value()) {
      Result<std::string> done = bring_in(name);
      TRY(context_.check_interrupted());
      if (done.ok()) {
        request_.out << done.value() << std::endl;
        continue;
      }
      ++failed;
      context_.complain("'" + name + "': " + done.error().message());
    }
    if (failed == 0) {
      return std::string("all databases of ") + request_.directory + " are in" +
             (node_file_ ? "; the next start of the primary records them" : "");
    }
    return Error(ErrorCode::kIo, std::to_string(failed) + " of " + std::to_string(names.value().size()) +
                                     " databases are not in; this can be run again");
  }

 private:
  // Where none runs, none starts until we are done.
  Status find_node() {
    const Result<Json> status = context_.node.summary();
    if (status.ok()) {
      // What is in the way of all is said once.
      TRY(ask_path("litefs-migrate"));
      return {};
    }
    if (status.error().code() != ErrorCode::kNotFound) return status.error();
    random_ = system_random();
    node_file_ = TRY(NodeFile::open(files_, data_dir_, *random_));
    return {};
  }

  Result<std::string> bring_in(const std::string& name) {
    TRY(check_database_name(name));
    const LitefsFiles from = litefs_files(request_.directory, name);
    if (TRY(was_deleted(from))) return "'" + name + "' was deleted in LiteFS";
    const std::string path = node_file_ ? databases_dir(data_dir_) + "/" + name : TRY(ask_path(name));
    Result<FileInfo> there = files_.info(path);
    if (there.ok() && there.value().size_bytes > 0) return compare(from, name, path);
    if (node_file_) return put_in_place(from, name, path);
    return import_database(files_, {.file = from.directory, .name = name, .wait = request_.wait}, context_);
  }

  Result<bool> was_deleted(const LitefsFiles& from) {
    std::unique_ptr<LtxFile> newest = TRY(LtxFile::open_newest(files_, from.ltx()));
    if (newest) return newest->size_pages() == 0;
    Result<FileInfo> database = files_.info(from.database());
    return !database.ok() || database.value().size_bytes == 0;
  }

  Result<std::string> ask_path(const std::string& name) {
    const op::DatabaseAccess access = TRY(context_.node.run(op::CheckImport{name}));
    if (access.way == op::DatabaseAccess::Way::kVfs) {
      return Error(ErrorCode::kUnsupported,
                   "this node runs in an application, and 'litefs migrate' works only while it is stopped; 'litefs "
                   "import' brings in one database while it runs");
    }
    return access.way == op::DatabaseAccess::Way::kMount ? access.mount + "/" + name : database_path(data_dir_, name);
  }

  Result<std::unique_ptr<ImportSource>> open_source(const LitefsFiles& from) {
    return ImportSource::open(files_, from.directory, data_dir_ + "/import", request_.wait, context_);
  }

  Result<std::string> compare(const LitefsFiles& from, const std::string& name, const std::string& path) {
    std::unique_ptr<ImportSource> source = TRY(open_source(from));
    const std::string mine = source->release(), copy = mine + "-there";
    TRY(files_.remove_if_there(copy));
    Status copied = copy_pages(path, copy, context_);
    Result<bool> same = copied.ok() ? same_pages(files_, mine, copy) : Result<bool>(copied.error());
    TRY(files_.remove_if_there(copy));
    if (TRY(std::move(same))) return "'" + name + "' is there already";
    return Error(ErrorCode::kExists,
                 "there is a database of this name with other content, which stays as it is; 'litefs "
                 "import " +
                     from.directory + " " + name + "' replaces it");
  }

  Result<std::string> put_in_place(const LitefsFiles& from, const std::string& name, const std::string& path) {
    std::unique_ptr<ImportSource> source = TRY(open_source(from));
    TRY(source->check());
    const std::string text = size_text(source->database().size_bytes());
    const std::string staged = source->release();
    TRY(files_.make_directories(directory_of(path)));
    // Who decides by one chown who may use the databases has done it there.
    const FileInfo above = TRY(files_.info(directory_of(path)));
    TRY(files_.set_owner(staged, above.uid, above.gid, 0664));
    TRY(TRY(files_.open(staged, OpenMode::kReadWrite))->sync());
    TRY(files_.rename(staged, path));
    TRY(files_.sync_directory(directory_of(path)));
    return "'" + name + "' is in: " + text;
  }

  FileSystem& files_;
  const MigrateRequest& request_;
  OperationContext& context_;
  const std::string data_dir_;
  std::unique_ptr<Random> random_;
  std::unique_ptr<NodeFile> node_file_;  // null: the node runs
};

}  // namespace

Result<std::string> migrate_from_litefs(FileSystem& files, const MigrateRequest& request, OperationContext& context) {
  return Migration(files, request, context).run();
}

}  // namespace litefs
