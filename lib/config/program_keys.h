// The keys of litefs.yml that are about the process: exec, the log, the trace, and LiteFS's switches.
//
// Thread rule: one thread.
#pragma once

#include <vector>

#include "config/value_reader.h"

namespace litefs {

class ProgramKeys {
 public:
  struct Key {
    const char* name;
    Status (ProgramKeys::*set)(const std::string& key, const YamlNode& value);
  };
  static const std::vector<Key>& keys();

  ProgramKeys(ValueReader& reader, Options& options) : reader_(reader), options_(options) {}
  // Finds the directory and the patterns of serve.databases, and the default of data.dir that follows from them.
  void finish_choice();
  // Reports keys that do not fit each other, when all have been read.
  void finish();

 private:
  Status set_exec(const std::string& key, const YamlNode& value);
  Status set_preload(const std::string& key, const YamlNode& value);
  Status set_compared(const std::string& key, const YamlNode& value);
  Status set_health_url(const std::string& key, const YamlNode& value);
  Status set_application_timeout(const std::string& key, const YamlNode& value);
  Status set_user(const std::string& key, const YamlNode& value);
  Status set_switch(const std::string& key, const YamlNode& value);
  Status set_passthrough(const std::string& key, const YamlNode& value);
  Status set_wal_limit(const std::string& key, const YamlNode& value);
  Status set_serve_dir(const std::string& key, const YamlNode& value);
  Status set_patterns(const std::string& key, const YamlNode& value);
  Status set_primary_service(const std::string& key, const YamlNode& value);
  Status set_account_dir(const std::string& key, const YamlNode& value);
  Status set_log_level(const std::string& key, const YamlNode& value);
  Status set_log_format(const std::string& key, const YamlNode& value);
  Status set_trace_path(const std::string& key, const YamlNode& value);
  Status set_trace_limit(const std::string& key, const YamlNode& value);
  Status take_snapshot_timeout(const std::string& key, const YamlNode& value);

  Status add_command(const YamlNode& item, bool is_last);
  Status set_in_command(ExecCommand& command, const YamlNode::Entry& entry);
  Status make_relative(const std::string& key, std::vector<std::string>& patterns);
  void note(const std::string& key, const std::string& message);

  ValueReader& reader_;
  Options& options_;
  bool debug_ = false;
  bool traces_ = true;
};

}  // namespace litefs
