#include "config/options.h"

#include <cstdio>
#include <map>
#include <random>

#include "config/convert.h"
#include "config/hostname.h"
#include "config/yaml_tree.h"
#include "seed.h"
#include "test.h"

namespace litefs {
namespace {

OptionsContext context() {
  OptionsContext context;
  context.hostname = "machine";
  context.working_directory = "/work";
  context.variable = [](const std::string& name) -> std::optional<std::string> {
    static const std::map<std::string, std::string> kValues = {
        {"APP", "shop"},    {"FLY_REGION", "ord"}, {"PRIMARY_REGION", "ord"}, {"LINES", "exec: x\nlog: {level: warn}"},
        {"LIST", "[a, b]"}, {"EMPTY", ""}};
    auto found = kValues.find(name);
    if (found == kValues.end()) return std::nullopt;
    return found->second;
  };
  return context;
}

Result<Options> read(const std::string& text) { return parse_options(text, "litefs.yml", context()); }

std::string error_of(const std::string& text) {
  Result<Options> options = read(text);
  return options.ok() ? "no error" : options.error().message();
}

// The two directories, then `more`, whose first line is line 3.
std::string with(const std::string& more) { return "fuse: {dir: /litefs}\ndata: {dir: /var/lib/litefs}\n" + more; }

TEST_CASE("the smallest file gets every default") {
  Options options = read("fuse:").value();
  CHECK(options.fuse_dir == "/litefs");
  CHECK(options.data_dir == "/var/lib/litefs");
  CHECK_FALSE(options.fuse_allow_other);
  CHECK(options.fuse_replica_open == ReplicaOpen::kAuto);
  CHECK_FALSE(options.fuse_uid);
  CHECK_FALSE(options.fuse_gid);
  CHECK_FALSE(options.fuse_mode);
  CHECK(options.primary_wait_ms == 5000);
  CHECK(options.fuse_other_files == OtherFiles::kRefuse);
  CHECK(options.retention_ms == 24LL * 3600 * 1000);
  CHECK(options.retention_bytes == uint64_t{1} << 30);
  CHECK(options.retention_monitor_interval_ms == 60'000);
  CHECK_FALSE(options.listens);
  CHECK(read("security: {insecure: true}").value().listen == HostPort{"", 20202});
  CHECK(options.candidate);
  CHECK(options.hostname == "machine");
  CHECK(options.primary == HostPort{"machine", 20202});
  CHECK(options.log_level == LogLevel::kInfo);
  CHECK(options.log_timestamps);
  CHECK(options.exec.empty());
}

TEST_CASE("every key is read") {
  Options options = read(R"(
fuse:
  dir: "/mnt//litefs/"
  allow-other: true
  replica-open: writable
  uid: 1000
  gid: 0
  mode: 0750
  other-files: local
  debug: false
data:
  dir: state/${APP}/../app
  compress: true
  retention: "1h30m"
  retention-size: 512MB
  retention-monitor-interval: 5s
exec: "myapp -addr ':80 80'"
exit-on-error: true
skip-sync: false
http:
  addr: "127.0.0.1:20203"
lease:
  type: "static"
  hostname: replica-${HOSTNAME}
  advertise-url: "http://primary:20202"
  candidate: no
  primary-wait: 1m
  consul:
log:
  level: warn
  format: text
  timestamp: false
proxy:
)")
                        .value();
  CHECK(options.fuse_dir == "/mnt/litefs");
  CHECK(options.fuse_allow_other);
  CHECK(options.fuse_replica_open == ReplicaOpen::kWritable);
  CHECK(options.fuse_uid == 1000u);
  CHECK(options.fuse_gid == 0u);
  CHECK(options.fuse_mode == 0750u);
  CHECK(options.primary_wait_ms == 60'000);
  CHECK(options.fuse_other_files == OtherFiles::kLocal);
  CHECK(options.data_dir == "/work/state/app");
  CHECK(options.retention_ms == 5'400'000);
  CHECK(options.retention_bytes == 512u << 20);
  CHECK(options.retention_monitor_interval_ms == 5000);
  CHECK(options.listen == HostPort{"127.0.0.1", 20203});
  CHECK_FALSE(options.candidate);
  CHECK(options.hostname == "replica-machine");
  CHECK(options.primary == HostPort{"primary", 20202});
  CHECK(options.log_level == LogLevel::kWarning);
  CHECK_FALSE(options.log_timestamps);
  REQUIRE(options.exec.size() == 1);
  CHECK(options.exec[0].argv == std::vector<std::string>{"myapp", "-addr", ":80 80"});
}

TEST_CASE("LiteFS's documented static example works as it is") {
  Options options = read(R"(# A file from LiteFS's manual: comments may hold $ANYTHING, ${even this}.
fuse:
  dir: "/litefs"
data:
  dir: "/var/lib/litefs"
exec:
  - cmd: "rails db:migrate"
    if-candidate: true
  - cmd: "rails server"
lease:
  type: "static"
  hostname: "${HOSTNAME}"
  advertise-url: "http://primary:20202"
  candidate: ${FLY_REGION == PRIMARY_REGION}
)")
                        .value();
  CHECK(options.candidate);
  REQUIRE(options.exec.size() == 2);
  CHECK(options.exec[0].if_candidate);
  CHECK(options.exec[0].argv == std::vector<std::string>{"rails", "db:migrate"});
  CHECK_FALSE(options.exec[1].if_candidate);
}

TEST_CASE("variables are replaced before the YAML is read, and lines keep their numbers") {
  CHECK(read("$LINES").value().log_level == LogLevel::kWarning);
  CHECK(read("lease: {type: raft, candidate: ${APP == 'x'}, databases: ${LIST}}").value().filter.globs.size() == 2);
  CHECK(read("data: {retention: $EMPTY}").value().retention_ms == Options().retention_ms);
  CHECK(error_of("$LINES\nhttp: 1").starts_with("litefs.yml:2: http: "));
  CHECK(error_of("$LINES\nhttp: ]").starts_with("litefs.yml:2: not YAML"));
  CHECK(error_of("exec: a\n$NOPE\nhttp:").starts_with("litefs.yml:2: the environment variable NOPE is not set"));
  OptionsContext plain = context();
  plain.variable = nullptr;
  CHECK(parse_options("exec: echo '$LINES'", "litefs.yml", plain).value().exec[0].argv[1] == "$LINES");
}

TEST_CASE("a variable in a comment or in an unused section means nothing") {
  const ConfigReport report = check_options(
      "exec: \"a #$APP $$APP\" # $LINES $NOPE ${A == B} ${\n"
      "lease: {type: static, consul: {url: $NOPE}}",
      "litefs.yml", context());
  REQUIRE(report.findings.empty());
  CHECK(report.options.exec[0].argv == std::vector<std::string>{"a", "#shop", "$APP"});
  CHECK(report.options.log_level == LogLevel::kInfo);
}

TEST_CASE("a comparison with a variable that is not set is a warning") {
  const ConfigReport report = check_options("lease:\n  candidate: ${A == B}", "litefs.yml", context());
  CHECK(report.status().ok());
  CHECK(report.options.candidate);
  REQUIRE(report.findings.size() == 1);
  CHECK(report.findings[0].text("f").starts_with("f:2: lease.candidate: A and B are not set, so ${A == B} is true"));
}

TEST_CASE("all mistakes are found at once, and none that only follows from another") {
  const ConfigReport report = check_options(R"(lease:
  type: consul
  candidate: perhaps
  databases: [a]
  consul: {url: $NOPE, ttl: 1ms}
exec: [{cmd: ''}, {cmd: a, restart: often}]
)",
                                            "a: b.yml", context());
  std::string places;
  for (const ConfigFinding& finding : report.findings)
    places += std::to_string(finding.line) + " " + finding.key + ", ";
  CHECK(places ==
        "3 lease.candidate, 5 lease.consul.ttl, 5 lease.consul.url, 6 exec.cmd, 6 exec.restart, 0 lease.consul.key, ");
}

TEST_CASE("a file of before LiteFS 0.3 is converted, with its variables and the defaults that it had") {
  const ConvertedConfig converted = convert_config(R"(mount-dir: '${NOPE}'
exec: [{cmd: "a \"b\"\t\\c", if-candidate: ${A == "b"}}, {cmd: 'it ''is so'' '}]
static: {advertise-url: http://a:1}
lease: {databases: [$A, b]}
backup: {type: litefs-cloud}
)",
                                                   "old.yml", context())
                                        .value();
  CHECK(converted.report.status().ok());
  CHECK(converted.text == R"(exec:
  - cmd: "a \"b\"\x09\\c"
    if-candidate: ${A == "b"}
  - cmd: 'it ''is so'' '
lease:
  databases: [$A, b]
  type: static
  advertise-url: http://a:1
  candidate: false
fuse:
  dir: '${NOPE}'
)");
  CHECK_FALSE(convert_config("mount-dir: /a\nfuse: {dir: /b}", "old.yml", context()).value().report.status().ok());
}

TEST_CASE("what a conversion writes out does not count as missing") {
  for (const char* old : {"consul: {url: 'http://a:1', key: k}", "consul: {url: 'http://a:1'}",
                          "static: {primary: true}", "lease: {static: {primary: true}}"}) {
    CAPTURE(old);
    const ConvertedConfig converted = convert_config(old, "old.yml", context()).value();
    CHECK(converted.report.status().ok());
    CHECK(read(converted.text).ok());
  }
}

TEST_CASE("aliases, merge keys, Null and a closing --- are read as YAML means them") {
  const std::string text = R"(---
lease: {hostname: &name köln, databases: Null, candidate: NULL}
exec:
  - &first {cmd: a, if-candidate: true}
  - {cmd: *name, <<: [*first, {if-candidate: false}]}
proxy:
  addr: ':1'
  target: 'a:2'
  db: &db a,b
  passthrough: [*db]
---
)";
  const std::string plain = R"(
lease: {hostname: köln}
exec: [{cmd: a, if-candidate: true}, {cmd: köln, if-candidate: true}]
proxy: {addr: ':1', target: 'a:2', db: 'a,b', passthrough: ["a,b"]}
)";
  const ConfigReport report = check_options(text, "litefs.yml", context());
  REQUIRE(report.status().ok());
  CHECK(report.options.hostname == "köln");
  CHECK(report.values == check_options(plain, "litefs.yml", context()).values);
  const std::string written = yaml_text(parse_yaml(text, "litefs.yml").value());
  CHECK(report.values == check_options(written, "litefs.yml", context()).values);
  CHECK(error_of("exec: &a ${EMPTY}\nlease: {candidate: *a}").find("its variable is empty") != std::string::npos);
}

TEST_CASE("aliases of aliases fill neither the memory nor the stack") {
  std::string wide = "- &a x\n", deep = wide;
  for (int i = 0; i < 40; ++i) {
    wide += "- &a [*a, *a, *a, *a, *a, *a, *a, *a]\n";
    deep += "- &a [*a]\n";
  }
  CHECK(error_of(wide).find("repeat too much") != std::string::npos);
  CHECK(error_of(deep).find("nested too deeply") != std::string::npos);
}

TEST_CASE("a node's name is one word of UTF-8") {
  for (const char* name : {"db-1", "köln", "東京", "\xf0\x9f\x90\x98"}) CHECK(check_hostname(name).ok());
  for (const char* name : {"a b", "a\x7f", "a\xc2\x85", "k\xf6ln", "\xc3", "\x80", "\xc1\x81", "\xed\xa0\x80",
                           "\xf4\x90\x80\x80", "\xff"}) {
    CHECK_FALSE(check_hostname(name).ok());
  }
}

TEST_CASE("a rule of durability has what it does not say from its section") {
  const Options options = read(with("lease: {type: raft, raft: {peers: 'http://a:1, http://b:2'}}\n"
                                    "durability:\n"
                                    "  databases: [{match: 'cache/*', level: async}, {match: '*.db', replicas: 2}]\n"
                                    "  level: quorum\n"
                                    "  durable: true\n"))
                              .value();
  CHECK(options.lease.raft.peers == std::vector<std::string>{"http://a:1", "http://b:2"});
  CHECK_FALSE(options.durability.of("cache/a.db").waits());
  CHECK(options.durability.of("a.db").words().starts_with("replicas=2, durable=true"));
  CHECK(options.durability.of("other").words().starts_with("quorum, durable=true"));
}

TEST_CASE("keys of the cluster that do not go together are refused") {
  const std::map<std::string, std::string> cases = {
      {"durability: {level: quorum}", "a quorum needs voters"},
      {"durability: {level: failover}", "a quorum needs voters"},
      {"durability: {level: async, replicas: 1}", "leave durability.level out"},
      {"durability: {databases: [{level: async}]}", "has no 'match: PATTERN'"},
      {"lease: {databases: [a]}", "lease.candidate: false"},
      {"replication: {source: 'http://a:1'}", "lease.candidate: false"},
      {"lease: {type: raft, raft: {peers: ['http://a:1', 'http://a:1']}}", "named twice"},
      {"lease: {type: etcd, etcd: {url: 'http://a:1'}}", "lease.etcd.key: is missing"},
      {"lease: {type: etcd, etcd: {url: 'http://a:1', key: k, ttl: 1s}}", "between 2s and 24h"},
  };
  for (const auto& [text, part] : cases) {
    const std::string message = error_of(with(text));
    CHECK_MESSAGE(message.find(part) != std::string::npos, message);
  }
}

TEST_CASE("errors name file, line and key, and what is allowed") {
  struct Case {
    const char* text;
    const char* message;
  };
  const Case cases[] = {
      {"dta:\n  dir: /x", "litefs.yml:3: dta: no such key; did you mean 'data'?"},
      {"http:\n  port: x", "litefs.yml:4: http.port: no such key; below http there are addr"},
      {"durability:\n  level: $EMPTY", "litefs.yml:4: durability.level: its variable is empty"},
      {"promote: true", "litefs.yml:3: promote: no such key; did you mean 'lease.promote'?"},
      {"consul:\n  url: x", "litefs.yml:4: consul.url: is called lease.consul.url since LiteFS 0.3"},
      {"lease:\n  candidate: $EMPTY", "litefs.yml:4: lease.candidate: its variable is empty"},
      {"fuse: {dir: /x}", "litefs.yml:3: fuse: given twice, first on line 1"},
      {"lease:\n  candidate: true\n  candidate: true", "litefs.yml:5: lease.candidate: given twice, first on line 4"},
      {"http: 20202", "litefs.yml:3: http: must hold keys of its own"},
      {"http: {addr: [a]}", "litefs.yml:3: http.addr: must be one value"},
      {"http: {addr: 20202}", "litefs.yml:3: http.addr: '20202' has no port"},
      {"lease: {candidate: maybe}", "litefs.yml:3: lease.candidate: 'maybe' is neither true nor false"},
      {"lease: {type: consul}", "litefs.yml: lease.consul.url: is missing"},
      {"lease: {type: paxos}", "litefs.yml:3: lease.type: 'paxos' is not static"},
      {"lease: {candidate: false}", "litefs.yml:3: lease.advertise-url: is missing"},
      {"lease: {hostname: a b}", "litefs.yml:3: lease.hostname: has a space"},
      {"lease: {hostname: $NOPE}", "litefs.yml:3: lease.hostname: the environment variable NOPE is not set"},
      {"lease: {advertise-url: 'primary:1'}", "litefs.yml:3: lease.advertise-url: 'primary:1' is not a URL"},
      {"lease:\n  consul:\n    url: x", "litefs.yml: lease.type: is missing"},
      {"backup: {type: x}", "litefs.yml:3: backup.type: 'x' is not file; remove"},
      {"tracing: {path: /litefs/x}", "litefs.yml:3: tracing.path: /litefs/x lies among the databases"},
      {"tracing: {max-size: 1MB}", "litefs.yml:3: tracing.max-size: '1MB' is not a number of megabytes"},
      {"exec: [{cmd: a, restart: always}, {cmd: b}]", "litefs.yml:3: exec.restart: with 'always' the next"},
      {"log: {level: loud}", "litefs.yml:3: log.level: 'loud' is not debug, info, warn or error"},
      {"log: {format: xml}", "litefs.yml:3: log.format: 'xml' is not text or json"},
      {"log: {level: warn, debug: true}", "litefs.yml:3: log.debug: contradicts log.level"},
      {"exec: 'a | b'", "litefs.yml:3: exec: '|' is a shell's"},
      {"exec:\n  - a b", "litefs.yml:4: exec: an item of the list is written '- cmd: …'"},
      {"exec:\n  - if-candidate: true", "litefs.yml:4: exec: an item has no cmd"},
      {"exec:\n  - cmd: ''", "litefs.yml:4: exec.cmd: is empty"},
      {"exec:\n  - cmd: a\n    foo: b", "litefs.yml:5: exec.foo: no such key; an item has cmd, if-candidate"},
      {"exec:\n  - cmd: a\n    cmd: b", "litefs.yml:5: exec.cmd: given twice in one item"},
      {"http:\n\taddr: x", "litefs.yml:4: not YAML: "},
      {"lease: &a {raft: *a}", "litefs.yml:3: the alias *a has no anchor before it"},
      {"lease: {<<: text}", "litefs.yml:3: '<<' takes a map"},
      {"lease: {hostname: \"a\\u009bb\"}", "litefs.yml:3: lease.hostname: has a space or a control character"},
      {"---\nhttp: {addr: ':1'}", "litefs.yml:3: a second document begins"},
      {"? [a]\n: b", "litefs.yml:3: a key must be a word"},
  };
  for (const Case& c : cases) {
    CAPTURE(c.text);
    std::string message = error_of(with(c.text));
    CHECK_MESSAGE(message.rfind(c.message, 0) == 0, message);
  }
}

TEST_CASE("values that only look wrong together are refused") {
  CHECK(error_of("fuse:\n  dir: ''").rfind("litefs.yml:2: fuse.dir: is empty", 0) == 0);
  CHECK(error_of("fuse: {dir: /}").find("is the root directory") != std::string::npos);
  CHECK(error_of("fuse: {dir: /a}\ndata: {dir: /a}").rfind("litefs.yml:2: data.dir: /a lies in fuse.dir", 0) == 0);
  CHECK(error_of("fuse: {dir: /a}\ndata: {dir: /x/../a/b}").rfind("litefs.yml:2: data.dir: /a/b lies in", 0) == 0);
  CHECK(error_of("fuse: {dir: /a/b}\ndata: {dir: /a/}").rfind("litefs.yml:1: fuse.dir: /a/b lies in data.dir", 0) == 0);
  CHECK(read("fuse: {dir: /ab}\ndata: {dir: /a}").ok());
  CHECK(error_of("").starts_with("litefs.yml: the file is empty"));
  CHECK(error_of("just text").rfind("litefs.yml:1: the file must hold keys", 0) == 0);
}

TEST_CASE("an empty command means none, a debug switch means the level debug") {
  CHECK(read(with("exec: ${CMD:-}")).value().exec.empty());
  CHECK(read(with("exec:")).value().exec.empty());
  CHECK(read(with("log: {debug: true}")).value().log_level == LogLevel::kDebug);
}

TEST_CASE("bytes that are no YAML are an error with a line, never a crash") {
  CHECK(error_of(std::string("fuse: \xff\xfe")).rfind("litefs.yml:", 0) == 0);
  CHECK(error_of(std::string("a\0b: c", 6)).rfind("litefs.yml:", 0) == 0);
  std::string deep(100, '[');
  CHECK(error_of("a: " + deep).rfind("litefs.yml:1: nested too deeply", 0) == 0);
  CHECK(error_of(std::string(kYamlBytesMax + 1, ' ')).find("longer than") != std::string::npos);

  const std::string good = with("exec:\n  - cmd: 'a \"b\" ${APP}'\nlease: {hostname: x, candidate: true}\n");
  std::mt19937_64 random(test::test_seed());
  for (size_t cut = 0; cut < good.size(); ++cut) static_cast<void>(read(good.substr(0, cut)).ok());
  for (int round = 0; round < 20'000; ++round) {
    std::string bad = good;
    for (uint64_t n = random() % 4 + 1; n > 0; --n) {
      bad[random() % bad.size()] = static_cast<char>(random());
    }
    if (round % 10 == 0) static_cast<void>(convert_config("backup:\n" + bad, "litefs.yml", context()).ok());
    Result<Options> options = read(bad);
    if (!options.ok()) REQUIRE(options.error().message().rfind("litefs.yml", 0) == 0);
  }
}

}  // namespace
}  // namespace litefs
