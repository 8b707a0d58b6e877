#include "sql/immutable_vfs.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sql/sqlite_api.h"

namespace litefs {

struct ImmutableVfs::State {
  struct OpenFile {
    sqlite3_file base;
    State* state;
  };

  uint64_t size_bytes;
  Read source;
  Status reads{};
  std::string name = "litefs-immutable-" + std::to_string(reinterpret_cast<uintptr_t>(this));
  sqlite3_vfs table = *sqlite3_vfs_find("unix");

  static State& of(sqlite3_file* file) { return *reinterpret_cast<OpenFile*>(file)->state; }

  static int read(sqlite3_file* file, void* out, int size, sqlite3_int64 offset) {
    const MutableByteView bytes(static_cast<uint8_t*>(out), static_cast<size_t>(size));
    const Result<size_t> count = of(file).source(static_cast<uint64_t>(offset), bytes);
    if (!count.ok()) {
      of(file).reads = count.error();
      return SQLITE_IOERR_READ;
    }
    std::ranges::fill(bytes.subspan(count.value()), 0);
    return count.value() == bytes.size() ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
  }

  static sqlite3_io_methods methods() {
    sqlite3_io_methods made{};
    made.iVersion = 1;
    made.xClose = [](sqlite3_file*) { return SQLITE_OK; };
    made.xRead = read;
    made.xFileSize = [](sqlite3_file* file, sqlite3_int64* size) {
      *size = static_cast<sqlite3_int64>(of(file).size_bytes);
      return SQLITE_OK;
    };
    made.xLock = made.xUnlock = [](sqlite3_file*, int) { return SQLITE_OK; };
    made.xFileControl = [](sqlite3_file*, int, void*) { return SQLITE_NOTFOUND; };
    made.xDeviceCharacteristics = [](sqlite3_file*) { return SQLITE_IOCAP_IMMUTABLE; };
    return made;
  }

  static int open(sqlite3_vfs* table, const char* path, sqlite3_file* file, int flags, int* out_flags) {
    static const sqlite3_io_methods kMethods = methods();
    sqlite3_vfs* const usual = sqlite3_vfs_find("unix");
    if ((flags & SQLITE_OPEN_MAIN_DB) == 0) return usual->xOpen(usual, path, file, flags, out_flags);
    *reinterpret_cast<OpenFile*>(file) = {{&kMethods}, static_cast<State*>(table->pAppData)};
    if (out_flags) *out_flags = SQLITE_OPEN_READONLY;
    return SQLITE_OK;
  }
};

ImmutableVfs::ImmutableVfs(uint64_t size_bytes, Read read) : state_(new State{size_bytes, std::move(read)}) {
  state_->table.zName = name();
  state_->table.pAppData = state_.get();
  state_->table.xOpen = State::open;
  sqlite3_vfs_register(&state_->table, 0);
}

ImmutableVfs::~ImmutableVfs() { sqlite3_vfs_unregister(&state_->table); }

const char* ImmutableVfs::name() const { return state_->name.c_str(); }

const Status& ImmutableVfs::reads() const { return state_->reads; }

}  // namespace litefs
