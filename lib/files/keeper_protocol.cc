#include "files/keeper_protocol.h"

namespace litefs {
namespace {

// Each message lists its fields once, for a PacketWriter and for a PacketReader.
class PacketWriter {
 public:
  void operator()(uint64_t number) { ByteWriter(packet_).varint(number); }
  void operator()(const std::string& text) { ByteWriter(packet_).string(text); }
  void operator()(const FilesOptions::Directory& directory) {
    (*this)(directory.path, directory.excluded, directory.own);
  }
  template <class Item>
  void operator()(const std::vector<Item>& items) {
    (*this)(items.size());
    for (const Item& item : items) (*this)(item);
  }
  template <class... Fields>
  requires(sizeof...(Fields) > 1) void operator()(const Fields&... fields) { ((*this)(fields), ...); }

  Bytes take() { return std::move(packet_); }

 private:
  Bytes packet_;
};

class PacketReader {
 public:
  explicit PacketReader(ByteView packet) : reader_(packet, "a packet of the keeper") {}

  void operator()(uint64_t& number) { keep(reader_.varint(), number); }
  void operator()(bool& flag) { keep(reader_.varint(), flag); }
  void operator()(std::string& text) { keep(reader_.string(kKeeperPacketBytesMax), text); }
  void operator()(FilesOptions::Directory& directory) { (*this)(directory.path, directory.excluded, directory.own); }
  template <class Item>
  void operator()(std::vector<Item>& items) {
    uint64_t count = 0;
    for ((*this)(count); outcome_.ok() && items.size() < count;) (*this)(items.emplace_back());
  }
  template <class... Fields>
  requires(sizeof...(Fields) > 1) void operator()(Fields&... fields) { ((*this)(fields), ...); }

  const Status& outcome() const { return outcome_; }

 private:
  template <class Read, class Field>
  void keep(const Result<Read>& read, Field& field) {
    read.ok() ? void(field = static_cast<Field>(read.value())) : void(outcome_ = read.error());
  }

  ByteReader reader_;
  Status outcome_;
};

void settings_fields(auto& settings, auto& visit) {
  auto& choice = settings.databases.choice;
  visit(settings.files.directories, settings.files.bytes_max, settings.databases.data_dir, settings.databases.directory,
        choice.patterns, choice.excluded, choice.takes_archive, choice.finds_by_use, choice.found,
        settings.archive_path, settings.keeps_own_changes, settings.takes_directories, settings.is_first_data,
        settings.has_application, settings.files.pause_max_ms, settings.may_refuse, settings.on_conflict);
}

void report_fields(auto& report, auto& visit) {
  visit(report.placed_ticket, report.stored_ticket, report.place_error, report.store_error, report.has_place_failed,
        report.has_store_failed, report.holds_changes, report.count, report.size_bytes, report.behind_since_ms,
        report.late_files, report.outward_links, report.lost_count, report.last_lost, report.shortfall,
        report.lacks_writes, report.warning, report.has_conflict, report.last_stray, report.undone, report.searches,
        report.trace);
}

}  // namespace

Bytes KeeperSettings::encode() const {
  PacketWriter writer;
  settings_fields(*this, writer);
  return writer.take();
}

Result<KeeperSettings> KeeperSettings::decode(ByteView packet) {
  KeeperSettings settings;
  PacketReader reader(packet);
  settings_fields(settings, reader);
  TRY(reader.outcome());
  return settings;
}

Bytes KeeperReport::encode() const {
  PacketWriter writer;
  report_fields(*this, writer);
  return writer.take();
}

Result<KeeperReport> KeeperReport::decode(ByteView packet) {
  KeeperReport report;
  PacketReader reader(packet);
  report_fields(report, reader);
  TRY(reader.outcome());
  return report;
}

}  // namespace litefs
