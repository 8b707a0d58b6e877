// `litefs backup list`: the moments that a backup has. Thread rule: pure functions.
#pragma once

#include <string>

#include "backup/read/backup_reader.h"

namespace litefs {

// A line about the store, and a table with a row for each span of each database.
std::string backup_list_text(const std::string& url, const BackupSummary& summary);
std::string backup_list_json(const std::string& url, const BackupSummary& summary);

}  // namespace litefs
