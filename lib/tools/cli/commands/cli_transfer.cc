#include "tools/cli/commands/cli_transfer.h"

#include "base/text.h"
#include "migrate/migrate.h"
#include "operations/transfer/delete.h"
#include "operations/transfer/export.h"
#include "operations/transfer/http_transfer.h"
#include "operations/transfer/import.h"
#include "operations/transfer/undelete.h"
#include "tools/daemon/cli_config.h"

namespace litefs {

Result<int> import_command(CliCall& call) {
  std::vector<std::string> words = call.words();
  if (call.has("name")) words.push_back(call.value("name"));
  if (words.size() != 2) return call.wrong("import takes a file and a database's name");
  ImportRequest request{.file = words[0], .name = words[1]};
  request.stay = stay_of_replaced(call.has("keep") || call.has("after"));
  if (call.has("after")) {
    request.after = call.value("after");
    if (request.after.empty()) return call.wrong("-after takes TXID/CHECKSUM, or none");
  }
  request.wait = TRY(call.duration("wait", request.wait));
  return call.work(call.out(), [&](FileSystem& files, CommandContext& context) {
    if (context.node.is_remote()) return upload_database(files, request, context);
    return import_database(files, request, context);
  });
}

Result<int> export_command(CliCall& call) {
  std::vector<std::string> words = call.words();
  if (call.has("name")) words.insert(words.begin(), call.value("name"));
  if (words.size() != 2) return call.wrong("export takes a database's name and a file");
  // LiteFS replaces the file, and its users' nightly backups rely on that.
  const ExportRequest request{.name = words[0], .file = words[1], .force = call.has("force") || call.has("name")};
  return call.work(request.file == "-" ? call.err() : call.out(), [&](FileSystem& files, CommandContext& context) {
    return export_database(files, request, context);
  });
}

Result<int> delete_command(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("delete takes a database's name");
  return call.work(call.out(), [&](FileSystem& files, CommandContext& context) -> Result<std::string> {
    const std::string& name = call.words()[0];
    TRY(context.node.check_named());
    if (context.node.is_remote())
      return post_command("/delete?name=" + percent_encode(name) + (call.has("force") ? "&force=true" : ""), context);
    return delete_confirmed(files, name, call.has("force"), context);
  });
}

Result<int> undelete_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const bool has_name = !words.empty() && !words[0].empty();
  if (call.has("all") ? !words.empty() : !has_name || words.size() > 2) {
    return call.wrong("undelete takes a database's name, or -all");
  }
  TRY(call.exclude({"all", "force"}));
  UndeleteRequest request{
      .name = has_name ? words[0] : "", .id = words.size() == 2 ? words[1] : "", .force = call.has("force")};
  request.wait = TRY(call.duration("wait", request.wait));
  return call.work(call.out(), [&](FileSystem& files, CommandContext& context) -> Result<std::string> {
    TRY(context.node.check_named());
    if (!context.node.is_remote()) return undelete_databases(files, request, context);
    const std::string one = "name=" + percent_encode(request.name) + "&id=" + percent_encode(request.id);
    return post_command("/undelete?" + (has_name ? one : "all=true") + (request.force ? "&force=true" : ""), context);
  });
}

Result<int> erase_command(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("erase takes a database's name");
  std::string target = "/erase?name=" + percent_encode(call.words()[0]);
  if (call.has("force")) target += "&force=true";
  if (call.has("local")) target += "&local=true";
  const char* separator = "&skip=";
  for (const std::string& node : call.values("skip")) target += std::exchange(separator, ",") + percent_encode(node);
  return call.work(call.out(), [&](FileSystem&, CommandContext& context) -> Result<std::string> {
    TRY(context.node.check_named());
    return post_command(target, context);
  });
}

Result<int> migrate_command(CliCall& call) {
  const std::string to = call.value("to-litefs");
  if (call.words().size() != (to.empty() ? 1u : 0u)) return call.wrong("migrate takes one directory");
  MigrateRequest request{.directory = absolute_path(to.empty() ? call.words()[0] : to),
                         .out = call.has("json") ? call.err() : call.out()};
  request.wait = TRY(call.duration("wait", request.wait));
  return call.work(call.out(), [&](FileSystem& files, CommandContext& context) {
    return to.empty() ? migrate_from_litefs(files, request, context) : migrate_to_litefs(files, request, context);
  });
}

}  // namespace litefs
