#include "operations/kept/kept_restore.h"

#include <algorithm>

#include "base/text.h"
#include "config/values.h"
#include "db/state/paths.h"
#include "operations/client/sync_mark.h"
#include "operations/client/temporary_directory.h"
#include "operations/kept/kept_export.h"
#include "operations/transfer/http_transfer.h"
#include "operations/transfer/reimport.h"

namespace litefs {
namespace {

class KeptRestorer {
 public:
  KeptRestorer(FileSystem& files, const KeptCopy& copy, const KeptRestore& request, OperationContext& context)
      : files_(files),
        copy_(copy),
        request_(request),
        context_(context),
        name_(request.name.empty() ? copy.name : request.name),
        is_files_(copy.kind == KeptCopy::Kind::kFiles) {}

  Result<std::string> run() {
    if (is_files_ && !request_.name.empty())
      return Error(ErrorCode::kInvalid, "files are restored to their own names; 'litefs kept export' takes another");
    if (!is_files_) TRY(check_database_name(name_));
    NodeClient& node = context_.node;
    const Json status = TRY(node.summary());
    if (status["role"].text() != "primary") return send_to_primary(status["primary"]["url"].text());
    const std::vector<KeptCopy> before = TRY(list_kept_copies(files_, node));
    if (node.is_remote()) {
      TRY(post_command("/kept/restore?id=" + percent_encode(copy_.id) + "&name=" + percent_encode(request_.name),
                       context_));
    } else {
      TRY(is_files_ ? restore_files(status["files"]["directories"]) : import_here());
    }
    return done_text(node, before);
  }

 private:
  Result<ImportRequest> export_for_import() {
    const std::string file = TRY(temporary_.make("kept")) + "/copy-" + percent_encode(copy_.id);
    TRY(export_kept_copy(files_, copy_, {file, {.bases = request_.bases}, true}, context_));
    ImportRequest import{
        .file = file, .name = name_, .wait = request_.wait, .stay = ReplacedState::Stay::kUntilRemoved};
    // A lost state may have got its checksum from a file that was already damaged.
    if (copy_.kind == KeptCopy::Kind::kLost) return import;
    const std::string& id = copy_.state_id;
    if (Checksum sum; read_number(id.substr(id.find('-') + 1), 16, sum.value)) import.checksum = sum;
    return import;
  }

  Status import_here() {
    const ImportRequest import = TRY(export_for_import());
    // A database that exists keeps its permissions. The files of a lost state do not have those of their database.
    std::optional<Permissions> permissions;
    if (!TRY(files_.exists(DatabasePaths(context_.node.data_dir(), name_).database()))) {
      const bool has_own = copy_.kind != KeptCopy::Kind::kLost && !copy_.is_directory();
      const Result<FileInfo> model =
          files_.info(has_own ? copy_.path : DatabasePaths(context_.node.data_dir(), copy_.name).database());
      if (model.ok()) permissions = model.value().permissions();
    }
    const SharedDirectory directory = TRY(find_databases_directory(files_, context_.node));
    const std::string warning = TRY(reimport_database(files_, import, directory, permissions, context_));
    if (!warning.empty()) context_.warn(warning);
    return {};
  }

  Status restore_files(const Json& directories) {
    std::vector<std::string> roots;
    for (const Json& directory : directories.items()) roots.push_back(directory.text());
    SyncMark mark(context_.node);
    TRY(context_.restore_files(copy_.path, roots));
    const Status synced = mark.wait();
    return synced.ok() ? synced : synced.error().with_context("the files are restored here, but not confirmed");
  }

  Result<std::string> send_to_primary(const std::string& url) {
    if (is_files_) {
      return Error(ErrorCode::kReadOnly,
                   "this node is not the primary. Run 'litefs promote' here first, or copy what "
                   "'litefs kept export' writes to the primary");
    }
    // A client must not reach the primary with this node's rights.
    if (context_.serves_client) return Error(ErrorCode::kReadOnly, "this node is not the primary");
    if (url.empty()) return Error(ErrorCode::kUnavailable, "this node knows no primary now; see 'litefs status'");
    NodeClient primary("", TRY(parse_http_url(url)));
    primary.set_login(request_.login);
    primary.set_check([this] { return context_.check_interrupted(); });
    const Result<std::vector<KeptCopy>> before = list_kept_copies(files_, primary);
    if (!before.ok()) return before.error().with_context("ask the primary");
    TRY(upload_database(files_, TRY(export_for_import()), primary, context_));
    return done_text(primary, before.value());
  }

  // The state that was replaced is the copy that the primary has not had before.
  std::string done_text(NodeClient& primary, const std::vector<KeptCopy>& before) {
    std::string text = "restored " + (is_files_ ? "the files of " : name_ + " from ") + copy_.id;
    const std::string flag =
        primary.is_remote() ? " -url " + shell_word(primary.url()) : " -data " + shell_word(primary.data_dir());
    const Result<std::vector<KeptCopy>> after = list_kept_copies(files_, primary);
    if (!after.ok()) return text + "\n'litefs kept list" + flag + "' shows the state before";
    for (const KeptCopy& copy : after.value()) {
      const bool fits = is_files_ ? copy.kind == KeptCopy::Kind::kFiles
                                  : copy.kind == KeptCopy::Kind::kReplaced && !copy.expires && copy.name == name_;
      if (!fits || std::ranges::count(before, copy.id, &KeptCopy::id) != 0) continue;
      text.append("\nthe state before is kept; to bring it back:\n  litefs kept restore").append(flag);
      text.append(" ").append(copy.id);
    }
    return text;
  }

  FileSystem& files_;
  const KeptCopy& copy_;
  const KeptRestore& request_;
  OperationContext& context_;
  const std::string name_;
  const bool is_files_;
  TemporaryDirectory temporary_;
};

}  // namespace

Result<std::string> restore_kept_copy(FileSystem& files, const KeptCopy& copy, const KeptRestore& request,
                                      OperationContext& context) {
  return KeptRestorer(files, copy, request, context).run();
}

}  // namespace litefs
