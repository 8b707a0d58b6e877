#include "tools/cli/commands/cli_roles.h"
#include "tools/cli/commands/cli_security.h"
#include "tools/cli/table/tasks.h"

namespace litefs {
namespace {

CliCommand handoff_entry() {
  return {.name = "handoff",
          .summary = "pass the primary's role to another node",
          .forms = {"[NODE]"},
          .about = R"(Makes another node the primary in place of this one. Writes pause until it has everything, and
connections stay open. If a transaction does not end within 5 seconds, this node stays the primary. With -url, NODE
is required.

If the application runs on the primary alone, the command waits until it answers on the other node. If it exits there,
or does not answer within a minute, this node takes the role back, and the command fails. For a slower start, set
application.start-timeout.)",
          .terms = {{"NODE", "its host name, URL or id; without it any candidate that has caught up"},
                    {"-if-primary", "do nothing, and exit with 0, if the node is not the primary"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .run = handoff_command};
}

CliCommand app_entry() {
  return {.name = "app",
          .summary = "stop, start or restart the application",
          .forms = {"COMMAND"},
          .about = R"(Controls an application that runs on the primary alone. Run it on the primary, which keeps its
role and goes on taking the writes of other programs. Requests wait for up to proxy.target-timeout meanwhile.)",
          .terms = {{"stop", "end it; with an elected lease it stays stopped after a failover, too"},
                    {"start", "start it, and wait until it answers"},
                    {"restart", "both, as for new settings"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .notes = R"(The application answers when it passes application.health-url. Without that key, GET / must
not give 500 or 502 to 504. Without a proxy, too, it must run for two seconds.)",
          .run = app_command};
}

CliCommand promote_entry() {
  return {.name = "promote",
          .summary = "make this node the primary",
          .forms = {""},
          .about = R"(Makes this replica the primary, while applications go on using its databases. It asks the
primary for a handoff, so that nothing is lost.

If the primary is dead or cannot be reached, -force goes on from what this node and those that answer have. When the
former primary comes back, it follows this node, and keeps what only it had: see 'litefs kept list' there.)",
          .terms = {{"-force", "also where another node may have committed more than this one has"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .notes = R"(With the static lease the nodes remember a promotion until lease.candidate or
lease.advertise-url is changed. On a primary whose backup is refused, -force takes the backup back. -force can lose
commits, so it does not work with -url.)",
          .takes = CliCommand::Takes::kNothing,
          .run = promote_command};
}

CliCommand cluster_entry() {
  return {
      .name = "cluster",
      .summary = "show and change the nodes that elect the primary",
      .forms = {"COMMAND"},
      .about = R"(Shows and changes the nodes that elect the primary. The node must run.)",
      .terms =
          {{"list", "the members, and the cluster's id"},
           {"init", "begin a cluster with this node as its only voter"},
           {"join URL CLUSTER-ID", "join the cluster of the node at URL"},
           {"add URL", "take in the node that runs at URL, or change its vote"},
           {"remove NODE", "by host name, URL or id; it may be dead"},
           {"recover -force",
            "where a majority is lost for good: make this node the only voter. What the others alone had may be lost"},
           {"-non-voter", "for join and add: the node has no vote"},
           {"-force", "for recover: the other voters are stopped, and stay so"},
           kConfigFlag,
           kDataFlag,
           kUrlFlag,
           kJsonFlag},
      .notes = R"(Nodes that have lease.raft.peers need neither init nor join. With etcd and Consul there are
only list and remove. 'recover' can lose commits, so it does not work with -url.)",
      .run = cluster_command};
}

CliCommand secret_entry() {
  return {
      .name = "secret",
      .summary = "make a cluster's secret, or print its certificate",
      .forms = {"new [FILE]", "replica [FILE]", "ca"},
      .about = R"(Nodes that share a secret speak TLS, and let nobody in without a token. Give it to each node
in LITEFS_SECRET, security.secret or security.secret-file. No node needs to run.)",
      .terms = {{"new [FILE]", "print a new secret, or write it to FILE, which must not exist, for this user alone"},
                {"replica [FILE]",
                 "the same for a read replica's credential, which is made from the secret and given in its place"},
                {"-read-only", "with replica: its holders cannot forward transactions"},
                {"ca", "print the certificate by which browsers, curl and Prometheus verify the nodes"},
                kConfigFlag},
      .notes = R"(For example:

  litefs secret ca > ca.pem
  curl --cacert ca.pem https://localhost:20202/healthz)",
      .run = secret_command};
}

CliCommand token_entry() {
  return {.name = "token",
          .summary = "make or revoke a token for the HTTP API",
          .forms = {"new -role ROLE", "revoke TOKEN"},
          .about = R"(Makes or revokes a token for 'Authorization: Bearer', for -token, and for the status page. It
holds on every node. A user who can read the secret needs no running node for a new one.)",
          .terms = {{"new", "print a new token; its id goes to standard error"},
                    {"revoke TOKEN", "end a token on all nodes; its id will do"},
                    {"-role ROLE", "metrics; status; read, which includes exports; or admin"},
                    {"-name NAME", "who holds it, for the log"},
                    {"-expires DURATION", "how long it holds, as 12h or 90d (for ever)"},
                    kConfigFlag,
                    kDataFlag,
                    kUrlFlag,
                    kJsonFlag},
          .run = token_command};
}

}  // namespace

CliTask cluster_task() {
  return {.title = "Run a cluster",
          .commands = {handoff_entry(), promote_entry(), cluster_entry(), app_entry(), secret_entry(), token_entry()},
          .main_count = 3};
}

}  // namespace litefs
