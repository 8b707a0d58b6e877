#include "node/local_server.h"

#include <algorithm>
#include <iterator>
#include <sstream>

#include "env/data_layout.h"
#include "node/verify_work.h"

namespace litefs {
namespace {

void reply_to(Stream& program, const Result<std::string>& answer) {
  program.write(as_bytes(answer.ok() ? kLocalOk + answer.value() : local_refusal(answer.error())));
  program.finish();
}

// Those that change something, or hand out a database's content.
bool is_audited(const LocalRequest& request) {
  using Kind = LocalRequest::Kind;
  if (request.kind == Kind::kCluster) return !request.argument.starts_with("list");
  return request.kind != Kind::kStatus && request.kind != Kind::kPosition && request.kind != Kind::kVerify &&
         request.kind != Kind::kKeeps;
}

}  // namespace

LocalServer::LocalServer(const NodeEnvironment& environment, const Options& options, const NodeThreads& threads,
                         const Handlers& handlers)
    : env_(environment), options_(options), threads_(threads), handlers_(handlers) {
  const bool has_local_files = options.fuse_other_files == OtherFiles::kLocal;
  if (has_local_files) file_counter_ = std::make_unique<WorkerPool>(env_.runtime, "file-counter", 1);
}

Status LocalServer::listen() {
  listener_ = TRY(threads_.loop.listen_unix(sockets_dir(options_.data_dir) + "/" + kStatusSocketName,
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
  using Kind = LocalRequest::Kind;
  const Result<LocalRequest> parsed = parse_local_request(line);
  if (!parsed.ok()) return reply_to(*program, parsed.error());
  const LocalRequest& request = parsed.value();
  if (is_audited(request)) env_.log.info("admin request").kv("request", line).kv("by", program->identity().local_user);
  const std::string& name = request.argument;
  switch (request.kind) {
    case Kind::kStatus:
      if (!file_counter_ || handlers_.disk.is_stalled()) return answer_status(program, line, std::nullopt);
      return file_counter_->post([this, program, line, alive] {
        const LocalFilesStatus local_files = count_local_files(env_.files, options_.data_dir);
        threads_.loop.post([this, program, line, alive, local_files] {
          if (!alive.expired()) answer_status(program, line, local_files);
        });
      });
    case Kind::kImport: return reply_to(*program, ask_catalog(request));
    case Kind::kPosition:
    case Kind::kKeeps:
    case Kind::kDelete:
      // On a worker, as it may take as long as the disk takes.
      return start_task(program, [&](const Done& done) {
        threads_.workers.post([this, request, done] { done(ask_catalog(request)); });
      });
    case Kind::kExport: return start_export(program, name);
    case Kind::kVerify: {
      const auto work = std::make_shared<VerifyWork>(handlers_.store, handlers_.catalog, name);
      return start_session(program, [work] { return work->next(); });
    }
    case Kind::kPromote:
    case Kind::kHandoff:
    case Kind::kApp:
    case Kind::kCluster: return start_task(program, [&](Done done) { ask_roles(request, std::move(done)); });
  }
}

Result<std::string> LocalServer::ask_catalog(const LocalRequest& request) const {
  const std::string& name = request.argument;
  if (request.kind == LocalRequest::Kind::kPosition) return handlers_.catalog.captured_position(name);
  if (request.kind == LocalRequest::Kind::kKeeps) {
    TRY(handlers_.catalog.check_keepable(name));
    return std::string();
  }
  if (request.kind == LocalRequest::Kind::kDelete) {
    const std::string path = TRY(handlers_.catalog.delete_named(name));
    return path.empty() ? "" : path + "\n";
  }
  TRY(handlers_.catalog.may_import(name));
  if (options_.program.serve.is_on) return kPlainPath + database_path(options_.data_dir, name) + "\n";
  return options_.fuse_dir.empty() ? "" : options_.fuse_dir + "/" + name + "\n";
}

void LocalServer::answer_status(Stream* program, const std::string& line, std::optional<LocalFilesStatus> local_files) {
  NodeStatus status = handlers_.reporter.status_on_loop();
  status.local_files = std::move(local_files);
  program->write(as_bytes(status_reply(std::move(status), line, env_.clock.wall_ms())));
  program->finish();
}

void LocalServer::start_export(Stream* program, const std::string& name) {
  const std::shared_ptr<Database> database = handlers_.store.find(name);
  if (!database) return reply_to(*program, Error(ErrorCode::kNotFound, "there is no database '" + name + "'"));
  if (const Status shown = ExportSource::check_shown(*database); !shown.ok()) return reply_to(*program, shown.error());
  // Sessions with replicas count their holds from 1.
  const auto work = std::make_shared<ExportSource>(database, ~next_export_++);
  start_session(program, [work] { return work->next(); });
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

void LocalServer::start_session(Stream* program, ExportSession::Work work) {
  std::erase_if(exports_, [](const auto& session) { return session->ended(); });
  std::unique_ptr<Stream> stream = take(program);
  if (exports_.size() >= kExportsMax) {
    return reply_to(*stream, Error(ErrorCode::kBusy, "too many exports are under way"));
  }
  exports_.push_back(ExportSession::start(threads_, std::move(stream), std::move(work)));
}

// `program` is one of programs_.
void LocalServer::start_task(Stream* program, const std::function<void(Done done)>& begin) {
  std::unique_ptr<Stream> stream = take(program);
  if (waiting_.size() >= kTasksMax) {
    return reply_to(*stream, Error(ErrorCode::kBusy, "too many such requests are under way"));
  }
  const uint64_t id = next_task_++;
  // The program has ended its direction, and waits.
  stream->start({.on_data = [](ByteView) {},
                 .on_closed = [this, id](const Status&) { waiting_.erase(id); },
                 .on_peer_end = [] {}});
  waiting_[id] = std::move(stream);
  begin([this, id](const Result<std::string>& done) {
    threads_.loop.post([this, id, done] {
      auto found = waiting_.find(id);
      if (found == waiting_.end()) return;
      reply_to(*found->second, done);
      waiting_.erase(found);
    });
  });
}

void LocalServer::ask_roles(const LocalRequest& request, Done done) {
  if (request.kind == LocalRequest::Kind::kPromote) return handlers_.roles.promote(request.argument == kForce, done);
  if (request.kind == LocalRequest::Kind::kHandoff) return handlers_.roles.hand_off(request.argument, done);
  if (request.kind == LocalRequest::Kind::kApp) return handlers_.roles.control_application(request.argument, done);
  std::istringstream in(request.argument);
  const std::vector<std::string> words(std::istream_iterator<std::string>(in), {});
  if (words.empty() || words[0] != "list") return handlers_.roles.change_cluster(words, done);
  if (words.size() == 1)
    return done("cluster " + hex16(handlers_.node_file.cluster()) + "\n" +
                lease_text(handlers_.reporter.lease_status()));
  JsonWriter json;
  write_lease(json.begin_object().key("cluster_id").value(hex16(handlers_.node_file.cluster())).key("lease"),
              handlers_.reporter.lease_status());
  done(json.end_object().take());
}

}  // namespace litefs
