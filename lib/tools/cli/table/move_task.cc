#include "tools/cli/commands/cli_transfer.h"
#include "tools/cli/table/tasks.h"

namespace litefs {
namespace {

CliCommand import_entry() {
  return {
      .name = "import",
      .summary = "make a SQLite file the content of a database",
      .forms = {"FILE NAME", "-name NAME FILE"},
      .about = R"(Makes the SQLite database FILE the content of the database NAME, on the primary, as one
transaction that replicas get like any other. NAME is made, or replaced as a whole; its journal mode stays, and a
new one gets FILE's. FILE may be - for standard input. It is checked first (PRAGMA integrity_check) and never
changed; a -wal or -journal beside it is taken into account. The state that it replaces is kept for a while:
'litefs kept list' shows it, and 'litefs kept restore' brings it back.

Applications may have NAME open. In WAL, readers keep their snapshot and then see the new content, and only a writer
is waited for; in the other modes readers too. Where the page size differs and NAME is in WAL, nobody else may have
it open.)",
      .terms = {{"-name NAME", "the database, as LiteFS takes it"},
                {"-keep", "keep the replaced state until you remove it"},
                {"-after POSITION", "as -keep, but only if NAME is still at TXID/CHECKSUM; none: if it does not exist"},
                kWaitFlag,
                kConfigFlag,
                kDataFlag,
                kUrlFlag,
                kJsonFlag},
      .notes = R"(With -url, a file in WAL mode or from a pipe is first copied to $TMPDIR, which needs room for
twice its size. The node then waits 30 seconds for applications, and -wait has no effect on that.)",
      .run = import_command};
}

CliCommand export_entry() {
  return {.name = "export",
          .summary = "copy a database, as of one moment, to a SQLite file",
          .forms = {"NAME FILE", "-name NAME FILE"},
          .about = R"(Copies the database NAME to FILE, a plain SQLite file, in the state of one position, which is
printed (TXID/CHECKSUM). Runs on the primary and on replicas; applications go on meanwhile. FILE may be - for
standard output.)",
          .terms = {{"-force", "replace FILE if it exists"},
                    {"-name NAME", "the database, as LiteFS takes it; as there, FILE is replaced if it exists"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .notes = R"(A file is replaced only after the new copy is complete and verified, and never if a -wal or
-journal lies beside it.)",
          .run = export_command};
}

CliCommand delete_entry() {
  return {.name = "delete",
          .summary = "delete a database, here and on the replicas",
          .forms = {"NAME"},
          .about = R"(Deletes the database NAME on the primary, and so on every node. If a process has it open, the
command fails and names that process. It works for a stopped database, too. 'litefs kept restore' brings the
database back.)",
          .terms = {{"-force", "also if its last state cannot be kept"}, kConfigFlag, kDataFlag, kUrlFlag, kJsonFlag},
          .run = delete_command};
}

CliCommand erase_entry() {
  return {.name = "erase",
          .summary = "destroy all copies of a deleted database, on the nodes and in the backup",
          .forms = {"-force NAME"},
          .about = R"(Removes the content of the deleted database NAME from the backup, and from each node's change log,
kept copies and feed. Nothing brings it back. Run it on the primary. If a node or the store has not done its part, the
command fails and names it; run the command again then.

It does not reach exports, a bucket's old versions, read replicas that are away, or nodes that only follow the bucket.
Nor does it change the history of the files in files.dir, and it fails while that may hold NAME.)",
          .terms = {{"-force", "confirm it; without this nothing is changed"},
                    {"-local", "erase only on this node, which may be a replica"},
                    {"-skip NODE", "leave out this node, as the error names it, or .litefs-files; may be repeated"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .run = erase_command};
}

CliCommand migrate_entry() {
  return {.name = "migrate",
          .summary = "bring in a LiteFS data directory, or write one",
          .forms = {"DIR", "-to-litefs DIR"},
          .about = R"(Brings in every database of DIR, the data directory of a LiteFS that does not run, as LiteFS
committed it last; or makes DIR, a data directory for LiteFS, of the databases of the running node. What LiteFS has
written is never changed. Each database is checked, and is in as a whole or not at all. This can be run again: what
is there already is left alone.

The node may run if it is the primary, and not embedded. Where none runs, the next start takes the databases up.
Stop the applications before you change over.)",
          .terms = {{"-to-litefs DIR", "write this directory, which must not exist"},
                    kWaitFlag,
                    kConfigFlag,
                    kDataFlag,
                    kJsonFlag},
          .run = migrate_command};
}

}  // namespace

CliTask move_task() {
  return {.title = "Move databases in and out",
          .commands = {import_entry(), export_entry(), delete_entry(), erase_entry(), migrate_entry()},
          .main_count = 2};
}

}  // namespace litefs
