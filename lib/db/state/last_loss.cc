#include "db/state/last_loss.h"

#include <algorithm>
#include <memory>

#include "base/words.h"
#include "changelog/page_codec.h"

namespace litefs {
namespace {

constexpr size_t kLastLossBytesMax = 64u << 10;

std::string last_loss_path(const std::string& data_dir) { return data_dir + "/last-loss"; }
uint64_t hash_of_boot(Clock& clock) { return page_hash(0, as_bytes(clock.boot_id())).value; }

}  // namespace

Status note_loss(const DatabaseEnvironment& env, const std::string& database) {
  const std::string line = hex16(env.random.nonzero_u64()) + " " + hex16(hash_of_boot(env.clock)) + " " +
                           hex16(static_cast<uint64_t>(env.clock.boottime_ms())) + " " + database + "\n";
  const std::unique_ptr<File> file = TRY(env.files.open(last_loss_path(env.data_dir), OpenMode::kCreate));
  TRY(file->write_at(0, as_bytes(line)));
  TRY(file->sync());
  return env.files.sync_directory(env.data_dir);
}

void note_past_loss(const DatabaseEnvironment& env, const std::string& database) {
  const Status noted = note_loss(env, database);
  if (!noted.ok()) env.log.error("'litefs sync' will not tell of a loss").kv("database", database).error(noted.error());
}

Result<std::optional<LastLoss>> read_last_loss(FileSystem& files, Clock& clock, const std::string& data_dir) {
  const std::string path = last_loss_path(data_dir);
  if (!TRY(files.exists(path))) return std::optional<LastLoss>();
  const Bytes bytes = TRY(files.read_all(path, kLastLossBytesMax));
  const int64_t mtime_ns = TRY(files.info(path)).mtime_ns;
  const int64_t file_age_ms = std::max<int64_t>(0, clock.wall_ms() - mtime_ns / 1'000'000);
  const std::string text(bytes.begin(), bytes.end());
  Words line(std::string_view(text).substr(0, text.find('\n')));
  LastLoss loss;
  uint64_t boot = 0;
  int64_t boottime_ms = -1;
  loss.database = line.hex(loss.id).hex(boot).hex(boottime_ms).rest();
  if (!line || loss.database.empty() || boottime_ms < 0)
    return std::optional(LastLoss{.id = static_cast<uint64_t>(mtime_ns), .age_ms = file_age_ms});
  // The wall clock may have been set since.
  const int64_t now_ms = clock.boottime_ms();
  loss.age_ms =
      boot == hash_of_boot(clock) ? std::max<int64_t>(0, now_ms - boottime_ms) : std::max(now_ms, file_age_ms);
  return std::optional(loss);
}

}  // namespace litefs
