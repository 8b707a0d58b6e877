#include "config/key_table.h"

#include <algorithm>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "config/options.h"
#include "test.h"

namespace litefs {
namespace {

// What each key's field holds after reading a file in which `key` has its effect. An empty `value` leaves the key out.
// The result is empty if the file is refused.
std::map<std::string, std::string> fields_with(const std::string& key, const std::string& value) {
  std::string text =
      "backup.url: s3://bucket/a\ntracing.path: /trace\nlease.advertise-url: http://a:1\n"
      "proxy.addr: ':1'\nproxy.target: a:2\nproxy.db: a\n";
  if (key.starts_with("lease.bucket.")) text += "lease.type: bucket\n";
  if (key.starts_with("lease.etcd.")) text += "lease: {type: etcd, etcd: {url: 'http://a:3', key: a}}\n";
  if (key.starts_with("lease.consul.")) text += "lease: {type: consul, consul: {url: 'http://a:3', key: a}}\n";
  if (key == "security.accept-plain") text += "security.secret-file: /secret\n";
  if (!value.empty()) text += key + ": '" + value + "'\n";
  const Result<Options> options =
      parse_options(text, "litefs.yml", {.variable = {}, .hostname = "machine", .working_directory = "/home"});
  if (!options.ok()) return {};
  std::map<std::string, std::string> fields;
  for (const KeyReference& row : describe_keys(options.value())) fields[row.name] = row.default_value;
  return fields;
}

// One value of each type, and the words that the key's explanation quotes.
std::vector<std::string> values_to_try(const KeyReference& key) {
  std::vector<std::string> values{"true", "false", "7", "7s", "7m", "7MB"};
  std::istringstream meaning(key.meaning);
  for (std::string word; std::getline(meaning, word, '`') && std::getline(meaning, word, '`');) values.push_back(word);
  return values;
}

TEST_CASE("each key has one row") {
  std::set<std::string> names;
  for (const KeyReference& key : key_references()) CHECK_MESSAGE(names.insert(key.name).second, std::string(key.name));
}

TEST_CASE("a key's printed default is what its field holds without the key, and parses back to that") {
  for (const KeyReference& key : key_references()) {
    if (key.default_value.empty()) continue;
    const std::string name = key.name;
    CAPTURE(name);
    const auto unset = fields_with(name, "");
    REQUIRE(!unset.empty());
    CHECK(unset.at(name) == key.default_value);
    CHECK(fields_with(name, key.default_value) == unset);
    // A default that is printed from a constant would never change.
    const auto changes_field = [&](const std::string& other) {
      const auto fields = fields_with(name, other);
      return !fields.empty() && fields.at(name) != key.default_value;
    };
    CHECK(std::ranges::any_of(values_to_try(key), changes_field));
  }
}

}  // namespace
}  // namespace litefs
