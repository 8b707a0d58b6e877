#include "tools/cli/commands/cli_change_log.h"

#include "base/json_writer.h"
#include "base/text_table.h"
#include "base/time_text.h"
#include "base/unit_text.h"
#include "changelog/log_inspection.h"
#include "db/state/paths.h"

namespace litefs {
namespace {

constexpr uint64_t kRecordsListed = 20;

const char* encoding_word(PageEncoding encoding) {
  switch (encoding) {
    case PageEncoding::kRaw: return "raw";
    case PageEncoding::kZstd: return "zstd";
    case PageEncoding::kPatch: return "patch";
    case PageEncoding::kDelta: return "delta";
  }
  return "?";
}

// Collects records as tables, or as JSON.
class RecordListing {
 public:
  explicit RecordListing(const CliCall& call) : is_json_(call.has("json")), with_pages_(call.words()[0] == "show") {
    json_.begin_object().key("name").value(call.words()[1]).key("records").begin_array();
  }

  Status add(const LogEntryInfo& info, RecordReader& record) {
    const RecordHeader& header = record.header();
    const char* kind = header.flags & RecordHeader::kDrop     ? "deleted"
                       : header.flags & RecordHeader::kCreate ? "created"
                                                              : "changed";
    if (!is_json_) {
      const uint64_t pages = TRY(add_pages(record));
      records_.row({position_text(info.position), std::to_string(header.epoch.value), rfc3339_text(header.wall_ms),
                    kind, std::to_string(pages), size_text(info.record_bytes),
                    size_text(uint64_t{header.size_after} * header.page_size)});
      return {};
    }
    json_.begin_object().key("position").value(position_text(info.position)).key("epoch").value(header.epoch.value);
    json_.key("first_txid")
        .value(hex16(header.txid_first.value))
        .key("checksum_before")
        .value(hex16(header.before.value));
    json_.key("time_ms").value(header.wall_ms).key("origin").value(hex16(header.origin.value)).key("kind").value(kind);
    json_.key("record_bytes").value(info.record_bytes).key("page_size").value(header.page_size);
    json_.key("size_pages").value(header.size_after);
    if (with_pages_) json_.key("pages").begin_array();
    const uint64_t pages = TRY(add_pages(record));
    if (with_pages_) json_.end_array();
    json_.key("page_count").value(pages).end_object();
    return {};
  }

  std::string take() {
    if (is_json_) return json_.end_array().end_object().take();
    return records_.text() + (with_pages_ ? "\n" + pages_.text() : "");
  }

 private:
  // Answers how many there are.
  Result<uint64_t> add_pages(RecordReader& record) {
    for (uint64_t count = 0;; ++count) {
      const std::optional<EncodedPage> page = TRY(record.next());
      if (!page) return count;
      if (with_pages_ && is_json_) {
        json_.begin_object().key("pgno").value(page->pgno).key("encoding").value(encoding_word(page->encoding));
        json_.key("bytes").value(page->bytes.size()).key("hash").value(hex16(page->hash.value)).end_object();
      } else if (with_pages_) {
        pages_.row({std::to_string(page->pgno), encoding_word(page->encoding), std::to_string(page->bytes.size()),
                    hex16(page->hash.value)});
      }
    }
  }

  const bool is_json_;
  const bool with_pages_;
  JsonWriter json_;
  Table records_{{"POSITION", "EPOCH", "TIME", "KIND", "PAGES", "RECORD", "DATABASE"}};
  Table pages_{{"PAGE", "ENCODING", "BYTES", "HASH"}};
};

}  // namespace

Result<int> log_command(CliCall& call) {
  const std::vector<std::string>& words = call.words();
  const bool shows = words.size() == 3 && words[0] == "show";
  const bool lists = (words.size() == 2 || words.size() == 3) && words[0] == "list";
  if (!shows && !lists) return call.wrong("log takes 'list NAME [TXID]' or 'show NAME TXID'");
  const std::string& name = words[1];
  TRY(check_database_name(name));
  const TxId newest = words.size() == 3 ? TRY(call.txid_of(words[2])) : TxId{UINT64_MAX};
  uint64_t left = shows ? 1 : TRY(call.count("n", kRecordsListed));
  const std::string data_dir = TRY(call.data_dir());
  const std::string directory = DatabasePaths(data_dir, name).log();
  std::unique_ptr<FileSystem> files = posix_file_system();
  if (!TRY(files->exists(directory)))
    return Error(ErrorCode::kNotFound, data_dir + " has no log of a database '" + name + "'");
  RecordListing listing(call);
  const auto visit = [&](const LogEntryInfo& info, RecordReader& record) -> Result<bool> {
    if (shows && info.position.txid < newest) return false;
    TRY(listing.add(info, record));
    return --left > 0;
  };
  if (const uint64_t torn_bytes = TRY(inspect_log(*files, directory, newest, visit)); torn_bytes != 0) {
    call.err() << "litefs: the log's last " << size_text(torn_bytes)
               << " are not shown: a record there is being written, or is damaged" << std::endl;
  }
  if (shows && left > 0) {
    return Error(ErrorCode::kNotFound, "the log of '" + name + "' has no transaction " + hex16(newest.value) +
                                           "; 'litefs log list' shows what it has");
  }
  call.show(listing.take());
  return 0;
}

}  // namespace litefs
