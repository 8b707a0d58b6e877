#include "config/key_reference.h"

namespace litefs {
namespace {

constexpr bool kLiteFsKey = true;
constexpr bool kNewKey = false;

constexpr KeyReference kKeyReferences[] = {
    {"fuse.dir", kLiteFsKey, "/litefs", "",
     "The mount point, where applications open their databases. It must be empty, and is created if it is missing."},
    {"fuse.allow-other", kLiteFsKey, "false", "", "Lets users other than the node's own user access the mount."},
    {"fuse.uid", kNewKey, "", "the owner of `data.dir/db`",
     "The numeric user that owns the mount and, on a replica, its databases. If unset, databases have the same owner "
     "as on the primary."},
    {"fuse.gid", kNewKey, "", "the group of `data.dir/db`",
     "The numeric group that owns the mount and, on a replica, its databases. If unset, databases have the same group "
     "as on the primary."},
    {"fuse.mode", kNewKey, "", "`0777` with `allow-other`", "The permissions of the mount's root directory."},
    {"fuse.replica-open", kNewKey, "auto", "",
     "How a replica answers a read-write open. `readonly` makes SQLite open the database read-only. `writable` and "
     "`guarded` allow the open and refuse the write."},
    {"fuse.other-files", kNewKey, "refuse", "",
     "What to do with files that are not databases: `refuse` them, or keep them `local` to this node."},
    {"fuse.passthrough", kNewKey, "auto", "",
     "Whether the kernel reads and writes the databases directly, which is faster and needs Linux 6.9 and "
     "`CAP_SYS_ADMIN`. `auto` uses passthrough where it works, `on` refuses to start without it, and `off` never uses "
     "it."},
    {"fuse.debug", kLiteFsKey, "false", "", "Makes libfuse print each kernel request to standard error."},
    {"serve.databases", kNewKey, "", "all in `data.dir/db`",
     "Paths or patterns of the files to replicate; at most 256. They are relative to `serve.dir`, or else to the "
     "working directory."},
    {"serve.exclude", kNewKey, "", "",
     "Files and directories that are not replicated. They are relative to the databases' directory."},
    {"serve.dir", kNewKey, "", "the deepest directory with all of `serve.databases`",
     "The databases' directory. Their names are their paths below it."},
    {"serve.wait-for-predecessor", kNewKey, "false", "",
     "If another node still has these databases, starts `exec` at once, and this node when the other has ended. With "
     "`false` the start fails."},
    {"serve.switch-to-wal", kNewKey, "true", "",
     "Lets `litefs serve` switch a database to WAL mode. If `false`, a database in another journal mode is not "
     "replicated."},
    {"serve.preload", kNewKey, "auto", "",
     "With `auto`, commands get the preloaded library, so that closing a database checkpoints it. With `true` they "
     "also cannot commit while the node is away. With `false` they get it only if commits wait or are forwarded."},
    {"serve.ptrace", kNewKey, "true", "",
     "Traces a static or pure Go application, so that it waits for the lease in a deploy, and for a switch to WAL "
     "mode."},
    {"serve.max-wal-size", kNewKey, "64MB", "", "The size to which `litefs serve` limits a WAL. At least `1MB`."},
    {"data.dir", kLiteFsKey, "/var/lib/litefs", "with `serve.databases` or `serve.dir`, beside the databases",
     "Where the node stores its data. It must not be inside `fuse.dir`, or contain it."},
    {"data.retention", kLiteFsKey, "24h", "", "How long the change log is kept, such as `10m` or `1h30m`."},
    {"data.retention-size", kNewKey, "", "4 times the database's size; at least `4MB`, at most `1GB`",
     "The size limit of each database's change log."},
    {"data.retention-monitor-interval", kLiteFsKey, "1m", "",
     "How often `data.retention` and `data.retention-size` are applied; at least one second."},
    {"data.deleted-retention", kNewKey, "24h", "",
     "How long the last state of a deleted database is kept. `0s` keeps none."},
    {"data.deleted-retention-size", kNewKey, "10GB", "",
     "The size limit of the last states of all deleted databases together."},
    {"data.verify-interval", kNewKey, "24h", "",
     "How often all pages are verified in the background. `0` means never."},
    {"data.disk-timeout", kNewKey, "8s", "",
     "How long a write may stand still before the disk counts as hung. Raise it if snapshots freeze the file system "
     "for longer. `0` turns off all checks of the disk."},
    {"data.on-conflict", kNewKey, "refuse", "",
     "What a start does if a database's file and its backup have both changed: "
     "`refuse`, or go on from the `file` or from the `backup`."},
    {"http.addr", kLiteFsKey, ":20202", "",
     "The port for replication and the HTTP API. `127.0.0.1:20202` listens on one address. `0.0.0.0` means all "
     "addresses, including IPv6. `none` opens no port, and is the default for a node that has neither peers nor a "
     "secret. Beyond loopback the node needs a secret."},
    {"http.peers", kNewKey, "true", "",
     "Whether other nodes may replicate through the port of `http.addr`. `false`, like `http.addr: none`, goes only "
     "with the leases `static` and `bucket`."},
    {"http.control", kNewKey, "all", "",
     "Who may use the routes that control the node or give out its data, such as `/import`, `/export` and `/promote`: "
     "`all`, `local` (loopback clients) or `none`."},
    {"exec", kLiteFsKey, "", "", "The application to run: a command, or a list of commands that run in order."},
    {"user", kNewKey, "", "",
     "The user that the node becomes when root starts it: `USER` or `USER:GROUP`, as names or numbers. An embedded "
     "node ignores it."},
    {"exit-on-error", kLiteFsKey, "true", "",
     "With `false`, a node that cannot start waits for a signal, so that you can log in to the machine. If only `exec` "
     "failed, the node and the mount keep running, and the proxy closes. An invalid configuration always ends the "
     "node."},
    {"skip-sync", kLiteFsKey, "false", "",
     "Starts `exec` without waiting for the node to catch up, except on a candidate with `lease.promote`. Opens on a "
     "replica still wait."},
    {"log.level", kNewKey, "info", "", "`debug`, `info`, `warn` or `error`."},
    {"log.debug", kLiteFsKey, "false", "", "`true` is the same as `log.level: debug`."},
    {"log.timestamp", kLiteFsKey, "true", "", "Begins each log line with the time."},
    {"log.format", kLiteFsKey, "text", "",
     "`json` writes one object a line, with `time`, `level`, `msg` and the line's own keys as strings."},
    {"tracing.path", kLiteFsKey, "", "",
     "A file that gets the debug log and a line for each transaction. Tracing slows transactions down."},
    {"tracing.enabled", kLiteFsKey, "true", "", "`false` turns the trace file off."},
    {"tracing.max-size", kLiteFsKey, "64", "", "The size in megabytes at which the trace file is rotated to `PATH.1`."},
    {"tracing.max-count", kLiteFsKey, "8", "", "How many rotated trace files are kept."},
    {"cluster.id", kNewKey, "", "",
     "16 hexadecimal digits. A new cluster's id begins with the first eight. Without `first-data`, such a cluster must "
     "exist already."},
    {"cluster.first-data", kNewKey, "", "",
     "When a new cluster begins: `any`, or the URL of the node that brings its databases."},
    {"lease.type", kLiteFsKey, "static", "",
     "How the primary is chosen: `static`, `raft`, `bucket`, `etcd` or `consul`."},
    {"lease.candidate", kLiteFsKey, "true", "",
     "Whether this node may be elected. With `raft`, `false` makes a read replica of a node that is no voter. With "
     "`static`, whether it is the primary. If the key is missing there, the primary is the node that listens at "
     "`lease.advertise-url`."},
    {"lease.advertise-url", kLiteFsKey, "", "from the host name and port",
     "This node's URL, as `http://host:port`. With `static` it is the primary's URL, and replicas must set it."},
    {"lease.hostname", kLiteFsKey, "", "the machine's host name",
     "This node's name for other nodes and in `.primary`: one word of UTF-8, up to 255 bytes."},
    {"lease.region", kNewKey, "", "`FLY_REGION`",
     "Where this node is: up to 63 letters, digits, `.`, `-` and `_`. The read replicas of a region share one stream."},
    {"lease.home-region", kNewKey, "", "", "The region in which the primary should be. Give all candidates the same."},
    {"lease.home-delay", kNewKey, "20s", "",
     "How long a candidate in the home region must have been steady before the primary's role returns to it."},
    {"lease.primary-wait", kNewKey, "5s", "",
     "How long a starting replica waits for an unreachable primary before it serves the data it has. `0` does not "
     "wait."},
    {"lease.replica-wait", kNewKey, "1m", "",
     "How long a static primary waits for its last replicas after a crash or a long stop, as one of them may have been "
     "promoted. `0` does not wait. Only `litefs serve` waits."},
    {"lease.promote", kLiteFsKey, "false", "",
     "Makes a candidate ask for a handoff when it starts, before `exec` runs. With `on-write`, which LiteFS lacks, it "
     "asks when an application begins a write; that needs `litefs serve` and the lease `bucket`."},
    {"lease.reconnect-delay", kLiteFsKey, "1s", "",
     "The longest pause between attempts to reach the primary, etcd or Consul."},
    {"lease.demote-delay", kLiteFsKey, "10s", "",
     "How long a primary that gave up its lease for lack of a majority waits before it competes again."},
    {"lease.databases", kLiteFsKey, "", "all",
     "Names or patterns of the databases to replicate. Only for nodes that are not candidates."},
    {"lease.raft.peers", kNewKey, "", "", "The URLs of the initial voters."},
    {"lease.raft.election-timeout", kNewKey, "5s", "",
     "How long the primary may be silent before an election: `200ms` to `10s`. See failures."},
    {"lease.bucket.ttl", kNewKey, "15s", "", "How long the lease in the bucket outlives its holder: `1s` to `24h`."},
    {"lease.bucket.on-outage", kNewKey, "continue", "",
     "Whether the primary may go on past its lease while the store is away. With `stop` it never does."},
    {"lease.bucket.poll-interval", kNewKey, "1s", "",
     "How often a node looks in the bucket for a request, a free lease or new commits: `10ms` to `1m`."},
    {"lease.bucket.required", kNewKey, "true", "",
     "With `false`, a single node takes the `static` lease if the store has no conditional writes."},
    {"lease.etcd.url", kNewKey, "", "required",
     "The server's URL, or a list of URLs. It may contain `user:password@`."},
    {"lease.etcd.key", kNewKey, "", "required", "The cluster's key."},
    {"lease.etcd.ttl", kNewKey, "10s", "", "How long the lease outlives its holder; at least `2s`."},
    {"lease.etcd.ca-file", kNewKey, "", "the system's authorities",
     "A PEM file with the authority of the server's certificate."},
    {"lease.etcd.cert-file", kNewKey, "", "", "A PEM file with the node's client certificate."},
    {"lease.etcd.key-file", kNewKey, "", "", "A PEM file with the client certificate's key."},
    {"lease.consul.url", kLiteFsKey, "", "required", "The server's URL, or a list of URLs. It may contain `:TOKEN@`."},
    {"lease.consul.key", kLiteFsKey, "", "required", "The cluster's key."},
    {"lease.consul.ttl", kLiteFsKey, "10s", "", "How long the lease outlives its holder."},
    {"lease.consul.lock-delay", kLiteFsKey, "1s", "", "How long Consul keeps an expired lease from being taken."},
    {"lease.consul.ca-file", kNewKey, "", "`CONSUL_CACERT`",
     "A PEM file with the authority of the server's certificate."},
    {"lease.consul.cert-file", kNewKey, "", "`CONSUL_CLIENT_CERT`", "A PEM file with the node's client certificate."},
    {"lease.consul.key-file", kNewKey, "", "`CONSUL_CLIENT_KEY`", "A PEM file with the client certificate's key."},
    {"replication.source", kNewKey, "", "the primary",
     "The URL of a replica to follow. Only for nodes that are not candidates."},
    {"replica-writes", kNewKey, "refuse", "",
     "With `forward`, applications can write on a replica. The primary needs it too."},
    {"replication.writers", kNewKey, "", "all",
     "Patterns for the `lease.hostname` of the replicas that may write while this node is the primary."},
    {"replication.turn-timeout", kNewKey, "5m", "",
     "How long one transaction of a replica, or its HALT lock, may keep other writers out: `1s` to `24h`."},
    {"durability.level", kNewKey, "", "derived from the set-up",
     "What a write waits for: nothing (`async`), a majority (`quorum`), or the store of `backup.url` (`backup`; with "
     "raft, etcd or Consul also a majority). With the lease in the bucket, `standby-or-backup` takes the other "
     "candidates or the store, whichever is first. `failover` is a `quorum` that, with etcd or Consul, goes on with a "
     "single candidate. By default a failover loses no acknowledged write, and a single node waits for its backup "
     "only if its databases are on tmpfs, overlayfs or a Kubernetes `emptyDir`."},
    {"durability.replicas", kNewKey, "", "", "In place of `level`: the number of replicas that a commit waits for."},
    {"durability.durable", kNewKey, "true", "",
     "Counts a node only after it has fsynced the transaction. With `false`, a power cut on several nodes can lose "
     "acknowledged writes."},
    {"durability.timeout", kNewKey, "5s", "", "How long a commit or a response waits while no data moves."},
    {"durability.on-timeout", kNewKey, "refuse", "",
     "After the timeout the commit fails (`refuse`) or succeeds (`async`)."},
    {"durability.databases", kNewKey, "", "",
     "A list of overrides, each with `match: PATTERN` and any of `level`, `replicas`, `durable`, `timeout` and "
     "`on-timeout`."},
    {"durability.unguarded-writers", kNewKey, "",
     "`allow` behind the proxy, on a single node with a bucket, and with `at: response`; otherwise `refuse`",
     "What `litefs serve` does with programs that lack the preloaded library, in a database whose commits wait. With "
     "`refuse` they cannot write. With `allow` their commits run ahead by a few round trips."},
    {"durability.at", kNewKey, "",
     "`response` behind the proxy, and with the levels that name the backup; otherwise `commit`",
     "`COMMIT` waits with each value. With `group` the proxy also holds its responses, and the commits of an embedded "
     "node share round trips. `response` also lets connections with `synchronous=NORMAL` or `OFF` run ahead, behind "
     "the "
     "proxy or on a single node with a bucket."},
    {"application.health-url", kNewKey, "", "",
     "An `http://` URL of this node's application, or a path at `proxy.target`. The node asks it every second. A "
     "status from 200 to 399 is a good answer."},
    {"application.health-timeout", kNewKey, "30s", "",
     "How long the application may go without a good answer before it counts as failing."},
    {"application.start-timeout", kNewKey, "5m", "",
     "How long the application may take for its first good answer. Unless it is set, `litefs handoff` allows a "
     "minute."},
    {"application.compare", kNewKey, "", "its program, the files that its arguments name, and its source files",
     "The files and directories that must be the same on each standby. `none` compares nothing."},
    {"application.freeze-timeout", kNewKey, "30s", "",
     "How long after the lease's end an application with `if-primary` may stay frozen. With `0` it is killed at once."},
    {"application.local-databases", kNewKey, "", "",
     "Paths or patterns of SQLite files that may be lost, so that the node does not warn of them."},
    {"application.local-files", kNewKey, "", "", "The same for other files and directories outside of `files.dir`."},
    {"files.dir", kNewKey, "", "",
     "A directory, or up to 32, whose files are replicated. If it overlaps `serve.dir` and `serve.databases` is not "
     "set, a SQLite file there is a database once SQLite writes it."},
    {"files.exclude", kNewKey, "", "",
     "Up to 256 paths or patterns that stay on each machine. A relative one holds in each directory."},
    {"files.max-pause", kNewKey, "1s", "",
     "The longest time for which the application is stopped, so that its busy files can be compared; at most `10s`. "
     "With `0s` it never is."},
    {"files.max-size", kNewKey, "", "", "The size limit of all files together. Beyond it, a file is not copied."},
    {"changes.databases", kNewKey, "", "",
     "Names or patterns of the databases that have a feed; at most 256. Each takes the room of one more copy."},
    {"changes.exclude-tables", kNewKey, "", "", "Names or patterns of tables that no feed shows; at most 256."},
    {"changes.shadow-tables", kNewKey, "false", "",
     "Also shows the tables in which virtual tables, such as those of FTS5, keep their data."},
    {"changes.retention", kNewKey, "24h", "", "How long events are kept, so that a client can resume."},
    {"changes.max-size", kNewKey, "1GiB", "",
     "About how much of each database's events is kept; at most a tenth of the disk. Beyond it, the oldest go early."},
    {"proxy.addr", kLiteFsKey, "", "", "Where the proxy listens, such as `:8080`."},
    {"proxy.target", kLiteFsKey, "", "",
     "Where this node's application listens, such as `localhost:8081` or `unix:/run/app.sock`."},
    {"proxy.balancers", kNewKey, "", "",
     "The addresses or networks of your load balancers, such as `10.0.0.0/24`. Their `X-Forwarded-For` passes "
     "unchanged."},
    {"proxy.db", kLiteFsKey, "", "",
     "The databases that reads wait for: a name, a glob, or a list of them. Not needed with `standby`."},
    {"proxy.passthrough", kLiteFsKey, "", "",
     "Paths that go straight to the local application, with any method. `*` matches any text."},
    {"proxy.always-forward", kLiteFsKey, "", "", "Paths that go to the primary even with `GET` and `HEAD`."},
    {"proxy.scopes", kNewKey, "", "",
     "A list of rules, each with `path: PATTERN` and `db: NAMES`. Responses to such paths wait only for those "
     "databases."},
    {"proxy.fly-replay", kNewKey, "false", "",
     "Makes a replica answer a write with a `fly-replay` header, as LiteFS does, and not forward it."},
    {"proxy.standby", kNewKey, "false", "`true` if `exec` has `if-primary`",
     "The application runs on the primary alone, so every request goes there."},
    {"proxy.max-connections", kNewKey, "4096", "",
     "The limit on client connections; at most a sixteenth of `ulimit -Hn`."},
    {"proxy.max-lag", kLiteFsKey, "10s", "",
     "Above this lag a replica sends reads to the primary, or answers 503, and `/litefs/health` answers 503. `0` "
     "allows stale reads."},
    {"proxy.primary-redirect-timeout", kLiteFsKey, "10s", "",
     "How long a write waits for a primary before it gets 503."},
    {"proxy.position-timeout", kNewKey, "5s", "",
     "How long a read waits for its cookie's position. It then goes to the primary, or gets 504 if there is no "
     "primary."},
    {"proxy.target-timeout", kNewKey, "30s", "",
     "How long a request waits for the application to accept a connection (then 502), or for a stopping primary's "
     "application to end (then 503)."},
    {"proxy.read-header-timeout", kLiteFsKey, "10s", "",
     "The time for a client to send its request headers. `0` means no limit."},
    {"proxy.read-timeout", kLiteFsKey, "0", "",
     "The time from the headers to the end of the request body. `0` means no limit."},
    {"proxy.write-timeout", kLiteFsKey, "0", "",
     "The time from the headers to the end of the response. It does not apply to WebSockets. `0` means no limit."},
    {"proxy.idle-timeout", kLiteFsKey, "620s", "",
     "The time between two requests on a connection. Keep it above a load balancer's own, or its clients get "
     "occasional 502s. Google's is 600 seconds. `0` means no limit."},
    {"proxy.debug", kLiteFsKey, "false", "", "Logs where each request goes."},
    {"kubernetes.primary-service", kNewKey, "", "",
     "The name of the Service, in the pod's namespace, that is to lead to the primary."},
    {"kubernetes.account-dir", kNewKey, "", "the pod's `/var/run/secrets/kubernetes.io/serviceaccount`",
     "The directory with the files `token`, `ca.crt` and `namespace` of the pod's service account."},
    {"security.secret", kNewKey, "", "`LITEFS_SECRET`",
     "The cluster's secret, which turns TLS and tokens on. During a change a list of two, the new one first."},
    {"security.secret-file", kNewKey, "", "", "A file with the secret, or with two on a line each."},
    {"security.names", kNewKey, "", "",
     "Further host names or addresses for the certificate that the node makes from the secret."},
    {"security.ca-file", kNewKey, "", "",
     "A PEM file with the authorities that sign the nodes' certificates. It needs `security.cert-file` and "
     "`security.key-file`."},
    {"security.cert-file", kNewKey, "", "", "This node's certificate, followed by any intermediate ones."},
    {"security.key-file", kNewKey, "", "", "The private key of this node's certificate, without a passphrase."},
    {"security.peer-names", kNewKey, "", "all",
     "With certificates: globs, of which a node's certificate must match one with one of its names."},
    {"security.accept-plain", kNewKey, "false", "",
     "Also take plain connections, with all rights, while a cluster changes to TLS."},
    {"security.insecure", kNewKey, "false", "",
     "Lets the node listen beyond loopback without a secret, so that anyone who reaches the port can read and replace "
     "the databases. `LITEFS_INSECURE=1` does the same."},
    {"backup.url", kLiteFsKey, "", "",
     "The store: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, `abs://ACCOUNT@CONTAINER/PREFIX`, or `file:///PATH` for a "
     "directory outside `data.dir` and `fuse.dir`. It must not be empty."},
    {"backup.endpoint", kNewKey, "",
     "for S3 the URL's, `LITESTREAM_S3_ENDPOINT`, `AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, the profile's, or "
     "Amazon's; else Google's or Azure's",
     "The server, such as `https://t3.storage.dev` or `http://minio:9000`. A bare host gets `https://`, or `http://` "
     "if it is this machine."},
    {"backup.region", kNewKey, "", "the URL's, `AWS_REGION`, `AWS_DEFAULT_REGION`, the profile's, or `us-east-1`",
     "The bucket's region."},
    {"backup.access-key-id", kNewKey, "", "`AWS_ACCESS_KEY_ID`",
     "The access key for S3. It needs `backup.secret-access-key`."},
    {"backup.secret-access-key", kNewKey, "", "`AWS_SECRET_ACCESS_KEY`", "The access key's secret."},
    {"backup.profile", kNewKey, "", "`AWS_PROFILE`, or `default`",
     "The profile in `~/.aws/credentials` and `~/.aws/config`."},
    {"backup.path-style", kNewKey, "", "`true` if there is an endpoint",
     "Whether the bucket's name is in the path of a request. Otherwise it is in the host name."},
    {"backup.ca-file", kNewKey, "", "the URL's, `AWS_CA_BUNDLE`, or the system's authorities",
     "A PEM file with the certificate authority of an S3 server."},
    {"backup.instance-role", kNewKey, "false", "",
     "Asks an EC2 instance's metadata service for credentials, if there are no others."},
    {"backup.hide-credentials", kNewKey, "false", "", "Keeps the store's key from the application under `exec`."},
    {"backup.sse", kNewKey, "", "the bucket's",
     "The server-side encryption that uploads ask for: `AES256`, `aws:kms` or `aws:kms:dsse`."},
    {"backup.sse-kms-key-id", kNewKey, "", "AWS's key for S3", "The KMS key for `backup.sse`."},
    {"backup.account-name", kNewKey, "", "the URL's, `AZURE_STORAGE_ACCOUNT`, or the connection string's",
     "The storage account in Azure."},
    {"backup.account-key", kNewKey, "", "from variables", "The storage account's key."},
    {"backup.sas-token", kNewKey, "", "from variables",
     "A shared access signature, with or without its `?`. It wins over the account's key."},
    {"backup.key", kNewKey, "", "`LITEFS_BACKUP_KEY`",
     "The key that encrypts the backup, made by `litefs secret new`. During a change a list of two, the new one first. "
     "Without a key, nothing is encrypted."},
    {"backup.key-file", kNewKey, "", "", "A file with the key, or with two on a line each."},
    {"backup.interval", kNewKey, "1s", "",
     "The shortest time between two uploads of new transactions: `10ms` to `1h`."},
    {"backup.retention", kNewKey, "30d", "",
     "How far back you can restore; at least `1s`. `d` means 24 hours, in every duration."},
    {"backup.stop-timeout", kNewKey, "20s", "", "How long a stopping node tries to upload the rest; at most `1h`."},
    {"backup.heartbeat-url", kNewKey, "", "",
     "A monitor's URL. The primary requests it while the backup works, unless the node runs inside an application."},
    {"backup.heartbeat-interval", kNewKey, "5m", "", "The time between those requests; at least `1s`."},
    {"backup.restore-if-empty", kNewKey, "false", "always `true` with the lease `bucket`",
     "Lets a node restore at its start: all databases if no node has data, or a file that is gone. The node does not "
     "start on data from which the backup cannot go on."},
    {"backup.seed-from", kNewKey, "", "",
     "The URL of another backup, which is only read. If the node and its own backup are empty, it begins with a copy "
     "of that one. It implies `restore-if-empty`. An empty value is none."},
    {"backup.environment", kNewKey, "", "from variables",
     "A name such as `production`. The backup keeps the first one, and a new node with another name does not start. "
     "The default is `LITEFS_ENVIRONMENT`, or what the platform says."},
    {"backup.former-urls", kNewKey, "", "",
     "Further prefixes where Litestream kept these databases. A node without data does not start empty if one has such "
     "a backup."},
    {"backup.type", kLiteFsKey, "", "",
     "LiteFS's key, which is not needed. `file` goes with `backup.path`, an empty value turns the section off, and "
     "`litefs-cloud` is an error."},
    {"backup.path", kLiteFsKey, "", "",
     "LiteFS's way to write `backup.url: file://PATH`. Backups that LiteFS made cannot be read."},
    {"strict-verify", kLiteFsKey, "", "", "Has no effect. Pages are always verified against their checksums."},
    {"data.compress", kLiteFsKey, "", "", "Has no effect. Change records are always compressed."},
    {"tracing.compress", kLiteFsKey, "", "", "Has no effect. Rotated trace files stay plain text."},
    {"http.snapshot-timeout", kLiteFsKey, "", "", "Has no effect. A snapshot for a replica has no time limit."},
    {"backup.cluster", kLiteFsKey, "", "", "Has no effect. It was for LiteFS Cloud, which has ended."},
    {"backup.auth-token", kLiteFsKey, "", "", "Has no effect. It was for LiteFS Cloud, which has ended."},
};

}  // namespace

std::span<const KeyReference> key_references() { return kKeyReferences; }

}  // namespace litefs
