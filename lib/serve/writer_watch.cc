#include "serve/writer_watch.h"

#include <filesystem>

#include "env/process.h"

namespace litefs {
namespace {

constexpr std::chrono::milliseconds kWritersLookEvery{100};
// A look reads /proc. Looks take at most one part in this many of a processor.
constexpr int kWritersPauseFactor = 50;

}  // namespace

void WriterWatch::start() {
  if (!node_.options().lease.promotes_on_write || !node_.options().candidate) return;
  thread_ = node_.environment().runtime.start_thread("writer watch", [this] { run(); });
}

void WriterWatch::stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
    stopped_.notify_all();
  }
  thread_.reset();
}

std::set<std::string> WriterWatch::find_writers() {
  std::error_code error;
  const std::filesystem::path root = std::filesystem::canonical(node_.options().data_dir + "/db", error);
  std::set<std::string> databases, writers;
  for (const std::shared_ptr<Database>& database : node_.store().all()) databases.insert(root / database->name());
  for (const ProcessName& process : unhooked_writers(databases)) writers.insert(process_list_text({process}));
  for (const auto& [name, why] : front_end_.unreplicated()) writers.insert("the maker of " + name);
  return writers;
}

// Those that were there when the node lost the lease do not count. Two nodes would pass it back and forth for ever.
void WriterWatch::run() {
  Runtime& runtime = node_.environment().runtime;
  std::set<std::string> known;
  for (bool was_primary = false;;) {
    const Runtime::TimePoint began = runtime.now();
    const NodeRole role = node_.role();
    if (role == NodeRole::kReplica && node_.is_ready() && !node_.is_stopping()) {
      std::set<std::string> writers = find_writers();
      for (const std::string& writer : writers) {
        if (was_primary || known.contains(writer)) continue;
        node_.environment().log.info("a program without the preloaded library may write").kv("program", writer);
        node_.requests().promote_for_write([](const Status&) {});
      }
      known = std::move(writers);
      was_primary = false;
    }
    was_primary = was_primary || role == NodeRole::kPrimary;
    const Runtime::TimePoint ended = runtime.now();
    const auto pause = std::max<std::chrono::nanoseconds>(kWritersLookEvery, (ended - began) * kWritersPauseFactor);
    MutexLock lock(mutex_);
    while (!is_stopping_ && runtime.wait_until(stopped_, mutex_, ended + pause)) continue;
    if (is_stopping_) return;
  }
}

}  // namespace litefs
