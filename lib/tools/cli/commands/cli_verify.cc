#include "tools/cli/commands/cli_verify.h"

#include <string>

#include "base/text_table.h"
#include "base/unit_text.h"
#include "db/state/paths.h"
#include "operations/verify.h"
#include "tools/cli/commands/backup_flags.h"

namespace litefs {
namespace {

std::string verified_text(const VerifiedDatabase& database) {
  const std::string name = printable(database.name) + ": ";
  if (database.is_ok) return name + "ok, " + size_text(database.checked_bytes) + ", at " + database.position + "\n";
  std::string text;
  if (!database.error.empty()) text = name + "not verified: " + printable(database.error) + "\n";
  if (database.damage.empty()) return text;
  return text + name + "damaged: " + database.damage + "\n" +
         (database.is_replica
              ? "  this replica repairs it as soon as it reaches the primary\n"
              : "  this primary repairs it from its change log or from a replica; run 'litefs verify' again\n"
                "  if the damage stays, run 'litefs restore -into-cluster' or 'litefs import'\n");
}

std::string outside_change_text(const VerifiedDatabase& database) {
  if (database.changed_outside_after.empty()) return "";
  return printable(database.name) + ": its file was changed past the node after " +
         printable(database.changed_outside_after) +
         ", and the difference became a transaction\n"
         "  if it was damage, 'litefs kept list' on a replica shows the state before; or import a backup\n";
}

}  // namespace

Result<int> verify_command(CliCall& call) {
  if (call.words().size() > 1) return call.wrong("verify takes at most one database's name");
  const std::string name = call.words().empty() ? "" : call.words()[0];
  if (!call.words().empty()) TRY(check_database_name(name));
  std::string found;  // is shown when the progress bar has gone
  bool is_ok = true;
  const auto take = [&](const VerifiedDatabase& database) {
    is_ok = is_ok && database.is_ok;
    found += call.has("json") ? (found.empty() ? "" : ",") + database.json
                              : verified_text(database) + outside_change_text(database);
  };
  const Result<bool> verified =
      until_signal<bool>(call, TRY(call.node()), [&](FileSystem&, CommandContext& context) -> Result<bool> {
        TRY(verify_databases(name, context, take));
        return is_ok;
      });
  if (!call.has("json")) call.out() << found << std::flush;
  if (!verified.ok()) return verified.error();
  if (call.has("json")) {
    call.out() << R"({"ok":)" << (is_ok ? "true" : "false") << R"(,"databases":[)" << found << "]}\n";
  } else if (found.empty()) {
    call.out() << "there are no databases\n";
  }
  return is_ok ? 0 : kExitFailure;
}

}  // namespace litefs
