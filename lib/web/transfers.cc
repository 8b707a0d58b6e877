#include "web/transfers.h"

#include "base/unit_text.h"
#include "db/store.h"
#include "node/admin/export_copy.h"
#include "node/node.h"
#include "node/status/node_role.h"
#include "web/answers.h"

namespace litefs {
namespace {

constexpr size_t kTransferPartBytes = 1u << 20;
// Keys of holds on a log: replicas count theirs up from 1, and local exports down from the top.
constexpr uint64_t kFirstTransferHold = uint64_t{1} << 63;
constexpr const char* kPositionHeader = "Litefs-Position";

}  // namespace

// One transfer's file, which goes with it. For one thread at a time, but for is_abandoned.
struct Transfers::Spool {
  Spool(FileSystem& system, std::string database, uint64_t own_number, const std::string& directory)
      : files(system), name(std::move(database)), number(own_number), path(directory + "/" + std::to_string(number)) {}
  // SQLite makes the others where it reads a file in WAL mode. The next start removes what stays.
  ~Spool() {
    for (const char* suffix : {"-wal", "-shm", ""}) static_cast<void>(files.remove_if_there(path + suffix));
  }

  Status make(uint64_t expected_bytes) {
    TRY(files.make_directories(directory_of(path)));
    const std::string place = directory_of(path) + "/.";  // it may be root's link to a volume
    const FileInfo directory = TRY(files.info(place));
    TRY(files.set_owner(place, directory.uid, directory.gid, 0700));
    file = TRY(files.open(path, OpenMode::kCreateNew));
    return check_room(expected_bytes);
  }

  Status check_room(uint64_t bytes) {
    const uint64_t free_bytes = TRY(file->free_bytes());
    if (free_bytes > kSpareBytes && free_bytes - kSpareBytes >= bytes) return {};
    return Error(ErrorCode::kNoSpace, "the data directory has " + size_text(free_bytes) +
                                          " free, which is too little for a transfer of '" + name + "'");
  }

  Status append(ByteView part) {
    TRY(check_room(part.size()));
    return file->write_at(std::exchange(size_bytes, size_bytes + part.size()), part);
  }

  // After another writer has made the file.
  Status open_written() {
    file = TRY(files.open(path, OpenMode::kReadOnly));
    size_bytes = TRY(file->info()).size_bytes;
    return {};
  }

  Result<Bytes> read_on() {
    Bytes part(std::min<uint64_t>(kTransferPartBytes, size_bytes - read_bytes));
    TRY(file->read_exactly(std::exchange(read_bytes, read_bytes + part.size()), part));
    return part;
  }

  FileSystem& files;
  const std::string name;
  const uint64_t number;
  const std::string path;
  std::unique_ptr<File> file;
  Importer importer;  // of an upload
  uint64_t size_bytes = 0;
  uint64_t read_bytes = 0;
  std::atomic<bool> is_abandoned{false};  // by its client
};

Transfers::Transfers(Node& node, WebThreads& threads, Importer importer)
    : node_(node),
      threads_(threads),
      importer_(std::move(importer)),
      directory_(node.options().data_dir + "/transfer") {
  FileSystem& files = node.environment().files;
  const Result<std::vector<std::string>> left = files.list(directory_);
  if (!left.ok()) return;
  for (const std::string& name : left.value()) static_cast<void>(files.remove(directory_ + "/" + name));
}

Result<std::shared_ptr<Transfers::Spool>> Transfers::new_spool(const HttpExchangePtr& exchange) {
  const std::string name = exchange->request().query("name").value_or("");
  if (name.empty()) return Error(ErrorCode::kInvalid, "name required");
  TRY(check_database_name(name));
  return new_spool(exchange, name);
}

Result<std::shared_ptr<Transfers::Spool>> Transfers::new_spool(const HttpExchangePtr& exchange,
                                                               const std::string& name) {
  if (node_.role() == NodeRole::kStarting) return Error(ErrorCode::kBusy, "the node is starting");
  std::erase_if(spools_, [](const std::weak_ptr<Spool>& spool) { return spool.expired(); });
  if (spools_.size() == kAtOnceMax) return too_many("imports and exports");
  const auto spool = std::make_shared<Spool>(node_.environment().files, name, next_number_++, directory_);
  spools_.push_back(spool);
  exchange->on_gone([spool] { spool->is_abandoned = true; });
  return spool;
}

// ---- import ----

Status Transfers::begin_import(const HttpExchangePtr& exchange, Importer importer) {
  const std::shared_ptr<Spool> spool = TRY(new_spool(exchange));
  if (!node_.takes_writes()) return node_.read_only();
  if (!importing_.expired()) return Error(ErrorCode::kBusy, "another import is under way; try again later");
  importing_ = spool;
  spool->importer = std::move(importer);
  threads_.work(
      [spool, bytes = exchange->request().body_bytes] { return spool->make(bytes.value_or(0)); },
      [=, this](const Status& made) { made.ok() ? receive(exchange, spool) : respond_error(*exchange, made.error()); });
  return {};
}

void Transfers::receive(const HttpExchangePtr& exchange, const std::shared_ptr<Spool>& spool) {
  const auto store = [=, this](ByteView part) {
    exchange->pause_body();
    threads_.work([spool, bytes = Bytes(part.begin(), part.end())] { return spool->append(bytes); },
                  [exchange](const Status& stored) {
                    stored.ok() ? exchange->resume_body() : respond_error(*exchange, stored.error());
                  });
  };
  exchange->read_body(store, [=, this] { finish_import(exchange, spool); });
}

void Transfers::finish_import(const HttpExchangePtr& exchange, const std::shared_ptr<Spool>& spool) {
  node_.environment().log.info("import begins").kv("database", spool->name).kv("client", exchange->peer());
  threads_.work(
      [this, spool]() -> Status {
        // The new pages go into the database or its WAL, and into the log; the old ones into a journal, and a
        // kept copy.
        const std::shared_ptr<Database> database = node_.store().find(spool->name);
        const DatabaseInfo before = database ? database->info() : DatabaseInfo();
        TRY(spool->check_room(2 * (spool->size_bytes + uint64_t{before.size_pages} * before.page_size)));
        return spool->importer(
            {spool->path, spool->name, [&] { return spool->is_abandoned || threads_.is_stopping(); }});
      },
      [this, exchange, name = spool->name](const Status& imported) {
        if (!imported.ok()) {
          node_.environment().log.warning("import failed").kv("database", name).error(imported.error());
          if (node_.is_primary()) return respond_error(*exchange, imported.error());
          return exchange->respond_line(503, "the primary has changed meanwhile: " + imported.error().message());
        }
        const std::shared_ptr<Database> database = node_.store().find(name);
        exchange->respond({200, {{{kPositionHeader, position_text(database ? database->position() : Position())}}}},
                          "");
      });
}

// ---- export ----

Status Transfers::begin_export(const HttpExchangePtr& exchange) {
  const std::shared_ptr<Spool> spool = TRY(new_spool(exchange));
  const std::shared_ptr<Database> database = node_.store().find(spool->name);
  if (!database) return database_not_found();
  TRY(ExportSource::check_shown(*database));
  threads_.work([=, this] { return copy(database, *spool); },
                [=, this](const Result<Position>& at) {
                  if (!at.ok()) return respond_error(*exchange, at.error());
                  exchange->add_header(kPositionHeader, position_text(at.value()));
                  begin_sending(exchange, spool);
                });
  return {};
}

Result<Position> Transfers::copy(const std::shared_ptr<Database>& database, Spool& spool) {
  const DatabaseInfo info = database->info();
  TRY(spool.make(uint64_t{info.size_pages} * info.page_size));
  ExportSource source(database, kFirstTransferHold + spool.number);
  ExportReceiver receiver(spool.files, spool.path);
  TRY(copy_by_export(source, receiver, node_.environment().runtime, [&](size_t bytes) -> Status {
    if (spool.is_abandoned || threads_.is_stopping()) return Error(ErrorCode::kCancelled, "the export is given up");
    return spool.check_room(bytes);
  }));
  TRY(spool.open_written());
  return receiver.position();
}

Status Transfers::begin_download(const HttpExchangePtr& exchange, const std::string& name, const WriteFile& write) {
  const std::shared_ptr<Spool> spool = TRY(new_spool(exchange, name));
  const auto fill = [this, spool, write]() -> Status {
    TRY(spool->make(0));
    TRY(spool->files.remove(spool->path));
    TRY(write(spool->path, [&] { return spool->is_abandoned || threads_.is_stopping(); }));
    return spool->open_written();
  };
  threads_.work(fill, [=, this](const Status& filled) {
    filled.ok() ? begin_sending(exchange, spool) : respond_error(*exchange, filled.error());
  });
  return {};
}

void Transfers::begin_sending(const HttpExchangePtr& exchange, const std::shared_ptr<Spool>& spool) {
  exchange->begin({200, {{{"Content-Type", "application/octet-stream"}}}}, spool->size_bytes);
  if (exchange->request().method == "HEAD") return exchange->end();
  exchange->on_drained([=, this] { send(exchange, spool); });
}

void Transfers::send(const HttpExchangePtr& exchange, const std::shared_ptr<Spool>& spool) {
  threads_.work([spool] { return spool->read_on(); },
                [exchange, spool](Result<Bytes> read) {
                  if (!read.ok()) return exchange->abort();
                  const auto part = std::make_shared<const Bytes>(std::move(read).value());
                  exchange->write(part, *part);
                  if (spool->read_bytes == spool->size_bytes) exchange->end();
                });
}

}  // namespace litefs
