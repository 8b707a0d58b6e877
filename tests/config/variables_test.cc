// What a variable in litefs.yml becomes: text, unless it is a whole list or map.
#include <random>

#include "config/convert.h"
#include "config/options.h"
#include "config/yaml_tree.h"
#include "seed.h"
#include "test.h"

namespace litefs::variables_test {
namespace {

using Words = std::vector<std::string>;

// V is `value`, and E is empty.
OptionsContext where_v_is(const std::string& value) {
  OptionsContext context;
  context.hostname = "machine";
  context.working_directory = "/home";
  context.variable = [value](const std::string& name) -> std::optional<std::string> {
    if (name == "V") return value;
    if (name == "E") return "";
    return std::nullopt;
  };
  return context;
}

Options options_of(const std::string& file, const std::string& value) {
  const Result<Options> options = parse_options(file, "f", where_v_is(value));
  REQUIRE_MESSAGE(options.ok(), file << " with " << value << ": " << options.error().message());
  return options.value();
}

std::string errors_of(const std::string& file, const std::string& value) {
  const Status status = check_options(file, "f", where_v_is(value)).status();
  return status.ok() ? "" : status.error().message();
}

Words command_of(const std::string& file, const std::string& value) { return options_of(file, value).exec.at(0).argv; }

Words databases_of(const std::string& written, const std::string& value) {
  return options_of("lease:\n  type: raft\n  candidate: false\n  databases:" + written, value).filter.globs;
}

TEST_CASE("a variable in a command is neither a comment nor a key") {
  CHECK(command_of("exec: echo ${V}", "a #b") == Words{"echo", "a", "#b"});
  CHECK(command_of("exec: echo ${V}", "a: b") == Words{"echo", "a:", "b"});
  CHECK(command_of("exec: ${V}", "echo a: b #c") == Words{"echo", "a:", "b", "#c"});
  CHECK(command_of("exec:\n  ${V}", "echo a: b #c") == Words{"echo", "a:", "b", "#c"});
  CHECK(command_of("exec: echo\n  ${V}", "a: b") == Words{"echo", "a:", "b"});
  CHECK(command_of("exec: [{cmd: echo $V}]", "a, b}") == Words{"echo", "a,", "b}"});
  CHECK(command_of("exec: ${V}", "'/my app'") == Words{"/my app"});
  CHECK(command_of("exec: ${V}", "\"/my app\" -x") == Words{"/my app", "-x"});
  CHECK(command_of("exec: echo $V", "x\nlog: {level: warn}") == Words{"echo", "x", "log:", "{level:", "warn}"});
}

TEST_CASE("a value is the same text in every kind of scalar, whatever its characters") {
  Words values = {"a #b",           "a: b",         "a:",     "- a",     "---",   "a\n---\nb", "a\nb: c",
                  "a\n\n  b",       "a\\nb",        "it's",   "a \"b\"", "[a",    "[::1]:80",  "{a",
                  "[a] b",          "$V ${E}$$",    "a\r\nb", "\xff",    "a\x01", "a\u2028",   "? a",
                  "\uE000aa\uE000", "\uE0010\uE001"};
  for (char c = '!'; c < 127; ++c) {
    if (c != '/') values.insert(values.end(), {c + std::string("a"), std::string("a ") + c + " b"});
  }
  const Words files = {"data:\n  dir: ${V}\n",     "data:\n  dir: $V # $V\n",    "data:\n  dir: \"${V}\"\n",
                       "data:\n  dir: '${V}'\n",   "data:\n  dir: |-\n    $V\n", "data:\n  dir: >-\n    $V\n",
                       "data:\n  dir: /home/$V\n", "data: {dir: ${V}}\n"};
  for (const std::string& file : files) {
    for (const std::string& value : values) CHECK(options_of(file + "log:", value).data_dir == "/home/" + value);
  }
}

TEST_CASE("an empty variable does not change what stands around it") {
  CHECK(command_of("exec: echo ${E}#a b:${E} c", "") == Words{"echo", "#a", "b:", "c"});
  CHECK(command_of("exec: ${E} 'my app' -x", "") == Words{"my app", "-x"});
  CHECK(command_of("exec:\n  ${E} 'my app' -x", "") == Words{"my app", "-x"});
  CHECK(command_of("${E}\nexec: ${E}\n  ${E}- cmd: 'a' ${E}\n    ${E}\n${E}log:${E}", "") == Words{"a"});
  CHECK(databases_of(" [a, ${E}]", "") == Words{"a"});
  CHECK(databases_of(" [${E}]", "").empty());
  for (const char* file : {"lease:\n  candidate: $V", "lease:\n  candidate: # why\n    $V"}) {
    CHECK(errors_of(file, "").starts_with("f:2: lease.candidate: its variable is empty"));
    CHECK(errors_of(file, " \n").starts_with("f:2: lease.candidate: its variable is empty"));
  }
}

TEST_CASE("a variable may hold a list, or some of its items") {
  const Words both = {"a", "b"};
  CHECK(databases_of(" ${V}", "[a, b]") == both);
  CHECK(databases_of(" ${V} # two", " [\"a\",\n 'b']\n") == both);
  CHECK(databases_of(" ${V}", "a, b") == both);
  CHECK(databases_of(" ${V}", "a,\n      b\n") == both);
  CHECK(databases_of(" ${V}", "\n  - a\n  - b") == both);
  CHECK(databases_of("${V}", "\n  - a\n  - b") == both);
  CHECK(databases_of("\n    ${V}", "- a\n    - b") == both);
  CHECK(databases_of("\n    - a\n    ${V}", "- b") == both);
  CHECK(databases_of(" [${V}]", "a, b") == both);
  CHECK(databases_of(" [${V}]", "a, \"b\"") == both);
  CHECK(databases_of(" [a${V}]", ",b") == both);
  CHECK(databases_of(" [${V}]", "*.db, a #b") == Words{"*.db", "a #b"});
  CHECK(databases_of(" ['${V}']", "a, b") == Words{"a, b"});
  CHECK(databases_of("\n    - ${V}", "*.db") == Words{"*.db"});
}

TEST_CASE("a variable may hold a map, some of its keys, or the name of one") {
  const std::pair<const char*, const char*> cases[] = {
      {"log: ${V}", "{level: warn}"},
      {"log: ${V}", "\n  level: warn"},
      {"log:\n  ${V}", "level: warn\n  format: text"},
      {"log:\n  format: text\n  ${V}\n  timestamp: true", "level: warn"},
      {"log: {format: text, ${V}}", "level: warn"},
      {"exec: |\n  a\n${V}\nhttp:", "# more\nlog:\n  level: warn\n"},
      {"${V}", "{\"log\": {\"level\": \"warn\"}}"},
      {"log:\n  ${V}: warn", "level"},
      {"log:\n  le${E}vel: warn", ""},
      {"log:\n  level: warn\n  ${V}level: $NOPE", "#"},
  };
  for (const auto& [file, value] : cases) CHECK(options_of(file, value).log_level == LogLevel::kWarning);
  CHECK(options_of("exec:\n  - ${V}\n    if-candidate: true", "cmd: a").exec.at(0).if_candidate);
  CHECK(command_of("exec: ${V}", "[{cmd: a b}]") == Words{"a", "b"});
}

TEST_CASE("a value without quotes in the file loses the blanks and quotes around it") {
  CHECK_FALSE(options_of("lease:\n  type: raft\n  candidate: ${V}", " false\n").candidate);
  CHECK(options_of("data:\n  dir: ${V}", "\"/a b\"").data_dir == "/a b");
  CHECK(options_of("data:\n  dir: ${NOPE:-'/a'}", "").data_dir == "/a");
  CHECK(options_of("data:\n  dir: '${V}'", "/a ").data_dir == "/a ");
  CHECK(options_of("data:\n  retention: ${V}", "~").retention_ms == Options().retention_ms);
}

TEST_CASE("the file's own escapes hold between the braces of a variable") {
  CHECK(command_of(R"(exec: "echo ${NOPE:-\"a b\"} ${V == \"x\"}")", "x") == Words{"echo", "a b", "true"});
  CHECK(command_of("exec: 'echo ${NOPE:-''a b''} ${V == ''x''}'", "x") == Words{"echo", "a b", "true"});
  CHECK(command_of("exec: 'echo ${E == ''}'", "") == Words{"echo", "true"});
  CHECK(command_of(R"(exec: echo ${NOPE:-\"a} ${E == ''})", "") == Words{"echo", "\"a", "true"});
}

TEST_CASE("errors name the file's line and the variable's value") {
  CHECK(errors_of("exec: a $V\nhttp: 1", "b\nc\nd").starts_with("f:2: http: "));
  CHECK(errors_of("log: $V\nhttp: ]", "\n  level: warn\n").starts_with("f:2: not YAML"));
  CHECK(errors_of("http:\nlog: $V", "\n\n  level: loud").starts_with("f:2: log.level: 'loud' is not"));
  CHECK(errors_of("log:\n  level: $V", "warn #1").starts_with("f:2: log.level: 'warn #1' is not"));
  CHECK(errors_of("exec:\n  - cmd: a\n    $V: b", "c d").starts_with("f:3: exec.c d: no such key"));
  CHECK(errors_of("exec: $V $V", std::string(kYamlBytesMax / 2 + 1, '#')).contains("longer than"));
}

TEST_CASE("a line of the largest size with unclosed variables is refused within the case's time") {
  std::string file = "exec: ";
  while (file.size() < kYamlBytesMax - 2) file += "${";
  CHECK(errors_of(file, "") != "");
}

TEST_CASE("any value in any place gives options or an error with the file's name") {
  const Words pieces = {"$V", "${V}", "${E}", "${E:-\\'}", "exec", "log", ":",  ": ", "- ", " ",  "\n",     "\n  ", "#",
                        ",",  "[",    "]",    "{",         "}",    "'",   "\"", "|",  "\\", "\r", "\uE000", "0"};
  std::mt19937_64 random(test::test_seed());
  const auto some = [&](uint64_t most) {
    std::string text;
    for (uint64_t n = random() % most; n > 0; --n) text += pieces[random() % pieces.size()];
    return text;
  };
  for (int round = 0; round < 5000; ++round) {
    const std::string file = "exec: " + some(12), errors = errors_of(file, some(6));
    REQUIRE_MESSAGE((errors.empty() || errors.starts_with("f:")), errors);
  }
}

TEST_CASE("a reload compares the values of variables, and a converted file means the same") {
  const auto values_with = [](const char* value) {
    return check_options("exec: a $V\nproxy: {passthrough: [/$V]}", "f", where_v_is(value)).values;
  };
  CHECK(values_with("b #1").at("exec") == "a b #1");
  CHECK(values_with("b #1").at("proxy.passthrough") != values_with("b #2").at("proxy.passthrough"));

  const std::string old = "mount-dir: /a\nexec: [{cmd: echo $V}]";
  const std::string converted = convert_config(old, "f", where_v_is("unused")).value().text;
  CHECK(command_of(converted, "a: b #c") == Words{"echo", "a:", "b", "#c"});
}

}  // namespace
}  // namespace litefs::variables_test
