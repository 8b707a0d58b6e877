#include "changelog/log_inspection.h"

#include "changelog/segment.h"

namespace litefs {
namespace {

Result<bool> is_damaged(const Status& checked) {
  if (!checked.ok() && checked.error().code() != ErrorCode::kCorrupt) return checked.error();
  return !checked.ok();
}

// Oldest first.
Result<std::vector<SegmentEntry>> whole_entries(SegmentReader& reader, bool may_be_torn) {
  std::vector<SegmentEntry> entries;
  for (uint64_t at = 0; at < reader.limit_bytes(); at = entries.back().end_bytes()) {
    Result<SegmentEntry> entry = read_entry(reader, at);
    if (!entry.ok() && may_be_torn && entry.error().code() == ErrorCode::kCorrupt) break;
    entries.push_back(TRY(entry));
  }
  // A busy log ends in zeros, so the file's size does not show that its last record is torn. The record's hash does.
  const bool has_rest = may_be_torn && !entries.empty() && entries.back().end_bytes() < reader.limit_bytes();
  if (has_rest && TRY(is_damaged(check_record(reader, entries.back())))) entries.pop_back();
  return entries;
}

// 0 also if a running node has appended an entry at `end_bytes` meanwhile.
Result<uint64_t> count_lasting_torn_bytes(File& file, uint64_t end_bytes, uint64_t size_bytes) {
  const uint64_t torn_bytes = TRY(count_torn_bytes(file, end_bytes, size_bytes));
  if (torn_bytes == 0) return torn_bytes;
  SegmentReader again(file, TRY(file.info()).size_bytes);
  const Result<SegmentEntry> next = read_entry(again, end_bytes);
  return next.ok() && check_record(again, next.value()).ok() ? 0 : torn_bytes;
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
    const uint64_t end_bytes = entries.empty() ? 0 : entries.back().end_bytes();
    torn_bytes += TRY(count_lasting_torn_bytes(*file, end_bytes, reader.limit_bytes()));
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
