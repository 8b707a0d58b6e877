// What a backup's reader takes from the store.
#include "backup/format/format_object.h"
#include "backup/format/index_codec.h"
#include "backup/read/restore_plan.h"
#include "backup/write/retention.h"
#include "changelog/page_codec.h"
#include "fuzz/fuzz.h"

namespace litefs::fuzz {
namespace {

constexpr IndexPlace kSamplePlace{7, {}};
constexpr const char* kSampleBackupKey = "q7Lw0cVx3mZr8TbN5hKd2YfJ9sPa6GuE1oRi4WnXtCe";

struct RisingRandom final : Random {
  void fill(MutableByteView out) override { std::fill(out.begin(), out.end(), ++next); }
  uint8_t next = 0;
};

// Input: the text without its last line, which is the checksum.
void fuzz_backup_format(ByteView input) {
  const std::string text = text_of(input) + "check " + hex16(page_hash(0, input).value) + "\n";
  for (const std::vector<std::string>& keys :
       {std::vector<std::string>(), std::vector<std::string>{kSampleBackupKey}}) {
    const Result<BackupFormat> format = BackupFormat::decode(as_bytes(text), keys, "format");
    if (format.ok()) CHECK(format.value().encode() == text && format.value().data_key.has_value() == !keys.empty());
  }
}

Inputs backup_format_seeds() {
  RisingRandom random;
  Inputs seeds;
  for (const BackupFormat& format :
       {BackupFormat::create(1, {}, random), BackupFormat::create(1, {kSampleBackupKey}, random)}) {
    const std::string text = format.encode();
    seeds.push_back(copy_of(text.substr(0, text.rfind("check "))));
  }
  return seeds;
}

std::vector<PackIndex> sample_packs() {
  const auto at = [](uint64_t epoch, uint64_t txid) { return Position{{epoch}, {txid}, {txid * 99}}; };
  const PieceRef piece{ObjectId::of(ObjectKind::kData, 1, 0), 0, 10, 5};
  const auto section = [&](uint64_t first, const Position& last, Pgno size_pages) {
    const auto time_ms = static_cast<int64_t>(last.txid.value * 100);
    return CatalogEdit{"a.db", SectionEdit{{{first}, last, time_ms - 50, time_ms, 10, {piece}}, size_pages}};
  };
  const CatalogEdit snapshot{"a.db", BackupSnapshot{at(1, 2), at(1, 3), 300, 2, piece, {{piece.object, 10}}}};
  std::vector<PackIndex> packs(4);
  packs[0].seal = RunInfo{1, {1}, {2}};
  packs[1].objects = {{piece.object, 10}};
  packs[1].edits = {{"a.db", BeginEdit{Timeline::Begin::kCreated, {}, {at(1, 1), 100}, 4096, 2}},
                    section(1, at(1, 5), 2),
                    {"a.db", FileEdit{{3}, Permissions{0, 0, 0600}}}};
  packs[2].edits = {snapshot, {"a.db", ForkEdit{{at(1, 4), 501}, 2}}, section(5, at(2, 7), 0)};
  packs[3].edits = {{"a.db", BeginEdit{Timeline::Begin::kGap, at(3, 9), {at(3, 9), 700}, 512, 1}},
                    section(10, at(3, 10), 1)};
  return packs;
}

// Whatever a catalog says, plans are made of it without a crash.
void use_catalog(BackupCatalog catalog) {
  for (const int64_t horizon_ms : {350, 600, 5000}) {
    for (const auto& [name, database] : catalog.databases) {
      for (const RestorePoint& point :
           {RestorePoint(), RestorePoint{.time_ms = horizon_ms}, RestorePoint{.txid = TxId{4}}}) {
        const Result<RestorePlan> plan = plan_restore(catalog, "", name, point);
        if (plan.ok())
          CHECK(plan.value().sections.empty() || plan.value().sections.front().first <= plan.value().until);
      }
    }
    expire_before(catalog, {horizon_ms, 2 * horizon_ms});
  }
}

// Input: the index.
void fuzz_backup_catalog(ByteView input) {
  const auto decode = [](ByteView bytes) { return decode_catalog(kSamplePlace, bytes); };
  check_round_trip(input, decode, [](const BackupCatalog& catalog) { return encode_catalog(kSamplePlace, catalog); });
  if (Result<BackupCatalog> catalog = decode(input); catalog.ok()) use_catalog(std::move(catalog).value());
  check_round_trip(input, decode_range_table, encode_range_table);
}

Inputs backup_catalog_seeds() {
  BackupCatalog catalog;
  for (const PackIndex& pack : sample_packs()) catalog.apply(pack, 0, 10).value();
  return {encode_catalog(kSamplePlace, catalog), encode_range_table({StoredRange()})};
}

// Input: the indexes.
void fuzz_backup_packs(ByteView input) {
  BackupCatalog catalog;
  for (const Bytes& part : split(input)) {
    const Result<PackIndex> pack = decode_pack_index(kSamplePlace, part);
    if (!pack.ok() || !catalog.apply(pack.value(), 0, part.size()).ok()) break;
  }
  use_catalog(std::move(catalog));
}

Inputs backup_packs_seeds() {
  Inputs parts;
  for (const PackIndex& pack : sample_packs()) parts.push_back(encode_pack_index(kSamplePlace, pack));
  return {join(parts)};
}

}  // namespace

Targets backup_targets() {
  return {{"backup-format", backup_format_seeds, fuzz_backup_format},
          {"backup-catalog", backup_catalog_seeds, fuzz_backup_catalog},
          {"backup-packs", backup_packs_seeds, fuzz_backup_packs}};
}

}  // namespace litefs::fuzz
