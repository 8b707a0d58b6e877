#include "changelog/log_inspection.h"

#include "changelog/segment.h"

namespace litefs {
namespace {

// Oldest first.
Result<std::vector<SegmentEntry>> whole_entries(SegmentReader& reader, bool may_be_torn) {
  std::vector<SegmentEntry> entries;
  for (uint64_t at = 0; at < reader.limit_bytes(); at = entries.back().end_bytes()) {
    Result<SegmentEntry> entry = read_entry(reader, at);
    if (!entry.ok() && may_be_torn && entry.error().code() == ErrorCode::kCorrupt) break;
    entries.push_back(TRY(entry));
  }
  return entries;
}

}  // namespace

Result<uint64_t> inspect_log(FileSystem& files, const std::string& directory, TxId newest, const RecordVisitor& visit) {
  std::vector<std::string> names = TRY(files.list(directory));
  std::erase_if(names, [](const std::string& name) { return !SegmentName::parse(name); });
  uint64_t torn_bytes = 0;
  for (auto name = names.rbegin(); name != names.rend(); ++name) {
    if (SegmentName::parse(*name)->txid > newest) continue;
    const std::unique_ptr<File> file = TRY(files.open_if_there(directory + "/" + *name, OpenMode::kReadOnly));
    if (!file) continue;  // the owner has trimmed the log meanwhile
    SegmentReader reader(*file, TRY(file->info()).size_bytes);
    const std::vector<SegmentEntry> entries = TRY(whole_entries(reader, name == names.rbegin()));
    torn_bytes += reader.limit_bytes() - (entries.empty() ? 0 : entries.back().end_bytes());
    for (auto entry = entries.rbegin(); entry != entries.rend(); ++entry) {
      const LogEntryInfo& info = entry->envelope.info;
      if (info.txid_first > newest) continue;
      TRY(check_record(reader, *entry));
      SegmentRecordSource source(reader, entry->record_offset_bytes(), info.record_bytes);
      RecordReader record = TRY(RecordReader::open(source));
      if (!TRY(visit(info, record))) return torn_bytes;
    }
  }
  return torn_bytes;
}

}  // namespace litefs
