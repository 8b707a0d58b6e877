// The keys of litefs.yml below `backup`, LITEFS_BACKUP_KEY, and the texts that name a store. No message repeats a
// secret. Thread rule: the class, one thread; the functions, any.
#pragma once

#include <vector>

#include "config/value_reader.h"
#include "env/file.h"

namespace litefs {

inline constexpr const char* kBackupKeyVariable = "LITEFS_BACKUP_KEY";

class BackupKeys {
 public:
  struct Key {
    const char* name;
    Status (BackupKeys::*set)(const std::string& key, const YamlNode& value);
  };
  static const std::vector<Key>& keys();

  BackupKeys(ValueReader& reader, Options& options) : reader_(reader), options_(options), backup_(options.backup) {}
  // Whether the section has an empty `type`, which is LiteFS's way to say "none". Its other keys are not read then.
  bool is_switched_off(const YamlNode& section);
  // When all keys have been read: reports those that do not fit each other. `values` has the keys that are given.
  void finish(const std::map<std::string, std::string>& values);

 private:
  Status set_url(const std::string& key, const YamlNode& value);
  template <std::string S3Options::*field, Result<std::string> (*parse)(const std::string&)>
  Status set_text(const std::string& key, const YamlNode& value);
  Status set_switch(const std::string& key, const YamlNode& value);
  Status set_key(const std::string& key, const YamlNode& value);
  Status set_key_file(const std::string& key, const YamlNode& value);
  Status set_duration(const std::string& key, const YamlNode& value);
  Status set_type(const std::string& key, const YamlNode& value);
  Status set_path(const std::string& key, const YamlNode& value);
  Status take_cloud_key(const std::string& key, const YamlNode& value);

  void finish_place();
  void finish_credentials(const std::map<std::string, std::string>& values);
  void finish_key(const std::map<std::string, std::string>& values);
  bool has(const std::string& key) const { return reader_.line_of(key) != 0; }
  void wrong(const std::string& key, const std::string& why);

  ValueReader& reader_;
  const Options& options_;
  BackupOptions& backup_;
  bool is_for_cloud_ = false;
};

// Checks "s3://BUCKET/PREFIX" or "file:///PATH", and returns it without a final '/'. A '%' in it is no escape.
Result<std::string> parse_backup_url(const std::string& text);
// The directory of a file:// URL that has been parsed. Empty for any other URL.
std::string backup_directory_of(const std::string& url);
// Checks "http[s]://HOST[:PORT][/PATH]", and returns it without a final '/'.
Result<std::string> parse_s3_endpoint(const std::string& text);
Result<std::string> parse_s3_region(const std::string& text);

// Takes the value of LITEFS_BACKUP_KEY, unless the options have a key or a key file. An empty `variable` stands for the
// process's environment.
Status take_backup_key_variable(const VariableLookup& variable, BackupOptions& backup);
// Those of the options, or of their file. Empty if the options have none.
Result<std::vector<std::string>> load_backup_keys(FileSystem& files, const BackupOptions& backup);

}  // namespace litefs
