#include "db/state/divergence_note.h"

namespace litefs {

std::optional<DivergenceNote> DivergenceNote::read(FileSystem& files, const std::string& path) {
  constexpr size_t kNoteBytes = 6 * sizeof(uint64_t);
  const Result<Bytes> stored = files.read_all(path, kNoteBytes);
  if (!stored.ok() || stored.value().size() != kNoteBytes) return std::nullopt;
  const auto field = [&](size_t i) { return load_le64(stored.value().data() + i * sizeof(uint64_t)); };
  return DivergenceNote{.state = {Epoch(), TxId{field(0)}, Checksum{field(1)}},
                        .last_real = {Epoch{field(2)}, TxId{field(3)}, Checksum{field(4)}},
                        .has_commits = field(5) == 1};
}

Status DivergenceNote::write(FileSystem& files, const std::string& path) const {
  Bytes note;
  ByteWriter writer(note);
  for (const uint64_t field : {state.txid.value, state.checksum.value, last_real.epoch.value, last_real.txid.value,
                               last_real.checksum.value, uint64_t{has_commits}}) {
    writer.le64(field);
  }
  return files.write_atomically(path, note);
}

}  // namespace litefs
