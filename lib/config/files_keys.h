// The keys of litefs.yml that are about the application's files: files.*, and application.local-*.
//
// Thread rule: one thread.
#pragma once

#include <string>
#include <vector>

#include "config/value_reader.h"

namespace litefs {

class FilesKeys {
 public:
  struct Key {
    const char* name;
    Status (FilesKeys::*set)(const std::string& key, const YamlNode& value);
  };
  static const std::vector<Key>& keys();

  FilesKeys(ValueReader& reader, Options& options) : reader_(reader), options_(options) {}
  // After all other keys have their final values.
  Status finish();

 private:
  Status set_directories(const std::string& key, const YamlNode& value);
  Status set_patterns(const std::string& key, const YamlNode& value);
  Status set_pause(const std::string& key, const YamlNode& value);
  Status set_size(const std::string& key, const YamlNode& value);

  Error wrong(const std::string& key, const std::string& why) const;
  Status add_exclusion(const std::string& pattern);
  Status keep_apart(FilesOptions::Directory& directory);
  void share_with_databases(const FilesOptions::Directory& directory);

  ValueReader& reader_;
  Options& options_;
  FilesOptions& files_ = options_.program.files;
  std::vector<std::string> excluded_;
};

}  // namespace litefs
