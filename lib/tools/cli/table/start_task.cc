#include "tools/cli/commands/cli_init.h"
#include "tools/cli/commands/cli_mount.h"
#include "tools/cli/commands/cli_run.h"
#include "tools/cli/commands/config_command.h"
#include "tools/cli/table/tasks.h"

namespace litefs {
namespace {

CliCommand init_entry() {
  return {
      .name = "init",
      .summary = "write the configuration of one node or a cluster",
      .forms = {"[HOST HOST [HOST...]] [-- COMMAND [ARG...]]"},
      .about = R"(Writes litefs.yml and a new secret, litefs.secret, and says how to start. If one of the files
exists, it writes nothing.

Without hosts the files are for one node, which keeps its data beside them. With 2 to 9 hosts, each host gets a
directory, whose files you copy to /etc on that machine. These nodes keep their data in /var/lib/litefs, and elect
their primary. Two hosts need -backup, as they elect by the bucket, and a lone one waits for it.)",
      .terms = {{"HOST", "a machine's name or address, with :PORT if that is not 20202, and perhaps @REGION"},
                {"-dir DIR", "write there, in place of the working directory"},
                {"-name NAME", "for a further application on these machines: litefs-NAME.yml, and ports of its own"},
                {"-serve", "only for 'litefs serve': leave fuse.dir out"},
                {"-mount", "say how to start with 'litefs mount'"},
                {"COMMAND ...", "an application that is to run on the primary, behind the proxy"},
                {"-everywhere", "run it on every node, and forward writes; regions and -mount imply that"},
                {"-home REGION", "where the primary should be; without it, in the first host's region"},
                {"-join", "write a read replica of these hosts, with the credential in LITEFS_SECRET"},
                {"-region REGION", "with -join: where it is; without it, in FLY_REGION"},
                {"-listen ADDRESS", "with COMMAND: where clients connect (:8080)"},
                {"-target ADDRESS", "with COMMAND: where it listens, also as unix:/PATH (localhost:3000)"},
                {"-health PATH", "with COMMAND: a page of it that shows that it works"},
                {"-balancer ADDRESS", "with COMMAND: a load balancer's address or network; may be repeated"},
                kAppDirFlag,
                kFilesFlag,
                kExcludeFlag,
                {"-user USER", "who runs COMMAND, also as USER:GROUP; without it, the data's owner, but never root"},
                {"-first-data NODE",
                 "the node whose databases the cluster begins with; without it, those of every node"},
                {"-backup URL", "back up there: s3://BUCKET/PREFIX, gs://..., abs://... or file:///PATH"},
                {"-credentials", "with -backup: copy the store's keys, region and endpoint from the environment"},
                {"-encrypt", "with -backup: make a key that encrypts it"},
                kJsonFlag},
      .notes = R"(For a trial of a cluster on this machine:

  litefs init localhost localhost localhost

To move an application, on the machine that has its data:

  litefs init db1 db2 db3 -app-dir /var/lib/gitea -- gitea web

To run an application in three regions:

  litefs init a@ams b@iad c@syd -target 8000 -- ./app

That also writes replica.secret, and prints the line with -join that adds a read replica. The line can run at each
start: if litefs.yml is as it would write it, it only renews the credential. With -user it also writes the unit.

A trial gets node1, node2 and node3, on ports from 20202. Each further node's proxy takes the next port, too. So
does an application that runs on every node, which finds its port in PORT.

A cluster gets a durable quorum, and two hosts get standby-or-backup, so that no failover or power cut loses a
confirmed write. With COMMAND the proxy's responses wait for that, and without -mount each machine gets the unit
litefs-app.service. Without COMMAND a cluster's commits wait, and 'litefs serve' refuses writers that 'litefs run' has
not started.

With -backup, an empty node restores itself. -credentials reads
AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION and AWS_ENDPOINT_URL, or Azure's variables.

With -app-dir or -files, init shows what it finds there. If this machine has data and is one of the hosts, the
cluster begins with that data.

With -json it prints nodes, each with config and secret_file, and perhaps replica, with command and secret_file.)",
      .run = init_command};
}

CliCommand serve_entry() {
  return {.name = "serve",
          .summary = "run a node, and its application",
          .forms = {"[-- COMMAND [ARG...]]"},
          .about = R"(Runs a node in the foreground, until SIGTERM, SIGINT or SIGQUIT. SIGHUP reloads the
configuration, which 'litefs init' writes. The log goes to standard error.

The databases are plain files in serve.dir, or else in the folder db of data.dir. Applications open them with their
own SQLite, and need a busy timeout. The node needs no mount and no privileges.)",
          .terms = {kApplicationWord, kConfigFlag, kNoExpandFlag, kDebugFlag, kTracingFlag},
          .notes = R"(Databases are switched to WAL mode. Commits can wait for replicas in programs that the node or
'litefs run' starts. The configuration's section fuse is ignored.

No shell runs COMMAND. If its first word has spaces and is not a file's name, it is split into words.)",
          .takes = CliCommand::Takes::kProgram,
          .run = serve_command};
}

CliCommand replicate_entry() {
  return {
      .name = "replicate",
      .summary = "back databases up to a bucket, without a configuration",
      .forms = {"DB_PATH URL [-- COMMAND [ARG...]]", "-app-dir DIR URL [-- COMMAND [ARG...]]", "[-- COMMAND [ARG...]]"},
      .about = R"(Restores the database DB_PATH from the store at URL if the file is missing, runs COMMAND,
backs up each commit, and uploads the rest at the end. It needs no configuration, and opens no port. During a deploy
the old and the new container pass a lease in the store between them.

Without DB_PATH and URL it is 'litefs serve', which also reads litestream.yml.)",
      .terms = {{"DB_PATH", "a SQLite file, or a pattern in quotes: '/data/*.db'"},
                {"URL", "s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, abs://ACCOUNT@CONTAINER/PREFIX or file:///PATH"},
                {"COMMAND ...", "the application; litefs exits with its exit code"},
                {"-exec COMMAND", "the same, as one word"},
                kAppDirFlag,
                kFilesFlag,
                kExcludeFlag,
                {"-data DIR", "for the node's own files (.NAME-litefs, beside the database)"},
                kEndpointFlag,
                kRegionFlag,
                {"-seed-from URL", "begin with a copy of that backup, if this one is empty"},
                {"-on-conflict CHOICE",
                 "if the file and the backup have both changed: refuse, file or backup (refuse)"},
                {"-changes", "keep a feed of each database's rows, for 'litefs changes'"},
                {"-addr ADDRESS", "serve metrics, health checks and the status there; needs a secret beyond loopback"},
                kConfigFlag,
                kNoExpandFlag,
                {"-once", "back up what the databases have now, and exit; runs no COMMAND"},
                {"-log-level LEVEL", "debug, info, warn or error"},
                {"-force-snapshot", "has no effect: the node decides when a snapshot is due"},
                {"-enforce-retention", "has no effect: a node that keeps running removes old history"},
                {"-restore-if-db-not-exists", "restore each missing database, also with several stores"},
                kDebugFlag},
      .notes = R"(For example:

  litefs replicate /data/app.db s3://bucket/app -- my-app

That is 'litefs serve' with this configuration:

  serve: {databases: [/data/app.db], wait-for-predecessor: true}
  backup: {url: "s3://bucket/app"}
  lease: {type: bucket, promote: on-write, bucket: {required: false}}
  http: {addr: none}

For Amazon's S3 it implies backup.instance-role. The log warns if a named database has not appeared after a minute,
or at the stop.

Commands that the application starts find this node by themselves. Others need '-data /data/.app.db-litefs', or
'-data DIR/.litefs' after -app-dir.)",
      .run = replicate_command};
}

CliCommand run_entry() {
  return {.name = "run",
          .summary = "run a program on a node, such as a migration",
          .forms = {"-- COMMAND [ARG...]"},
          .about = R"(Runs COMMAND, such as a migration, once the node is as the flags ask, and exits with its exit
code. Beside 'litefs serve' or 'litefs replicate', COMMAND gets the preloaded library.)",
          .terms = {{"-if-candidate", "where lease.candidate is false, skip COMMAND and exit with 0"},
                    {"-promote", "make the node the primary first, by a handoff"},
                    {"-if-primary",
                     "run COMMAND whenever the node is the primary, and end it before another node can be. After a "
                     "failure it is started again"},
                    {"-stop-timeout DURATION", "with -if-primary: from SIGTERM until COMMAND is killed (10s)"},
                    {"-sync",
                     "exit with 0 only if COMMAND has, and all that it has committed has reached durability.level"},
                    {"-hold-output", "with -sync: hold standard output until all earlier writes are safe"},
                    {"-timeout DURATION", "with -sync: how long to wait for the node, and for that level (30s)"},
                    {"-with-halt-lock-on FILE",
                     "on a replica with 'replica-writes: forward': keep all other nodes from writing the database FILE "
                     "while COMMAND runs"},
                    {"-v", "tell each step on standard error"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag},
          .notes = R"(For example:

  litefs run -if-candidate -promote -- ./manage.py migrate
  litefs run -sync -- ./import-orders && ./send-receipts

If -promote fails, COMMAND does not run. Another node can still become the primary while it runs. -if-primary does
not work with -url. -sync passes signals on, and also fails if the node has set writes aside meanwhile.
With -hold-output, a signal ends litefs itself, and COMMAND then gets SIGTERM.

If only commits that wait are allowed, it waits up to a minute for a node that has never started. The exit code
is 127 if the program does not exist, and 126 if it cannot be run.)",
          .takes = CliCommand::Takes::kProgram,
          .run = run_command};
}

CliCommand config_entry() {
  return {
      .name = "config",
      .summary = "check, convert or explain a configuration",
      .forms = {"check [FILE]", "convert [FILE]", "keys [PATTERN]"},
      .about = R"(Reads a configuration and names all that is wrong or doubtful in it, each with its line. Exits
with 1 if no node would start with it. No node needs to run, and the file is never changed.)",
      .terms =
          {{"check FILE",
            "read it with the variables of this environment, and check the directories and this machine as a start "
            "does"},
           {"convert FILE",
            "print a file of LiteFS or Litestream as one for this program, and on standard error what has "
            "changed or cannot work; variables stay, and need not be set"},
           {"keys PATTERN",
            "explain the keys of litefs.yml with their defaults: all, one, a section, or those that match a pattern"},
           kConfigFlag,
           kNoExpandFlag,
           {"-serve", "check for 'litefs serve', even if the configuration has fuse.dir"},
           {"-mount", "check for 'litefs mount', even if it has none"},
           kJsonFlag},
      .run = config_command};
}

CliCommand mount_entry() {
  return {.name = "mount",
          .summary = "run a node with a FUSE mount, as LiteFS does",
          .forms = {"[-- COMMAND [ARG...]]"},
          .about = R"(Runs a node as 'litefs serve' does, but applications open their databases in a FUSE mount at
fuse.dir. It unmounts before it exits, and replaces a dead mount at its start.)",
          .terms = {kApplicationWord,
                    kConfigFlag,
                    kNoExpandFlag,
                    kDebugFlag,
                    {"-fuse.debug", "describe each request of the kernel on standard error"},
                    kTracingFlag,
                    {"-skip-unmount", "has no effect: a live mount is never unmounted at a start"}},
          .notes = R"(A first litefs.yml for the primary; on a replica candidate is false, and advertise-url is the
primary's on both:

  fuse:
    dir: /litefs                 # where applications open their databases
  data:
    dir: /var/lib/litefs         # where litefs keeps them
  security:                      # the same secret on all nodes
    secret-file: /etc/litefs.secret   # from 'litefs secret new FILE'
  lease:
    type: static
    candidate: true
    advertise-url: http://primary-host:20202)",
          .takes = CliCommand::Takes::kProgram,
          .run = mount_command};
}

}  // namespace

CliTask start_task() {
  return {.title = "Start",
          .commands = {init_entry(), serve_entry(), replicate_entry(), run_entry(), config_entry(), mount_entry()},
          .main_count = 3};
}

}  // namespace litefs
