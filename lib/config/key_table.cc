#include "config/key_table.h"

#include <algorithm>
#include <cstdint>
#include <optional>

#include "config/key_parsers.h"
#include "config/security_keys.h"
#include "config/value_reader.h"

namespace litefs {
namespace {

// A switch of LiteFS that changes nothing here. The value `noted_value` gets a note that says so.
struct IgnoredSwitch {
  bool noted_value;
  const char* note;

  Status operator()(const KeyValue& value, Options&) const {
    if (TRY(value.parsed(parse_bool)) == noted_value) value.note(note);
    return {};
  }
};

Status ignore_snapshot_timeout(const KeyValue& value, Options&) {
  TRY(value.parsed(parse_duration_ms));
  value.note("has no effect: a copy for a replica may take as long as it needs");
  return {};
}

Status ignore_cloud_key(const KeyValue& value, Options& options) {
  if (!options.backup.is_for_litefs_cloud) value.note("has no effect: it was for LiteFS Cloud");
  return {};
}

// These keys are accepted so that LiteFS's files work.
void add_ignored_keys(auto& keys, Options& options) {
  keys.add("strict-verify", options, IgnoredSwitch{true, "has no effect: pages are always verified by their checksums"},
           "Has no effect. Pages are always verified against their checksums.")
      .in_litefs();
  keys.add("data.compress", options, IgnoredSwitch{false, "has no effect: change records are always compressed"},
           "Has no effect. Change records are always compressed.")
      .in_litefs();
  keys.add("tracing.compress", options, IgnoredSwitch{true, "has no effect: full trace files stay plain text"},
           "Has no effect. Rotated trace files stay plain text.")
      .in_litefs();
  keys.add("http.snapshot-timeout", options, ignore_snapshot_timeout,
           "Has no effect. A snapshot for a replica has no time limit.")
      .in_litefs();
  keys.add("backup.cluster", options, ignore_cloud_key, "Has no effect. It was for LiteFS Cloud, which has ended.")
      .in_litefs();
  keys.add("backup.auth-token", options, ignore_cloud_key, "Has no effect. It was for LiteFS Cloud, which has ended.")
      .in_litefs();
}

void add_all_keys(auto& keys, Options& options) {
  ProgramOptions& program = options.program;
  add_mount_keys(keys, options);
  add_fuse_kernel_keys(keys, program);
  add_serve_keys(keys, program.serve);
  add_data_keys(keys, options);
  add_http_keys(keys, options);
  add_exec_key(keys, options.exec);
  add_process_keys(keys, program);
  add_log_keys(keys, options);
  add_log_output_keys(keys, program);
  add_lease_keys(keys, options.lease, options);
  add_lease_type_keys(keys, options.lease);
  add_replication_keys(keys, options);
  add_durability_keys(keys, options.durability);
  add_application_keys(keys, options.application);
  add_files_keys(keys, program.files);
  add_changes_keys(keys, options.changes);
  add_proxy_keys(keys, options.proxy);
  add_kubernetes_keys(keys, program.kubernetes);
  add_security_keys<SecurityParsers>(keys, options.security);
  add_backup_keys(keys, options.backup);
  add_ignored_keys(keys, options);
}

// Visits the rows, and keeps what each row says.
struct KeyCollector {
  std::vector<KeyReference> references;

  KeyReference& add(const char* name, const auto& field, const auto& parser, const char* meaning) {
    KeyReference& key = references.emplace_back(KeyReference{.name = name, .meaning = meaning});
    if constexpr (requires { parser.print(field); }) {
      key.default_value = parser.print(field);
    } else if constexpr (requires { parser.print(static_cast<size_t>(field)); }) {
      key.default_value = parser.print(static_cast<size_t>(field));  // an enum
    }
    return key;
  }
  KeyReference& add(const char* name, bool field, const char* meaning) {
    return add(name, field, parser::Switch{}, meaning);
  }
};

// The casts turn the index of a parser::Choice into an enum or a bool.
template <class Field>
void assign_field(Field& field, const auto& parsed) {
  field = static_cast<Field>(parsed);
}
template <class Field>
void assign_field(std::optional<Field>& field, const auto& parsed) {
  field = static_cast<Field>(parsed);
}

// Has a branch for each form of parser in key_parsers.h.
Status read_field(const KeyValue& value, auto& field, const auto& parser) {
  if constexpr (requires { parser.read(value); }) {
    assign_field(field, TRY(parser.read(value)));
  } else if constexpr (requires { parser(std::string()); }) {
    assign_field(field, TRY(value.parsed(parser)));
  } else {
    TRY(parser(value, field));
  }
  return {};
}

// Visits the rows, and reads `value` by the row of its key.
struct KeyAssigner {
  const KeyValue& value;
  Status status{};
  KeyReference discarded{};

  KeyReference& add(const char* name, auto& field, const auto& parser, const char*) {
    if (value.key == name) status = read_field(value, field, parser);
    return discarded;
  }
  KeyReference& add(const char* name, bool& field, const char* meaning) {
    return add(name, field, parser::Switch{}, meaning);
  }
};

}  // namespace

Options default_options() {
  Options options;
  options.durability.otherwise.durable = true;
  return options;
}

std::vector<KeyReference> describe_keys(Options options) {
  KeyCollector collector;
  add_all_keys(collector, options);
  return std::move(collector.references);
}

std::span<const KeyReference> key_references() {
  // Never freed, because a thread may read a configuration while the process exits.
  static const std::vector<KeyReference>& references = *new std::vector(describe_keys(default_options()));
  return references;
}

const KeyReference* find_key(std::string_view name) {
  const std::span<const KeyReference> keys = key_references();
  const auto found = std::ranges::find(keys, name, &KeyReference::name);
  return found == keys.end() ? nullptr : &*found;
}

Status read_key(const KeyValue& value, Options& options) {
  KeyAssigner assigner{value};
  add_all_keys(assigner, options);
  return assigner.status;
}

void read_deferred_keys(ValueReader& reader, std::string_view prefix, Options& options) {
  for (const auto& [key, node] : reader.deferred_values()) {
    if (key.starts_with(prefix)) reader.report(read_key({reader, key, *node}, options));
  }
}

}  // namespace litefs
