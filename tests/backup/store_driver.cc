// Lets stores_test.py call a store.
//
//   store_driver CONFIGURATION RETRY_MS STALL_S      STALL_S 0: the store's own limit
//
// A line of the input is a call: a number, a verb and its arguments, between tabs. Each call runs on a thread of its
// own, and is answered by a line with its number, "ok" or the error's code, and the result or the message. Bytes are in
// files.
#include <atomic>
#include <iostream>
#include <sstream>

#include "backup/store/open_store.h"
#include "backup/store/retrying_store.h"
#include "backup/store/s3_request.h"
#include "backup/store/s3_store.h"
#include "config/options.h"

namespace litefs {
namespace {

using Words = std::vector<std::string>;

class ShiftedClock final : public Clock {
 public:
  void shift(int64_t ms) { shift_ms_ = ms; }
  int64_t monotonic_ns() override { return real_->monotonic_ns(); }
  int64_t wall_ms() override { return real_->wall_ms() + shift_ms_; }
  int64_t boottime_ms() override { return real_->boottime_ms(); }
  std::string boot_id() override { return real_->boot_id(); }

 private:
  const std::unique_ptr<Clock> real_ = system_clock();
  std::atomic<int64_t> shift_ms_{0};
};

class StoreDriver {
 public:
  Status open(const std::string& configuration, int64_t retry_ms, int64_t stall_s) {
    OptionsContext context;
    context.hostname = "machine";
    context.working_directory = "/";
    const BackupOptions options = TRY(parse_options(configuration, "litefs.yml", context)).backup;
    const BackupEnvironment env{*files_, clock_, *random_, system_runtime(), Log(null_log_sink()), ""};
    auto store = TRY(stall_s == 0 ? open_object_store(env, options) : s3_store(env, options, {.stall_s = stall_s}));
    store_ = retrying_store(env.runtime, std::move(store), {.time_max = std::chrono::milliseconds(retry_ms)});
    return {};
  }

  void answer(const std::string& number, const Result<std::string>& result) {
    MutexLock lock(output_mutex_);
    std::cout << number << '\t' << (result.ok() ? "ok" : error_code_name(result.error().code())) << '\t'
              << (result.ok() ? result.value() : result.error().message()) << '\n'
              << std::flush;
  }

  Result<std::string> call(const std::string& verb, const Words& words) {
    if (verb == "list" || verb == "list-all") return list(verb == "list-all", words);
    if (verb == "address") {
      const S3Bucket bucket{words.at(0), words.at(1), words.at(2), words.at(3) == "path"};
      return signed_s3_request(bucket, {.key = words.at(4)}, {}, 0).url;
    }
    if (verb == "versioned") {
      const ObjectStore::Versioned object = TRY(store_->get_versioned(words.at(0)));
      TRY(save(words.at(1), object.bytes));
      return std::to_string(object.age_ms) + " " + object.version;
    }
    if (verb == "replace") {
      const Bytes bytes = TRY(files_->read_all(words.at(1), ObjectStore::kObjectBytesMax));
      TRY(store_->replace(words.at(0), bytes, words.at(2)));
    }
    if (verb == "clock") clock_.shift(std::stoll(words.at(0)));
    if (verb == "cancel") store_->cancel();
    if (verb == "remove") TRY(store_->remove(words.at(0)));
    if (verb == "get") TRY(save(words.at(1), store_->get(words.at(0))));
    if (verb == "range") {
      TRY(save(words.at(1), store_->get_range(words.at(0), {std::stoull(words.at(2)), std::stoull(words.at(3))})));
    }
    if (verb.starts_with("put")) {
      const Bytes bytes = TRY(files_->read_all(words.at(1), ObjectStore::kObjectBytesMax));
      const auto how = verb == "put" ? ObjectStore::Put::kReplace : ObjectStore::Put::kIfAbsent;
      TRY(verb == "put-new" ? put_new_object(*store_, words.at(0), bytes) : store_->put(words.at(0), bytes, how));
    }
    return std::string();
  }

 private:
  Status save(const std::string& path, const Result<Bytes>& bytes) {
    if (!bytes.ok()) return bytes.error();
    return TRY(files_->open(path, OpenMode::kCreateNew))->write_at(0, bytes.value());
  }

  Result<std::string> list(bool takes_all_pages, const Words& words) {
    const ObjectStore::ListRequest request{words.at(0), words.at(1), std::stoull(words.at(2))};
    std::string text;
    const auto add = [&](const ObjectStore::Listed& object) {
      text += object.key + "=" + std::to_string(object.size_bytes) + " ";
    };
    if (takes_all_pages) {
      TRY(list_objects(*store_, request, add));
      return text;
    }
    const ObjectStore::ListPage page = TRY(store_->list(request));
    for (const ObjectStore::Listed& object : page.objects) add(object);
    return page.has_more ? text + "more" : text;
  }

  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  const std::unique_ptr<Random> random_ = system_random();
  ShiftedClock clock_;
  std::unique_ptr<ObjectStore> store_;
  Mutex output_mutex_;
};

int drive_store(const Words& arguments) {
  StoreDriver driver;
  const Status opened = driver.open(arguments.at(1), std::stoll(arguments.at(2)), std::stoll(arguments.at(3)));
  driver.answer("0", opened.ok() ? Result<std::string>("") : opened.error());
  std::vector<std::unique_ptr<Thread>> threads;
  std::cin.tie(nullptr);  // else reading would flush the output, which other threads write
  for (std::string line; opened.ok() && std::getline(std::cin, line);) {
    Words words;
    std::istringstream parts(line + '\t');
    for (std::string word; std::getline(parts, word, '\t');) words.push_back(word);
    threads.push_back(system_runtime().start_thread("call", [&driver, words] {
      driver.answer(words.at(0), driver.call(words.at(1), Words(words.begin() + 2, words.end())));
    }));
  }
  return 0;
}

}  // namespace
}  // namespace litefs

int main(int count, char** arguments) { return litefs::drive_store({arguments, arguments + count}); }
