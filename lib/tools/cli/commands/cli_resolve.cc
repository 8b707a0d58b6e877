#include "tools/cli/commands/cli_resolve.h"

#include <string>

#include "backup/bootstrap/conflict.h"

namespace litefs {

Result<int> resolve_command(CliCall& call) {
  if (call.words().size() != 1) return call.wrong("resolve takes the path of one database");
  const std::string kept = call.value("keep");
  if (kept != "file" && kept != "backup") return call.wrong("resolve needs '-keep file' or '-keep backup'");
  TRY(note_choice(*posix_file_system(), call.words()[0], kept == "file" ? OnConflict::kFile : OnConflict::kBackup));
  call.show_done(call.out(), "if the next start has to choose, it goes on from the " + kept);
  return 0;
}

}  // namespace litefs
