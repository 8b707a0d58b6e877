#include "backup/format/index_codec.h"

#include <algorithm>
#include <tuple>
#include <type_traits>

#include "db/state/paths.h"
#include "sqlite/header.h"

namespace litefs {
namespace {

// A number that is stored in 8 bytes, as it looks random.
template <class T>
struct Fixed64 {
  T& value;
};
template <class T>
Fixed64<T> fixed64(T& value) {
  return {value};
}

template <class T, class Wanted>
concept IsA = std::is_same_v<std::remove_const_t<T>, Wanted>;

// The stored fields of each structure, in their order. The encoder and the decoder both go by these.
void stored_fields(auto& io, IsA<TxId> auto& v) { io(v.value); }
void stored_fields(auto& io, IsA<Epoch> auto& v) { io(v.value); }
void stored_fields(auto& io, IsA<Checksum> auto& v) { io(fixed64(v.value)); }
void stored_fields(auto& io, IsA<DatabaseId> auto& v) { io(fixed64(v.value)); }
void stored_fields(auto& io, IsA<Position> auto& v) { io(v.epoch, v.txid, v.checksum); }
void stored_fields(auto& io, IsA<Permissions> auto& v) { io(v.uid, v.gid, v.mode); }
void stored_fields(auto& io, IsA<ObjectId> auto& v) { io(fixed64(v.run), v.serial); }
void stored_fields(auto& io, IsA<IndexPlace> auto& v) { io(fixed64(v.backup), v.object); }
void stored_fields(auto& io, IsA<PieceRef> auto& v) { io(v.object, v.offset_bytes, v.size_bytes, fixed64(v.hash)); }
void stored_fields(auto& io, IsA<ObjectBytes> auto& v) { io(v.object, v.bytes); }
void stored_fields(auto& io, IsA<Moment> auto& v) { io(v.position, v.time_ms); }
void stored_fields(auto& io, IsA<StoredRange> auto& v) { io(v.sum, v.piece); }
void stored_fields(auto& io, IsA<Section> auto& v) {
  io(v.first, v.last, v.first_ms, v.last_ms, v.content_bytes, v.pieces);
}
void stored_fields(auto& io, IsA<BackupSnapshot> auto& v) {
  io(v.first, v.consistent, v.time_ms, v.size_pages, v.table, v.objects);
}
void stored_fields(auto& io, IsA<Timeline> auto& v) {
  io(v.begin, v.start, v.has_creation, v.first, v.last_ms, v.page_size, v.size_pages, v.snapshots, v.sections);
}
void stored_fields(auto& io, IsA<DatabaseBackup> auto& v) { io(v.id, v.permissions, v.timelines); }
void stored_fields(auto& io, IsA<RunInfo> auto& v) { io(fixed64(v.id), v.epoch, fixed64(v.node.value)); }
void stored_fields(auto& io, IsA<BeginEdit> auto& v) { io(v.begin, v.start, v.moment, v.page_size, v.size_pages); }
void stored_fields(auto& io, IsA<ForkEdit> auto& v) { io(v.at, v.size_pages); }
void stored_fields(auto& io, IsA<SectionEdit> auto& v) { io(v.section, v.size_pages); }
void stored_fields(auto& io, IsA<FileEdit> auto& v) { io(v.id, v.permissions); }
void stored_fields(auto& io, IsA<CatalogEdit> auto& v) { io(v.name, v.change); }
void stored_fields(auto& io, IsA<PackIndex> auto& v) {
  io(fixed64(v.previous_hash), v.time_ms, v.seal, v.objects, v.edits);
}
void stored_fields(auto& io, IsA<ObjectInfo> auto& v) {
  io(v.size_bytes, v.dropped_ms, v.is_hourly, v.has_expired, v.is_lost);
}
void stored_fields(auto& io, IsA<Upkeep> auto& v) {
  io(v.regrouped_ms, v.daily_ms, v.verified_ms, v.next_restore_ms, v.restored_last, v.damage, v.gap_ms, v.trusted_ms,
     v.horizon_ms, fixed64(v.keeps_runs_before));
}
void stored_fields(auto& io, IsA<BackupCatalog> auto& v) {
  io(v.run, v.next_pack, fixed64(v.last_hash), v.time_ms, v.seals, v.upkeep, v.objects, v.databases);
}

class IndexEncoder {
 public:
  template <class... T>
  void operator()(const T&... values) {
    (put(values), ...);
  }
  Bytes take() { return std::move(bytes_); }

 private:
  template <class T>
  void put(const T& value) {
    if constexpr (std::is_class_v<T>) {
      stored_fields(*this, value);
    } else {
      out_.varint(static_cast<uint64_t>(value));
    }
  }
  template <class T>
  void put(const Fixed64<T>& number) {
    out_.le64(number.value);
  }
  void put(const std::string& text) { out_.string(text); }
  template <class T>
  void put(const std::optional<T>& value) {
    put(value.has_value());
    if (value) put(*value);
  }
  template <class T>
  void put(const std::vector<T>& values) {
    put(values.size());
    for (const T& value : values) put(value);
  }
  template <class Key, class T>
  void put(const std::map<Key, T>& values) {
    put(values.size());
    for (const auto& [key, value] : values) (*this)(key, value);
  }
  template <class... T>
  void put(const std::variant<T...>& value) {
    put(value.index());
    std::visit([this](const auto& alternative) { this->put(alternative); }, value);
  }

  Bytes bytes_;
  ByteWriter out_{bytes_};
};

// After the first fault it reads zeros.
class IndexDecoder {
 public:
  explicit IndexDecoder(ByteView bytes) : in_(bytes, "index") {}

  template <class... T>
  void operator()(T&&... values) {
    (get(values), ...);
  }
  bool is_whole() const { return is_sound_ && in_.at_end(); }

 private:
  static constexpr size_t kTextBytesMax = 1u << 16;
  static constexpr uint64_t kTimeMsMax = uint64_t{1} << 60;  // so that sums of times do not overflow

  template <class T>
  T checked(Result<T> read) {
    is_sound_ = is_sound_ && read.ok();
    return is_sound_ ? std::move(read).value() : T();
  }
  uint64_t number(uint64_t most) {
    const uint64_t value = checked(in_.varint());
    is_sound_ = is_sound_ && value <= most;
    return is_sound_ ? value : 0;
  }

  template <class T>
  void get(T& value) {
    stored_fields(*this, value);
  }
  void get(bool& value) { value = number(1) != 0; }
  void get(uint32_t& value) { value = static_cast<uint32_t>(number(UINT32_MAX)); }
  void get(uint64_t& value) { value = number(UINT64_MAX); }
  void get(int64_t& value) { value = static_cast<int64_t>(number(kTimeMsMax)); }
  void get(Timeline::Begin& value) {
    value = static_cast<Timeline::Begin>(number(static_cast<uint64_t>(Timeline::Begin::kGap)));
  }
  void get(Fixed64<uint64_t>& number) { number.value = checked(in_.le64()); }
  void get(std::string& text) { text = checked(in_.string(kTextBytesMax)); }
  template <class T>
  void get(std::optional<T>& value) {
    if (number(1) != 0) get(value.emplace(T{}));
  }
  template <class T>
  void get(std::vector<T>& values) {
    for (uint64_t left = number(in_.remaining()); left != 0 && is_sound_; --left) get(values.emplace_back());
  }
  template <class Key, class T>
  void get(std::map<Key, T>& values) {
    for (uint64_t left = number(in_.remaining()); left != 0 && is_sound_; --left) {
      Key key;
      get(key);
      is_sound_ = is_sound_ && (values.empty() || values.rbegin()->first < key);
      if (is_sound_) get(values.emplace_hint(values.end(), std::move(key), T())->second);
    }
  }
  template <class... T>
  void get(std::variant<T...>& value) {
    const uint64_t wanted = number(sizeof...(T) - 1);
    uint64_t index = 0;
    ((index++ == wanted ? get(value.template emplace<T>()) : void()), ...);
  }

  ByteReader in_;
  bool is_sound_ = true;
};

template <class T>
Bytes encode_placed(const IndexPlace& place, const T& value) {
  IndexEncoder out;
  out(place, value);
  return out.take();
}

template <class T>
Result<T> decode_placed(const IndexPlace& place, ByteView bytes) {
  IndexDecoder in(bytes);
  IndexPlace found;
  T value;
  in(found, value);
  if (found.backup != place.backup) return Error(ErrorCode::kCorrupt, "it belongs to another backup");
  if (found.object != place.object) return Error(ErrorCode::kCorrupt, "it has the content of " + found.object.key());
  if (!in.is_whole()) return Error(ErrorCode::kCorrupt, "its index cannot be decoded");
  return value;
}

// A restore makes a file of this name.
Status check_stored_name(const std::string& name) {
  return check_database_name(name).ok() ? Status()
                                        : Error(ErrorCode::kCorrupt, "it has a name that no database can have");
}

bool is_sound_timeline(const Timeline& timeline) {
  TxId last = timeline.start.txid;
  for (const Section& section : timeline.sections) {
    if (section.pieces.empty() || section.first.value != last.value + 1 || section.last.txid < section.first)
      return false;
    last = section.last.txid;
  }
  const bool has_pages = timeline.size_pages != 0 || !timeline.sections.empty() || !timeline.snapshots.empty();
  return !has_pages || valid_page_size(timeline.page_size);
}

}  // namespace

Bytes encode_pack_index(const IndexPlace& place, const PackIndex& index) { return encode_placed(place, index); }

Result<PackIndex> decode_pack_index(const IndexPlace& place, ByteView bytes) {
  PackIndex index = TRY(decode_placed<PackIndex>(place, bytes));
  for (const CatalogEdit& edit : index.edits) TRY(check_stored_name(edit.name));
  return index;
}

Bytes encode_catalog(const IndexPlace& place, const BackupCatalog& catalog) { return encode_placed(place, catalog); }

Result<BackupCatalog> decode_catalog(const IndexPlace& place, ByteView bytes) {
  BackupCatalog catalog = TRY(decode_placed<BackupCatalog>(place, bytes));
  for (const auto& [name, database] : catalog.databases) {
    TRY(check_stored_name(name));
    const std::vector<Timeline>& timelines = database.timelines;
    if (timelines.empty() || !std::all_of(timelines.begin(), timelines.end(), is_sound_timeline)) {
      return Error(ErrorCode::kCorrupt, "its history of " + name + " is not whole");
    }
  }
  return catalog;
}

Bytes encode_range_table(const std::vector<StoredRange>& ranges) {
  IndexEncoder out;
  out(ranges);
  return out.take();
}

Result<std::vector<StoredRange>> decode_range_table(ByteView bytes) {
  IndexDecoder in(bytes);
  std::vector<StoredRange> ranges;
  in(ranges);
  if (!in.is_whole()) return Error(ErrorCode::kCorrupt, "a snapshot's table cannot be decoded");
  return ranges;
}

}  // namespace litefs
