#include "operations/context.h"

#include "base/json_writer.h"
#include "base/unit_text.h"

namespace litefs {
namespace {

Error needs_program(const std::string& what, const std::string& command) {
  return {ErrorCode::kUnsupported, "the library does not handle " + what + ": run 'litefs " + command + "'"};
}

}  // namespace

std::string done_json(const std::string& line, const std::vector<Transferred>& databases) {
  JsonWriter json;
  json.begin_object().key("done").value(line);
  if (!databases.empty()) json.key("databases").begin_array();
  for (const Transferred& db : databases) {
    json.begin_object().key("name").value(db.name).key("size_bytes").value(db.size_bytes);
    json.key("position").value(db.position).end_object();
  }
  if (!databases.empty()) json.end_array();
  return json.end_object().take();
}

std::string OperationContext::report(const std::string& name, uint64_t size_bytes, const std::string& position) {
  transferred.push_back({name, size_bytes, position});
  return name + ": " + size_text(size_bytes) + ", at " + position;
}

Result<std::shared_ptr<PastDatabase>> OperationContext::open_state(BackupReader& reader, const std::string& name,
                                                                   const RestorePoint& point,
                                                                   const RestoreProgress& progress) {
  return reader.open(name, point, progress);
}

Result<OperationContext::OpenDormant> OperationContext::open_dormant(const std::shared_ptr<PastDatabase>&,
                                                                     const std::string&) {
  return OpenDormant();
}

Result<uint64_t> OperationContext::unpack_files(const std::string&, const std::set<std::string>&, bool) {
  return needs_program("an application's files", "restore -all");
}

Result<std::vector<std::string>> OperationContext::keep_cursors(const PresentFiles&, const std::string&) {
  return needs_program("an application's files", "restore -all -into-cluster");
}

Status OperationContext::export_files(const std::string&, const std::string&) {
  return needs_program("kept directories", "kept export");
}

Status OperationContext::restore_files(const std::string&, const std::vector<std::string>&) {
  return needs_program("an application's files", "kept restore");
}

Status OperationContext::recover_litefs(FileSystem&, const std::string&, const LitefsFiles&) {
  return needs_program("LiteFS's data directories", "import");
}

}  // namespace litefs
