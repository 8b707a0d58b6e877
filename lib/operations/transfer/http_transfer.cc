#include "operations/transfer/http_transfer.h"

#include "base/text_table.h"
#include "db/state/page_hashes.h"
#include "db/state/paths.h"
#include "operations/client/temporary_directory.h"
#include "operations/transfer/import_source.h"

namespace litefs {
namespace {

constexpr size_t kUploadStepBytes = 1u << 20;
constexpr const char* kPositionField = "Litefs-Position";

HttpPatience transfer_patience(OperationContext& context) {
  return {.silence_max = HttpPatience::kLong, .check = [&context] { return context.check_interrupted(); }};
}

// Answers the path of a file that is the source by itself, for as long as that is open.
Result<std::string> whole_file_of(SourceDatabase& source, const std::string& directory, OperationContext& context) {
  // The source's read transaction keeps writers out.
  if (!source.is_wal()) return source.connection().path();
  const std::string path = directory + "/whole";
  WorkStep progress(context, "reading " + source.shown_name());
  const auto go_on = [&](uint64_t pages) {
    progress.update(pages * source.page_size(), source.size_bytes());
    return context.check_interrupted();
  };
  TRY(source.connection().copy_to(path, go_on));
  return path;
}

// Answers its size.
Result<uint64_t> receive_whole_file(File& file, BlockingHttp& call, WorkStep&& progress) {
  for (uint64_t at = 0;;) {
    const ByteView part = TRY(call.read());
    if (part.empty()) return at;
    TRY(file.write_at(at, part));
    at += part.size();
    progress.update(at, call.body_bytes().value_or(0));
  }
}

Result<Checksum> checksum_of_copy(File& file, uint64_t size_bytes, OperationContext& context) {
  uint8_t first[kDatabaseHeaderBytes];
  TRY(file.read_exactly(0, first));
  const uint32_t page_size = TRY(DatabaseHeader::parse(first)).page_size;
  WorkStep progress(context, "checking the copy");
  const auto read = [&](Pgno pgno, MutableByteView page) -> Status {
    const uint64_t at = uint64_t{pgno - 1} * page_size;
    if (at % kUploadStepBytes == 0) TRY(context.check_interrupted());
    progress.update(at, size_bytes);
    return file.read_exactly(at, page);
  };
  const auto size_pages = static_cast<Pgno>((size_bytes + page_size - 1) / page_size);
  return hash_pages(page_size, size_pages, read, [](auto&&...) { return Status(); });
}

}  // namespace

Result<bool> send_import(File& file, uint64_t size_bytes, const ImportRequest& request, BlockingHttp& call,
                         const std::function<void(uint64_t)>& progress) {
  const std::string route = !request.after.empty()  ? "/kept/continue?after=" + percent_encode(request.after) + "&"
                            : request.stay == ReplacedState::Stay::kUntilRemoved ? "/kept/import?"
                                                    : "/import?";
  TRY(call.begin("POST", route + "name=" + percent_encode(request.name), size_bytes));
  Bytes buffer;
  for (uint64_t at = 0; at < size_bytes; at += buffer.size()) {
    progress(at);
    buffer.resize(std::min<uint64_t>(kUploadStepBytes, size_bytes - at));
    TRY(file.read_exactly(at, buffer));
    if (!TRY(call.send(buffer))) return false;
  }
  return true;
}

Result<std::string> upload_database(FileSystem& files, const ImportRequest& request, OperationContext& context) {
  return upload_database(files, request, context.node, context);
}

Result<std::string> upload_database(FileSystem& files, const ImportRequest& request, NodeClient& node,
                                    OperationContext& context) {
  TRY(check_database_name(request.name));
  TemporaryDirectory temporary;
  const std::string directory = TRY(temporary.make("import"));
  std::unique_ptr<ImportSource> source = TRY(ImportSource::open(files, request.file, directory, request.wait, context));
  const std::string shown = source->database().shown_name();
  const uint64_t size_bytes = source->database().size_bytes();
  const std::string path = TRY(whole_file_of(source->database(), directory, context));
  const std::unique_ptr<File> file = TRY(files.open(path, OpenMode::kReadOnly));
  BlockingHttp call(transfer_patience(context));
  TRY(node.connect(call));
  std::optional<WorkStep> progress(std::in_place, context, "sending " + shown);
  const bool is_sent =
      TRY(send_import(*file, size_bytes, request, call, [&](uint64_t at) { progress->update(at, size_bytes); }));
  progress.reset();
  source.reset();
  if (const Status answered = call.answer(); !answered.ok()) {
    const ErrorCode code = answered.error().code();
    if (!is_sent || (code != ErrorCode::kUnavailable && code != ErrorCode::kCancelled)) return answered.error();
    return Error(code, answered.error().message() + "; '" + request.name + "' is as it was, or wholly the new one");
  }
  return "imported " + shown + " as " +
         context.report(request.name, size_bytes, printable(call.header(kPositionField)));
}

Result<std::string> download_database(const std::string& name, File& file, OperationContext& context) {
  BlockingHttp call(transfer_patience(context));
  TRY(context.node.call(call, "GET", "/export?name=" + percent_encode(name)));
  const std::string position = printable(call.header(kPositionField));
  if (position.empty())
    return Error(ErrorCode::kUnsupported, "the answer names no position: is that a node of liblitefs?");
  const uint64_t size_bytes = TRY(receive_whole_file(file, call, {context, "exporting " + name}));
  const Checksum checksum = TRY(checksum_of_copy(file, size_bytes, context));
  if (!position.ends_with("/" + hex16(checksum.value))) {
    return Error(ErrorCode::kCorrupt, "the copy of '" + name + "' was damaged on its way, and is not kept: try again");
  }
  TRY(file.sync());
  return position;
}

Status download_file(const std::string& target, const std::string& name, File& file, OperationContext& context) {
  BlockingHttp call(transfer_patience(context));
  TRY(context.node.call(call, "GET", target));
  TRY(receive_whole_file(file, call, {context, "exporting " + name}));
  return file.sync();
}

Result<std::string> post_command(const std::string& target, OperationContext& context) {
  const Result<std::string> reply = context.node.fetch("POST", target, transfer_patience(context));
  if (!reply.ok() && reply.error().code() == ErrorCode::kCancelled)
    return Error(ErrorCode::kCancelled, "interrupted; the node may still finish the command");
  const Json answer = TRY(parse_answer(TRY(reply)));
  if (answer["done"].is_null()) return Error(ErrorCode::kCorrupt, "the answer does not say that it is done");
  for (const Json& database : answer["databases"].items())
    context.report(database["name"].text(), database["size_bytes"].number(), database["position"].text());
  return printable(answer["done"].text());
}

}  // namespace litefs
