#include "tools/cli/commands/cli_change_log.h"
#include "tools/cli/commands/cli_changes.h"
#include "tools/cli/commands/cli_databases.h"
#include "tools/cli/commands/cli_events.h"
#include "tools/cli/commands/cli_page.h"
#include "tools/cli/commands/cli_status.h"
#include "tools/cli/commands/cli_sync.h"
#include "tools/cli/commands/cli_verify.h"
#include "tools/cli/commands/doctor.h"
#include "tools/cli/table/tasks.h"

namespace litefs {
namespace {

CliCommand status_entry() {
  return {.name = "status",
          .summary = "show the node, its application and any problems",
          .forms = {"[NAME]"},
          .about = R"(Shows the node's role, its application, its databases and the nodes connected to it. It names
each current problem with its remedy, and prints the last events of the cluster's timeline.

With more than 40 databases it shows a summary, and those that need attention.)",
          .terms = {kPatternWord,
                    {"-page N", "40 of all databases, by name"},
                    {"-timeline", "print all events of the timeline"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    {"-json", "print JSON, with every database that matches"}},
          .notes = R"(The exit code:

  0  the node serves, and a replica has caught up
  1  no node runs
  3  the node is starting, or its primary refuses it
  4  the application is down on all nodes, or no primary is elected

With -json such an outage is in the key outage, and does not change the exit code.)",
          .run = status_command};
}

CliCommand page_entry() {
  return {.name = "page",
          .summary = "print a link to the status page",
          .forms = {""},
          .about = R"(Prints a link that opens the running node's status page in a browser.

If the node has TLS, the link contains a token of the role status. Until it expires, whoever has the link can see the
status, but can neither read nor change a database. With -url, making that token needs the secret or an admin's
token.)",
          .terms = {{"-expires DURATION", "how long the link works, at most 24h (15m)"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .notes = R"(With -json it prints url and expires.)",
          .takes = CliCommand::Takes::kNothing,
          .run = page_command};
}

CliCommand doctor_entry() {
  return {.name = "doctor",
          .summary = "check the machine, the node, its peers or a bucket",
          .forms = {"", "-store [URL]"},
          .about = R"(Checks the set-up, and says what to do about each warning and problem. The node may run or
not. Exits with 1 if it finds a problem; warnings do not count. Without -store it changes nothing.

If no node runs, it checks its own capabilities and limits, so run it as the node's user and in the node's
container. With -url it leaves out this machine.)",
          .terms = {kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    {"-serve", "check for 'litefs serve', even if the configuration has fuse.dir"},
                    {"-mount", "check for 'litefs mount', even if it has none"},
                    {"-store", "try all that a node needs of the store at URL, or of backup.url"},
                    kEndpointFlag,
                    kRegionFlag,
                    kPathStyleFlag,

                    kJsonFlag},
          .notes = R"(What it looks at:

    configuration   errors in the file
    node            whether it runs, is ready and has a primary
    limits, user    open files, inotify, the rights of the configured user
    data directory  data of LiteFS or of a later release, damaged files
    file system     writable, persistent, local; locks; free bytes and inodes
    clock           whether it is synchronized
    ports           free before a start, and answering after it
    security        TLS, readable secrets, certificates that end in 14 days
    backup          access, key, owner, damage, gaps, a lag over 5 minutes
    databases       those that are not ready, and lost states
    durability      what can be lost, writers without the preloaded library
    peers, lease    answers, secret, cluster, version, a second primary

For a mount it also checks the kernel, the capabilities and the mount point, and makes a trial mount elsewhere.

With TLS it logs in to the peers with the secret or with -token. With neither, it checks only that they answer, and
their certificates if it knows the authority.

With -store it tries only what the backup and the lease need of the store: writes, ranges, listings, conditional
writes in a race, an object of 32 MB, deletes, the clock and the latency. That takes about 2,200 requests and at
most seven minutes. It works in a new folder trial-ID below the URL and removes that folder, so it is safe beside a
running node.)",
          .run = doctor_command};
}

CliCommand list_entry() {
  return {.name = "list",
          .summary = "list the databases",
          .forms = {"[NAME]"},
          .about = R"(Lists all databases of the running node, a line each: size, position, state, lag, the size of
the change log, and the number of its lost states.)",
          .terms = {kPatternWord, {"-names", "nothing but their names"}, kConfigFlag, kDataFlag, kUrlFlag, kJsonFlag},
          .run = list_command};
}

CliCommand events_entry() {
  return {
      .name = "events",
      .summary = "follow transactions and changes of the primary",
      .forms = {"[NAME]"},
      .about = R"(Prints a line for each transaction (time, position, the database's size and name) and for each
change of the primary, until it is interrupted. When the node goes away, it connects again and goes on where it was.
Where transactions are left out, the next line says 'after a gap'.)",
      .terms = {kPatternWord,
                {"-since NAME:POSITION", "begin behind this TXID or position of a database; may be given for several"},
                {"-n N", "end after N transactions"},
                kConfigFlag,
                kDataFlag,
                kUrlFlag,
                {"-json", "an object a line, as the node's /events has them"}},
      .notes = R"(The node must run when the command starts. After a reconnection it can catch up on about 800
databases, changed ones first, and says if there were more. It does not show a database that was both created and
deleted meanwhile.)",
      .run = events_command};
}

CliCommand changes_entry() {
  return {
      .name = "changes",
      .summary = "follow the changed rows, or post them to a webhook",
      .forms = {"NAME"},
      .about = R"(Prints a line of JSON for each row that is inserted, updated or deleted in the database NAME,
and one for each commit. NAME must be in the node's changes.databases. If the node goes away, the command connects again
and resumes. It prints a transaction only when it has all of it, and holds a large one in TMPDIR until then.)",
      .terms = {{"-since POSITION", "begin after this TXID/CHECKSUM, instead of now"},
                {"-snapshot", "send all rows if there is no position, or the node cannot resume it"},
                {"-cursor FILE", "resume at the position in this file, and keep it current"},
                {"-table TABLE", "only this table or pattern; may be repeated"},
                {"-no-follow", "end at the present"},
                {"-format FORMAT", "json, which is the default, or debezium"},
                {"-skip-truncates", "leave out Debezium's op t, at which readers such as Flink's fail"},
                {"-post URL", "post the events as JSON arrays, in order and at least once; needs -cursor"},
                {"-batch N", "post at most N events and N kB in one request (100)"},
                {"-timeout DURATION", "how long the webhook may be silent before a retry (30s)"},
                {"-retry-for DURATION", "give up if the node or the webhook fails so long (never; 1m with -no-follow)"},
                kConfigFlag,
                kDataFlag,
                kUrlFlag},
      .notes = R"(If the cursor's file does not exist, -since or -snapshot must say where to begin. The variable
LITEFS_POST_TOKEN is sent to the webhook as a bearer token. If it has a space, it is the whole Authorization header.

  litefs changes app.db -table orders
  litefs changes app.db -snapshot -cursor cursor -post http://search/rows)",
      .run = changes_command};
}

CliCommand position_entry() {
  return {.name = "position",
          .summary = "print where a database stands",
          .forms = {"NAME"},
          .about = R"(Prints the position of the database NAME, TXID/CHECKSUM in hex, with all that was committed on
this node before. Equal positions mean equal content.)",
          .terms = {kConfigFlag, kDataFlag, kUrlFlag, kJsonFlag},
          .run = position_command};
}

CliCommand wait_entry() {
  return {.name = "wait",
          .summary = "wait for the node, or for a position of a database",
          .forms = {"", "NAME POSITION"},
          .about = R"(Waits until applications can use the node. With NAME and POSITION, it waits until they can
read that position there, and prints the database's position. The node may start or restart meanwhile. Exits with 1
after the timeout.)",
          .terms = {{"POSITION", "TXID or TXID/CHECKSUM, in hex, as 'litefs position' prints it"},
                    {"-timeout DURATION", "how long to wait (30s)"},
                    {"-role ROLE", "until the node is this: primary or replica"},
                    {"-max-lag DURATION", "until a replica is no further behind than this"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .notes = R"(To read on a replica what was just written on db1:

  litefs wait app.db $(litefs position -url http://db1:20202 app.db))",
          .run = wait_command};
}

CliCommand sync_entry() {
  return {.name = "sync",
          .summary = "wait until all commits are durable",
          .forms = {"", "-wait [DB_PATH]"},
          .about = R"(Waits until everything that is committed on this primary has reached durability.level. It is
for programs whose results do not pass the proxy. Exits with 1 if that fails, or if the node has set writes aside
since the calling job began. Repeat the job then. The command has to guess when the job began:
'litefs run -sync' knows.)",
          .terms = {{"-timeout DURATION", "how long to wait (durability.timeout)"},
                    {"-wait", "as in Litestream: do what 'litefs backup sync' does, for the database at DB_PATH"},
                    {"-socket PATH", "has no effect: without a configuration, the node is found by DB_PATH"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .notes = R"(For example:

  ./import-orders && litefs sync && ./send-receipts)",
          .run = sync_command};
}

CliCommand verify_entry() {
  return {.name = "verify",
          .summary = "check the pages of databases against their checksums",
          .forms = {"[NAME]"},
          .about = R"(Has the running node read each page of the database NAME, or of all databases, and compare it
with its checksum. Applications go on meanwhile. Exits with 1 if a database is damaged, or could not be verified. A
replica then repairs itself from the primary.)",
          .terms = {kConfigFlag, kDataFlag, kUrlFlag, kJsonFlag},
          .notes = R"(Nodes that pass at the same position have the same pages. A primary repairs itself from its
change log or from a replica.

If the primary's file was changed without SQLite and that became a transaction, verify names the position before the
change. The first such report exits with 1. Later runs repeat the note until the node restarts.

With -json it prints ok and databases. Each has name, ok, role, position, checked_bytes, damage, damaged_page_count,
damaged_pages (the first 1,000), changed_outside_after and error.)",
          .run = verify_command};
}

CliCommand log_entry() {
  return {.name = "log",
          .summary = "show the records of a database's change log",
          .forms = {"list NAME [TXID]", "show NAME TXID"},
          .about = R"(Shows what the change log of the database NAME holds: a record for each transaction. It only
reads the log's files, and verifies each record that it shows. The node may run or not.)",
          .terms = {{"list NAME [TXID]", "the newest records, or those up to TXID (in hex), the newest first"},
                    {"show NAME TXID", "one record with its pages: number, encoding, encoded size and hash"},
                    {"-n N", "how many records to list (20)"},
                    kConfigFlag,
                    kDataFlag,
                    kJsonFlag},
          .notes = R"(It shows no page's content, because most pages are stored as differences. It takes no lock, so
on a running node the newest record may not be committed or applied yet. A damaged record is an error that names its
file and offset.)",
          .run = log_command};
}

}  // namespace

CliTask watch_task() {
  return {.title = "See how it runs",
          .commands = {status_entry(), page_entry(), doctor_entry(), list_entry(), events_entry(), changes_entry(),
                       position_entry(), wait_entry(), sync_entry(), verify_entry(), log_entry()},
          .main_count = 3};
}

}  // namespace litefs
