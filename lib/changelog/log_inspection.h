// Reads a change log that another process may be writing. It takes no lock, and opens nothing for writing.
// Thread rule: any thread.
#pragma once

#include <functional>

#include "changelog/change_log.h"
#include "changelog/record.h"

namespace litefs {

// Gets a record whose hash is verified. Answers whether it wants the one before.
using RecordVisitor = std::function<Result<bool>(const LogEntryInfo& info, RecordReader& record)>;

// Visits the records from the one that holds `newest`, or the last one before it, back to the oldest. Answers how many
// bytes it has passed over at the log's end, as they are no whole entry: one that is being appended, or a torn one.
// kCorrupt: anything else is wrong.
Result<uint64_t> inspect_log(FileSystem& files, const std::string& directory, TxId newest, const RecordVisitor& visit);

}  // namespace litefs
