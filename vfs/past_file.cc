#include "vfs/past_file.h"

#include <algorithm>

#include "vfs/answers.h"
#include "vfs/file.h"

namespace litefs {
namespace {

constexpr const char* kPastParameter = "at";

struct OpenPast {
  std::shared_ptr<Binding> binding;  // keeps the node open, whose environment the state uses
  std::shared_ptr<PastDatabase> state;
  std::string path;
};

struct PastVfsFile {
  sqlite3_file base;
  OpenPast* open;
};
static_assert(sizeof(PastVfsFile) <= sizeof(VfsFile));

OpenPast& past_of(sqlite3_file* file) { return *reinterpret_cast<PastVfsFile*>(file)->open; }

std::string past_root(const Binding& binding) { return binding.options().data_dir + "/at/"; }

// Programs that make URIs write a blank as '+', and those that read them may make a blank of a zone's '+'. SQLite does
// neither. Between the time of day and a digit both are the sign of a zone, and elsewhere both are a blank.
std::string without_uri_blanks(std::string text) {
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '+' && text[i] != ' ') continue;
    const bool is_before_digit = i + 1 < text.size() && text[i + 1] >= '0' && text[i + 1] <= '9';
    const bool is_before_year = text.compare(i + 1, 2, "20") == 0;  // no zone is 20 hours ahead
    text[i] = is_before_digit && !is_before_year && text.find(':') < i ? '+' : ' ';
  }
  return text;
}

int close_past(sqlite3_file* file) {
  // In a forked process a mutex may be held for ever.
  if (!past_of(file).binding->forked()) delete &past_of(file);
  file->pMethods = nullptr;
  return SQLITE_OK;
}

int read_past(sqlite3_file* file, void* out, int size, sqlite3_int64 offset) {
  const OpenPast& past = past_of(file);
  try {
    if (past.binding->forked()) return refuse(SQLITE_IOERR_READ, past.path, "this process was forked");
    const MutableByteView bytes(static_cast<uint8_t*>(out), static_cast<size_t>(size));
    const Result<size_t> read = past.state->read(static_cast<uint64_t>(offset), bytes);
    if (!read.ok()) return refuse(SQLITE_IOERR_READ, past.path, read.error().message());
    if (read.value() == bytes.size()) return SQLITE_OK;
    std::fill(bytes.data() + read.value(), bytes.data() + bytes.size(), 0);
    return SQLITE_IOERR_SHORT_READ;
  } catch (const std::bad_alloc&) {
    return SQLITE_IOERR_NOMEM;
  } catch (const std::exception& error) {
    return refuse(SQLITE_IOERR_READ, past.path, error.what());
  }
}

constexpr sqlite3_io_methods past_methods() {
  sqlite3_io_methods methods{};
  methods.iVersion = 1;
  methods.xClose = close_past;
  methods.xRead = read_past;
  methods.xWrite = [](sqlite3_file*, const void*, int, sqlite3_int64) { return SQLITE_READONLY; };
  methods.xTruncate = [](sqlite3_file*, sqlite3_int64) { return SQLITE_READONLY; };
  methods.xSync = [](sqlite3_file*, int) { return SQLITE_OK; };
  methods.xFileSize = [](sqlite3_file* file, sqlite3_int64* size) {
    *size = static_cast<sqlite3_int64>(past_of(file).state->info().size_bytes());
    return SQLITE_OK;
  };
  methods.xLock = [](sqlite3_file*, int level) { return level > SQLITE_LOCK_SHARED ? SQLITE_READONLY : SQLITE_OK; };
  methods.xUnlock = [](sqlite3_file*, int) { return SQLITE_OK; };
  methods.xCheckReservedLock = [](sqlite3_file*, int* is_reserved) {
    *is_reserved = 0;
    return SQLITE_OK;
  };
  methods.xFileControl = [](sqlite3_file*, int, void*) { return SQLITE_NOTFOUND; };
  methods.xSectorSize = [](sqlite3_file*) { return 512; };
  methods.xDeviceCharacteristics = [](sqlite3_file*) { return SQLITE_IOCAP_IMMUTABLE; };
  return methods;
}

constexpr sqlite3_io_methods kPastMethods = past_methods();

Result<std::shared_ptr<PastDatabase>> state_at_path(const Binding& binding, const std::string& path) {
  const std::string root = past_root(binding);
  const size_t slash = path.starts_with(root) ? path.find('/', root.size()) : std::string::npos;
  if (slash == std::string::npos) return Error(ErrorCode::kInvalid, "it is not a database of this node's");
  const RestorePoint point = TRY(binding.past().point_of(path.substr(root.size(), slash - root.size())));
  return binding.past().open(path.substr(slash + 1), point);
}

}  // namespace

bool names_past(const char* name) { return name && sqlite3_uri_parameter(name, kPastParameter); }

Result<Binding::DatabasePath> past_path(const Binding& binding, const char* name) {
  Binding::DatabasePath live = TRY(binding.database_path(name));
  const std::string asked = without_uri_blanks(sqlite3_uri_parameter(name, kPastParameter));
  const RestorePoint point = TRY(binding.past().point_of(asked));
  live.path = past_root(binding) + point_text(point) + live.path.substr(binding.root().size());
  return live;
}

int open_past(std::shared_ptr<Binding> binding, const char* path, sqlite3_file* file, int flags, int* out_flags) {
  Result<std::shared_ptr<PastDatabase>> state = state_at_path(*binding, path);
  if (!state.ok()) {
    // A store that refuses the credentials answers kReadOnly, which SQLite's users would take for a refused write.
    const int code = state.error().code() == ErrorCode::kReadOnly || is_transient(state.error())
                         ? SQLITE_CANTOPEN
                         : open_code(state.error());
    return refuse(code, path, state.error().message());
  }
  reinterpret_cast<PastVfsFile*>(file)->open = new OpenPast{std::move(binding), std::move(state).value(), path};
  file->pMethods = &kPastMethods;
  if (out_flags) *out_flags = (flags & ~(SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE)) | SQLITE_OPEN_READONLY;
  return SQLITE_OK;
}

}  // namespace litefs
