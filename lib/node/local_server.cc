#include "node/local_server.h"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "node/node.h"
#include "node/verify_work.h"
#include "sqlite/whole_database.h"

namespace litefs {
namespace {

Error not_the_primary(Node& node, const std::string& what) {
  if (node.primary_url().empty() || node.node_file().is_superseded()) return node.read_only();
  const std::string hostname = node.primary_hostname();
  return Error(ErrorCode::kReadOnly, "this node is a replica; " + what + " on the primary, " +
                                         (hostname.empty() ? "" : hostname + " ") + "(" + node.primary_url() + ")");
}

std::string import_path_line(const Options& options, const std::string& name) {
  if (options.program.serve.is_on) return kPlainPath + options.data_dir + "/db/" + name + "\n";
  return options.fuse_dir.empty() ? "" : options.fuse_dir + "/" + name + "\n";
}

Result<std::string> captured_position(Node& node, const std::string& name) {
  TRY(check_database_name(name));
  if (node.options().program.serve.is_on) TRY(node.catalog().follow_file(name, false));
  const std::shared_ptr<Database> database = node.store().find(name);
  if (!database) return Error(ErrorCode::kNotFound, "there is no database '" + name + "'");
  TRY(database->update_position());
  return position_text(database->position());
}

// Whether waiting does not help. `litefs serve` keeps trying a file that has no header or is cut short.
bool is_broken(Node& node, Database& database) {
  if (database.state() == DatabaseState::kStopped) return true;
  if (database.state() != DatabaseState::kFenced || !node.options().program.serve.is_on) return false;
  const auto check_file = [&]() -> Status {
    const std::unique_ptr<File> file =
        TRY(node.environment().files.open(database.paths().database(), OpenMode::kReadOnly));
    uint8_t first[kDatabaseHeaderBytes];
    const size_t first_bytes = TRY(file->read_at(0, first));
    const DatabaseHeader header = TRY(DatabaseHeader::parse(ByteView(first, first_bytes)));
    return check_whole(header, TRY(file->info()).size_bytes);
  };
  const Status checked = check_file();
  return !checked.ok() &&
         (checked.error().code() == ErrorCode::kInvalid || checked.error().code() == ErrorCode::kCorrupt);
}

// Those that change something, or hand out a database's content.
bool is_audited(const LocalRequest& request) {
  using Kind = LocalRequest::Kind;
  if (request.kind == Kind::kCluster) return !request.argument.starts_with("list");
  return request.kind != Kind::kStatus && request.kind != Kind::kPosition && request.kind != Kind::kVerify;
}

}  // namespace

Status may_import(Node& node, const std::string& name) {
  TRY(check_database_name(name));
  if (!node.is_primary()) return not_the_primary(node, "import");
  if (node.store().is_foreign(name)) {
    return Error(ErrorCode::kExists, node.options().data_dir + "/db/" + name + " is no SQLite database and in the way");
  }
  std::shared_ptr<Database> database = node.store().find(name);
  if (!database) return {};
  DatabaseInfo info = database->info();
  // One that does not exist yet, or was deleted, is opened by its creation.
  if (info.state == DatabaseState::kReady || (info.state == DatabaseState::kOpening && info.size_pages == 0)) return {};
  return Error(ErrorCode::kBusy, "'" + name + "' is " + database_state_name(info.state) +
                                     (info.detail.empty() ? "" : ": " + info.detail) +
                                     (is_broken(node, *database) ? kImportReplacesIt : ""));
}

LocalServer::LocalServer(Node& node, const NodeEnvironment& environment, const NodeThreads& threads)
    : node_(node), env_(environment), threads_(threads) {
  const bool has_local_files = node.options().fuse_other_files == OtherFiles::kLocal;
  if (has_local_files) file_counter_ = std::make_unique<WorkerPool>(env_.runtime, "file-counter", 1);
}

Status LocalServer::listen() {
  listener_ = TRY(threads_.loop.listen_unix(node_.options().data_dir + "/" + kStatusSocketName,
                                            [this](std::unique_ptr<Stream> stream) { accept(std::move(stream)); }));
  return {};
}

void LocalServer::stop() {
  if (file_counter_) file_counter_->stop();
}

void LocalServer::accept(std::unique_ptr<Stream> stream) {
  std::erase_if(programs_, [](const auto& program) { return !program->is_open(); });
  if (programs_.size() >= kProgramsMax) return;
  Stream* raw = stream.get();
  programs_.push_back(std::move(stream));
  StreamEvents events;
  auto line = std::make_shared<std::string>();
  events.on_data = [this, raw, line](ByteView data) {
    if (line->size() >= kLocalRequestBytesMax || line->find('\n') != std::string::npos) return;  // it has asked
    line->append(reinterpret_cast<const char*>(data.data()), data.size());
    size_t end = line->find('\n');
    if (end == std::string::npos && line->size() < kLocalRequestBytesMax) return;
    answer(raw, line->substr(0, end), line);
  };
  // A program that has asked waits for the answer, which may take a moment.
  events.on_peer_end = [raw, line] {
    if (line->find('\n') == std::string::npos) raw->close();
  };
  events.on_closed = [](const Status&) {};
  raw->start(std::move(events));
}

// `program` is one of programs_ and may be gone afterwards.
void LocalServer::answer(Stream* program, const std::string& line, const std::weak_ptr<std::string>& alive) {
  Result<LocalRequest> request = parse_local_request(line);
  if (request.ok() && is_audited(request.value())) {
    env_.log.info("admin request").kv("request", line).kv("by", program->identity().local_user);
  }
  std::string reply;
  if (!request.ok()) {
    reply = local_error(request.error());
  } else if (request.value().kind == LocalRequest::Kind::kStatus) {
    if (!file_counter_) return answer_status(program, line, std::nullopt);
    return file_counter_->post([this, program, line, alive] {
      const LocalFilesStatus local_files = count_local_files(env_.files, node_.options().data_dir);
      threads_.loop.post([this, program, line, alive, local_files] {
        if (!alive.expired()) answer_status(program, line, local_files);
      });
    });
  } else if (request.value().kind == LocalRequest::Kind::kImport) {
    const Status allowed = may_import(node_, request.value().argument);
    reply = allowed.ok() ? kLocalOk + import_path_line(node_.options(), request.value().argument)
                         : local_error(allowed.error());
  } else if (request.value().kind == LocalRequest::Kind::kPosition) {
    return start_task(program, [this, name = request.value().argument](Done done) {
      threads_.workers.post([this, name, done = std::move(done)] { done(captured_position(node_, name)); });
    });
  } else if (request.value().kind == LocalRequest::Kind::kDelete) {
    return start_delete(program, request.value().argument);
  } else if (request.value().kind == LocalRequest::Kind::kVerify) {
    return start_verify(program, request.value().argument);
  } else if (request.value().kind != LocalRequest::Kind::kExport) {
    return start_task(program, [&](Done done) { ask_roles(request.value(), std::move(done)); });
  } else if (std::shared_ptr<Database> database = node_.store().find(request.value().argument)) {
    const Status shown = ExportSource::check_shown(*database);
    if (shown.ok()) return start_export(program, std::move(database));
    reply = local_error(shown.error());
  } else {
    reply = local_error(Error(ErrorCode::kNotFound, "there is no database '" + request.value().argument + "'"));
  }
  program->write(as_bytes(reply));
  program->finish();
}

void LocalServer::answer_status(Stream* program, const std::string& line, std::optional<LocalFilesStatus> local_files) {
  NodeStatus status = node_.reporter().status_on_loop();
  status.local_files = std::move(local_files);
  program->write(as_bytes(status_reply(std::move(status), line, env_.clock.wall_ms())));
  program->finish();
}

// `program` is one of programs_.
std::unique_ptr<Stream> LocalServer::take(Stream* program) {
  auto it =
      std::find_if(programs_.begin(), programs_.end(), [program](const auto& owned) { return owned.get() == program; });
  CHECK(it != programs_.end());
  std::unique_ptr<Stream> stream = std::move(*it);
  programs_.erase(it);
  return stream;
}

void LocalServer::start_export(Stream* program, std::shared_ptr<Database> database) {
  // Sessions with replicas count their holds from 1.
  const auto work = std::make_shared<ExportWork>(std::move(database), ~next_export_++);
  start_session(program, [work] { return work->next(); });
}

void LocalServer::start_verify(Stream* program, const std::string& name) {
  const auto work = std::make_shared<VerifyWork>(node_, name);
  start_session(program, [work] { return work->next(); });
}

void LocalServer::start_session(Stream* program, ExportSession::Work work) {
  std::erase_if(exports_, [](const auto& session) { return session->ended(); });
  std::unique_ptr<Stream> stream = take(program);
  if (exports_.size() >= kExportsMax) {
    stream->write(as_bytes(local_error(Error(ErrorCode::kBusy, "too many exports are under way"))));
    return stream->finish();
  }
  exports_.push_back(ExportSession::start(threads_, std::move(stream), std::move(work)));
}

// `program` is one of programs_.
void LocalServer::start_task(Stream* program, const std::function<void(Done done)>& begin) {
  std::unique_ptr<Stream> stream = take(program);
  if (waiting_.size() >= kTasksMax) {
    stream->write(as_bytes(local_error(Error(ErrorCode::kBusy, "too many such requests are under way"))));
    return stream->finish();
  }
  const uint64_t id = next_task_++;
  // The program has ended its direction, and waits.
  stream->start({.on_data = [](ByteView) {},
                 .on_closed = [this, id](const Status&) { waiting_.erase(id); },
                 .on_peer_end = [] {}});
  waiting_[id] = std::move(stream);
  begin([this, id](const Result<std::string>& done) {
    const std::string reply = done.ok() ? kLocalOk + done.value() : local_error(done.error());
    threads_.loop.post([this, id, reply] {
      auto found = waiting_.find(id);
      if (found == waiting_.end()) return;
      found->second->write(as_bytes(reply));
      found->second->finish();
      waiting_.erase(found);
    });
  });
}

// On a worker, as it may take as long as the disk takes.
void LocalServer::start_delete(Stream* program, const std::string& name) {
  start_task(program, [this, name](Done done) {
    threads_.workers.post([this, name, done = std::move(done)] { done(delete_database(name)); });
  });
}

void LocalServer::ask_roles(const LocalRequest& request, Done done) {
  if (request.kind == LocalRequest::Kind::kPromote) return node_.requests().promote(request.argument == kForce, done);
  if (request.kind == LocalRequest::Kind::kHandoff) return node_.requests().hand_off(request.argument, done);
  std::istringstream in(request.argument);
  const std::vector<std::string> words(std::istream_iterator<std::string>(in), {});
  if (words.empty() || words[0] != "list") return node_.requests().change_cluster(words, done);
  if (words.size() == 1)
    return done("cluster " + hex16(node_.node_file().cluster()) + "\n" + lease_text(node_.reporter().lease_status()));
  JsonWriter json;
  write_lease(json.begin_object().key("cluster_id").value(hex16(node_.node_file().cluster())).key("lease"),
              node_.reporter().lease_status());
  done(json.end_object().take());
}

// Answers what is left to do for the program: the line with the path to unlink, or nothing.
Result<std::string> LocalServer::delete_database(const std::string& name) {
  TRY(check_database_name(name));
  if (!node_.is_primary()) return not_the_primary(node_, "delete '" + name + "'");
  FrontEnd* front_end = node_.front_end();
  if (!front_end) return Error(ErrorCode::kBusy, "the node is starting");
  const Options& options = node_.options();
  if (options.fuse_dir.empty()) {
    TRY(front_end->delete_database(name));
    return std::string();
  }
  std::shared_ptr<Database> database = node_.store().find(name);
  if (TRY(env_.files.exists(options.data_dir + "/db/" + name))) return options.fuse_dir + "/" + name + "\n";
  // The kernel would refuse to unlink a file that is not there.
  if (!database || database->state() != DatabaseState::kStopped) {
    return Error(ErrorCode::kNotFound, "there is no database '" + name + "'");
  }
  TRY(node_.catalog().delete_closed(*database));
  return std::string();
}

}  // namespace litefs
