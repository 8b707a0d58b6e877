// The SQLite VFS "litefs": a shim over "unix" (litefs/litefs.h: sqlite3_litefs_register).
//
// What it is asked to open of a database lies in DATA/db and is opened by "unix", whose file is then behind ours
// (vfs/file.h); temporary files are "unix"'s alone. There is one registration in a process, as SQLite has one list of
// VFSs and may hold on to one of them at any time: so it is never freed. A forked process has no node until it binds
// one.
#include <atomic>

#include "env/owned_descriptor.h"
#include "litefs/litefs.h"
#include "sql/sqlite_api.h"
#include "import/upload_import.h"
#include "vfs/answers.h"
#include "vfs/elsewhere.h"
#include "vfs/file.h"
#include "vfs/guest_hooks.h"
#include "vfs/past_file.h"
#include "vfs/registration.h"

namespace litefs {
namespace {

constexpr const char* kVfsName = "litefs";

// What SQLite's list of VFSs leads to.
struct Registered {
  sqlite3_vfs vfs{};
  sqlite3_vfs* real = nullptr;  // set before the first file is opened, then constant
};

Registered& registered() {
  static Registered& one = *new Registered;
  return one;
}

sqlite3_vfs* real_vfs() { return registered().real; }

// The node that it is registered for in this process. A forked one has a Registration of its own: the mutex of before
// may have been held when it was made.
struct Registration {
  explicit Registration(const Registration* parents)
      : forked(parents != nullptr), starter(parents ? parents->starter.load() : nullptr) {}

  const uint32_t generation = fork_generation();
  const bool forked;  // and before the fork there was one
  Mutex mutex;
  std::shared_ptr<Binding> binding GUARDED_BY(mutex);  // null: no node
  std::atomic<NodeStarter> starter;
  NodeUsers users;

  std::shared_ptr<Binding> bound() {
    MutexLock lock(mutex);
    return binding;
  }
};

Registration& registration() {
  static constinit std::atomic<Registration*> current{nullptr};
  Registration* now = current.load();
  while (!now || now->generation != fork_generation()) {
    auto next = std::make_unique<Registration>(now);
    if (current.compare_exchange_strong(now, next.get())) return *next.release();
  }
  return *now;
}

const char* no_node() {
  return registration().forked ? "this process was forked from the one that opened the node, and has none of its own"
                               : kNoNode;
}

// ---- files that are none of the node's ----

// Only who names no VFS, and has this one all the same, may mean other files than the node's.
bool is_default() { return sqlite3_vfs_find(nullptr) == &registered().vfs; }

// `name` as SQLite has it, with its URI parameters behind it.
bool names_elsewhere(const char* name) {
  return name && is_default() && !sqlite3_uri_parameter(name, "vfs") && leads_elsewhere(name);
}

void log_elsewhere(const std::shared_ptr<Binding>& binding, const char* name) {
  if (!binding || !is_first_elsewhere()) return;
  binding->log()
      .info("databases outside of the node's directory are SQLite's own, and not replicated; this is the first")
      .kv("file", name)
      .kv("directory", binding->root());
}

// ---- opening ----

// How often an open begins anew as the database has been deleted meanwhile.
constexpr int kOpensMax = 1000;

// `again`: it was being deleted, or had just been, which the gate then waits for.
Result<std::unique_ptr<VfsFile::State>> prepare(std::shared_ptr<Binding> binding, const char* path, int flags,
                                                bool again) {
  std::optional<FileName> name = binding->file_at(path);
  const bool is_database = flags & SQLITE_OPEN_MAIN_DB;
  // SQLite opens other databases' journals as if they were super-journals (pager_delsuper), so the name tells.
  if (!name || is_database != (name->kind == FileKind::kDatabase)) {
    return Error(ErrorCode::kInvalid, "it is not a file of this node's");
  }
  auto state = std::make_unique<VfsFile::State>();
  state->gate = binding->gate(name->database);
  state->name = *name;
  state->binding = std::move(binding);
  if (!is_database) {
    const bool writes = name->kind == FileKind::kJournal || name->kind == FileKind::kSuperJournal;
    if (!writes || !(flags & SQLITE_OPEN_READWRITE)) return state;
    // Only a replica refuses it: the files of a stopped database may be read, and its journal played back.
    const Status may = state->gate->may_write();
    if (!may.ok() && may.error().code() == ErrorCode::kReadOnly) return may.error();
    return state;
  }
  if (sqlite3_uri_boolean(path, "nolock", 0)) {
    return Error(ErrorCode::kInvalid, "nolock=1 is not possible: the node and other connections rely on the locks");
  }
  state->creates = (flags & SQLITE_OPEN_CREATE) && (again || !TRY(state->binding->files().exists(path)));
  TRY(state->gate->open(state->creates));
  return state;
}

// A database that is there is not made: when it has been deleted since, the gate must hear of the next one first.
// Null: it has been deleted meanwhile.
std::optional<int> open_database(VfsFile* file, VfsFile::State& state, const char* path, int flags, int* out_flags) {
  DeferredCloseFileSystem& files = state.binding->files();
  int code = SQLITE_CANTOPEN;
  auto used = files.use_database(path, [&] {
    const int create = state.creates ? 0 : SQLITE_OPEN_CREATE;
    code = real_vfs()->xOpen(real_vfs(), path, file->real(), flags & ~create, out_flags);
    if (code == SQLITE_OK && out_flags) *out_flags |= flags & create;
    return code == SQLITE_OK;
  });
  if (code != SQLITE_OK) {
    const Result<bool> there = files.exists(path);
    const bool deleted = (flags & SQLITE_OPEN_CREATE) && !state.creates && there.ok() && !there.value();
    return deleted ? std::optional<int>() : code;
  }
  if (used.ok() && !file->has_moved()) {
    state.database = used.value();
    return SQLITE_OK;
  }
  file->real()->pMethods->xClose(file->real());
  if (used.ok()) files.leave_database(*used.value());
  if (used.ok() || used.error().code() == ErrorCode::kNotFound) return {};
  if (used.error().code() == ErrorCode::kBusy && (flags & SQLITE_OPEN_CREATE)) return {};
  return refuse(SQLITE_CANTOPEN, state.name.text(), used.error().message());
}

// SQLite finds a journal and a WAL by the name. A connection to a database that was removed would play back, and
// unlink, those of the one that has the name now.
bool belongs_to_successor(Binding& binding, const char* path, int flags) {
  if (!(flags & (SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_WAL))) return false;
  const char* name = sqlite3_filename_database(path);
  sqlite3_file* database = binding.connection(name);
  if (!database) return false;
  // SQLite refuses that itself, but for a database that is empty.
  const bool makes_journal = (flags & SQLITE_OPEN_MAIN_JOURNAL) && (flags & SQLITE_OPEN_CREATE);
  return makes_journal ? VfsFile::of_real(database)->has_moved() : VfsFile::of_real(database)->has_successor();
}

int open_ours(const std::shared_ptr<Binding>& binding, const char* path, VfsFile* file, int flags, int* out_flags) {
  if (belongs_to_successor(*binding, path, flags)) {
    return refuse(SQLITE_CANTOPEN, path, "the connection's database was removed, and another one may have its name");
  }
  std::unique_ptr<VfsFile::State> state;
  std::optional<int> code;
  for (int opens = 0; !code; ++opens) {
    if (opens == kOpensMax) return refuse(SQLITE_CANTOPEN, path, "it is deleted again and again");
    auto prepared = prepare(binding, path, flags, opens > 0);
    if (!prepared.ok()) return refuse(open_code(prepared.error()), path, prepared.error().message());
    state = std::move(prepared).value();
    const bool is_database = state->name.kind == FileKind::kDatabase;
    code = is_database ? open_database(file, *state, path, flags, out_flags)
                       : real_vfs()->xOpen(real_vfs(), path, file->real(), flags, out_flags);
  }
  if (*code != SQLITE_OK) return *code;
  if (state->name.kind == FileKind::kDatabase) {
    state->given_name = path;
    binding->add_connection(path, file->real());
  }
  if (flags & (SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_WAL)) {
    if (sqlite3_file* database = binding->connection(sqlite3_filename_database(path))) {
      state->durability = VfsFile::of_real(database)->state->durability;
      if (flags & SQLITE_OPEN_WAL) state->connection = VfsFile::of_real(database)->state;
    }
  }
  if (state->name.kind == FileKind::kWal) {
    Status followed = state->gate->wal_opened();
    if (!followed.ok()) {
      file->real()->pMethods->xClose(file->real());
      return refuse(open_code(followed.error()), path, followed.error().message());
    }
  }
  begin_shim(file, std::move(state));
  return SQLITE_OK;
}

int open_file(sqlite3_vfs*, const char* path, sqlite3_file* f, int flags, int* out_flags) {
  VfsFile* file = reinterpret_cast<VfsFile*>(f);
  file->base.pMethods = nullptr;
  constexpr int kOurs = SQLITE_OPEN_MAIN_DB | SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_WAL | SQLITE_OPEN_SUPER_JOURNAL;
  // Ours is larger, so a file of "unix" alone fits in its place.
  // A database elsewhere has come through xFullPathname; what belongs to it lies beside it.
  const bool is_past = (flags & SQLITE_OPEN_MAIN_DB) && names_past(path);
  if (!path || !(flags & kOurs) || (!is_past && lies_elsewhere(path)))
    return real_vfs()->xOpen(real_vfs(), path, f, flags, out_flags);
  try {
    std::shared_ptr<Binding> binding = registration().bound();
    if (!binding) return refuse(SQLITE_CANTOPEN, path, no_node());
    if (binding->forked()) {
      return refuse(SQLITE_CANTOPEN, path, "this process was forked from the one that opened the node");
    }
    if (is_past) return open_past(std::move(binding), path, f, flags, out_flags);
    // Who rolls back reads the super-journal, and the journals that it names: some may lie elsewhere (pager_delsuper).
    if ((flags & SQLITE_OPEN_SUPER_JOURNAL) && !(flags & SQLITE_OPEN_CREATE) && !binding->file_at(path)) {
      return real_vfs()->xOpen(real_vfs(), path, f, flags, out_flags);
    }
    NodeUser user(registration().users);
    if (!user) return refuse(SQLITE_CANTOPEN, path, kEnding);
    return open_ours(binding, path, file, flags, out_flags);
  } catch (const std::exception& error) {
    return refuse(SQLITE_CANTOPEN, path, error.what());
  }
}

// ---- names ----

int delete_ours(Binding& binding, const FileName& name, const char* path, int sync) {
  // SQLite removes the journal that it has; of the others it does not always know whether they are there.
  if (name.kind != FileKind::kJournal) {
    int there = 0;
    const int asked = real_vfs()->xAccess(real_vfs(), path, SQLITE_ACCESS_EXISTS, &there);
    if (asked != SQLITE_OK) return refuse(SQLITE_IOERR_DELETE, name.text(), "whether it is there cannot be told");
    if (!there) return real_vfs()->xDelete(real_vfs(), path, sync);
  }
  std::shared_ptr<FileGate> gate = binding.gate(name.database);
  const bool commits = name.kind == FileKind::kJournal || name.kind == FileKind::kSuperJournal;
  const Status passed = commits ? before_journal_commit(*gate, name) : Status();
  const Result<bool> done = passed.ok() ? gate->before_unlink(name, sync != 0) : passed.error();
  if (!done.ok()) return refuse(io_code(done.error(), SQLITE_IOERR_DELETE), name.text(), done.error().message());
  if (done.value()) return SQLITE_OK;
  int code = real_vfs()->xDelete(real_vfs(), path, sync);
  // An owner that has died since may have done it: what was asked of it has happened.
  if (code == SQLITE_IOERR_DELETE_NOENT) code = SQLITE_OK;
  if (code == SQLITE_OK || code == SQLITE_IOERR_DIR_FSYNC) gate->unlinked(name.kind);
  return code;
}

int delete_file(sqlite3_vfs*, const char* path, int sync) {
  try {
    if (lies_elsewhere(path)) return real_vfs()->xDelete(real_vfs(), path, sync);
    std::shared_ptr<Binding> binding = registration().bound();
    // Only a connection of before a fork can be there without one.
    if (!binding) return refuse(SQLITE_IOERR_DELETE, path, no_node());
    std::optional<FileName> name = binding->file_at(path);
    if (!name) return real_vfs()->xDelete(real_vfs(), path, sync);
    if (binding->forked()) return refuse(SQLITE_IOERR_DELETE, path, "this process was forked");
    return delete_ours(*binding, *name, path, sync);
  } catch (const std::exception& error) {
    return refuse(SQLITE_IOERR_DELETE, path, error.what());
  }
}

int full_pathname(sqlite3_vfs*, const char* name, int size, char* out) {
  try {
    Result<std::shared_ptr<Binding>> binding = node_for(name);
    const bool is_past = names_past(name);
    if (!is_past && names_elsewhere(name)) {
      log_elsewhere(binding.ok() ? binding.value() : nullptr, name);
      return real_vfs()->xFullPathname(real_vfs(), name, size, out);
    }
    if (!binding.ok()) return refuse(SQLITE_CANTOPEN, name, binding.error().message());
    Result<Binding::DatabasePath> found =
        is_past ? past_path(*binding.value(), name) : binding.value()->database_path(name);
    if (!found.ok()) return refuse(SQLITE_CANTOPEN, name, found.error().message());
    const std::string& path = found.value().path;
    if (path.size() >= static_cast<size_t>(size)) return refuse(SQLITE_CANTOPEN, name, "its path is too long");
    sqlite3_snprintf(size, out, "%s", path.c_str());
    // SQLite refuses a link where SQLITE_OPEN_NOFOLLOW asks for that.
    return found.value().by_link ? SQLITE_OK_SYMLINK : SQLITE_OK;
  } catch (const std::exception& error) {
    return refuse(SQLITE_CANTOPEN, name, error.what());
  }
}

int access_file(sqlite3_vfs*, const char* path, int flags, int* out) {
  return real_vfs()->xAccess(real_vfs(), path, flags, out);
}
void* dl_open(sqlite3_vfs*, const char* path) { return real_vfs()->xDlOpen(real_vfs(), path); }
void dl_error(sqlite3_vfs*, int size, char* out) { real_vfs()->xDlError(real_vfs(), size, out); }
void (*dl_sym(sqlite3_vfs*, void* library, const char* symbol))(void) {
  return real_vfs()->xDlSym(real_vfs(), library, symbol);
}
void dl_close(sqlite3_vfs*, void* library) { real_vfs()->xDlClose(real_vfs(), library); }
int randomness(sqlite3_vfs*, int size, char* out) { return real_vfs()->xRandomness(real_vfs(), size, out); }
int sleep_for(sqlite3_vfs*, int us) { return real_vfs()->xSleep(real_vfs(), us); }
int current_time(sqlite3_vfs*, double* out) { return real_vfs()->xCurrentTime(real_vfs(), out); }
int current_time_int64(sqlite3_vfs*, sqlite3_int64* out) { return real_vfs()->xCurrentTimeInt64(real_vfs(), out); }
int last_error(sqlite3_vfs*, int size, char* out) { return real_vfs()->xGetLastError(real_vfs(), size, out); }
int set_system_call(sqlite3_vfs*, const char* name, sqlite3_syscall_ptr call) {
  return real_vfs()->xSetSystemCall(real_vfs(), name, call);
}
sqlite3_syscall_ptr get_system_call(sqlite3_vfs*, const char* name) {
  return real_vfs()->xGetSystemCall(real_vfs(), name);
}
const char* next_system_call(sqlite3_vfs*, const char* name) { return real_vfs()->xNextSystemCall(real_vfs(), name); }

// ---- registration ----

void fill(sqlite3_vfs& vfs, sqlite3_vfs& real) {
  vfs.iVersion = 3;
  vfs.szOsFile = static_cast<int>(sizeof(VfsFile)) + real.szOsFile;
  vfs.mxPathname = real.mxPathname;
  vfs.zName = kVfsName;
  vfs.xOpen = open_file;
  vfs.xDelete = delete_file;
  vfs.xAccess = access_file;
  vfs.xFullPathname = full_pathname;
  vfs.xDlOpen = dl_open;
  vfs.xDlError = dl_error;
  vfs.xDlSym = dl_sym;
  vfs.xDlClose = dl_close;
  vfs.xRandomness = randomness;
  vfs.xSleep = sleep_for;
  vfs.xCurrentTime = current_time;
  vfs.xGetLastError = last_error;
  vfs.xCurrentTimeInt64 = current_time_int64;
  vfs.xSetSystemCall = set_system_call;
  vfs.xGetSystemCall = get_system_call;
  vfs.xNextSystemCall = next_system_call;
}

// As register_vfs. Not under the registration's mutex: SQLite may begin here,
// and what SQLITE_EXTRA_INIT names may register, too.
int find_real(sqlite3_vfs*& real) {
  if (const int code = initialize_sqlite(); code != SQLITE_OK) return code;
  if (is_taken()) return SQLITE_BUSY;
  real = sqlite3_vfs_find("unix");
  return real && real->iVersion >= 3 ? SQLITE_OK : SQLITE_ERROR;
}

void stand_on(sqlite3_vfs* real) {
  Registered& vfs = registered();
  if (vfs.vfs.zName) return;
  vfs.real = real;
  fill(vfs.vfs, *real);
}

int bind(Registration& one, litefs_node& node) REQUIRES(one.mutex) {
  if (one.binding) return &one.binding->handle() == &node ? SQLITE_OK : SQLITE_BUSY;
  // Inherited ones: SQLite would take the locks that the parent has by them for this process's.
  if (open_files() > 0) return SQLITE_BUSY;
  if (node.access()->is_guest()) {
    sqlite3_vfs* const unix_vfs = sqlite3_vfs_find("unix");
    if (!unix_vfs || unix_vfs->iVersion < 3) return SQLITE_ERROR;
    install_hooks(*unix_vfs, node.access()->options().data_dir);
  }
  one.binding = std::make_shared<Binding>(node);
  set_databases_root(one.binding->root());
  NodeAccess& access = *node.access();
  access.importer().set([&access](const ImportJob& job) { return import_upload(access, job); });
  node.set_before_close([&node]() -> Status {
    if (unregister_node(&node) == SQLITE_OK) return {};
    return Error(ErrorCode::kBusy, "SQLite connections are open by the VFS; close them first");
  });
  return SQLITE_OK;
}

}  // namespace

bool is_taken() {
  const sqlite3_vfs* there = sqlite3_vfs_find(kVfsName);
  return there && there != &registered().vfs;
}

int register_vfs(bool make_default, NodeStarter starter) {
  sqlite3_vfs* real = nullptr;
  if (const int code = find_real(real); code != SQLITE_OK) return code;
  Registration& one = registration();
  MutexLock lock(one.mutex);
  stand_on(real);
  one.starter = starter;
  return sqlite3_vfs_register(&registered().vfs, make_default);
}

int bind_node(litefs_node* node) {
  Registration& one = registration();
  MutexLock lock(one.mutex);
  return bind(one, *node);
}

int unregister_node(litefs_node* node) {
  if (const int code = initialize_sqlite(); code != SQLITE_OK) return code;  // as in find_real
  if (!node->access()) return SQLITE_OK;
  // An import's connection is not one that the application could close. Before the mutex, which an import takes.
  const ImporterSlot::Suspension no_imports(node->access()->importer());
  Registration& one = registration();
  MutexLock lock(one.mutex);
  if (!one.binding || &one.binding->handle() != node) return SQLITE_OK;
  // Every open file has it, and whoever is about to open one.
  if (one.binding.use_count() > 1) return SQLITE_BUSY;
  // Whoever could start a node again still needs it. And a process that ends asks nothing of SQLite any more.
  if (!one.starter) sqlite3_vfs_unregister(&registered().vfs);
  one.binding.reset();
  node->access()->importer().set(nullptr);
  return SQLITE_OK;
}

Result<std::shared_ptr<Binding>> node_for(const char* name) {
  if (NodeStarter starter = registration().starter) TRY(starter(name));
  std::shared_ptr<Binding> binding = registration().bound();
  if (!binding) return Error(ErrorCode::kUnavailable, no_node());
  return binding;
}

NodeUsers& node_users() { return registration().users; }

}  // namespace litefs

using namespace litefs;

extern "C" int sqlite3_litefs_register(litefs_node* node, int make_default) {
  return sqlite3_litefs_register_checked(node, make_default, nullptr);
}

extern "C" int sqlite3_litefs_register_checked(litefs_node* node, int make_default, sqlite3_vfs* (*find)(const char*)) {
  if (!node || node->forked()) return node ? SQLITE_ERROR : SQLITE_MISUSE;
  if (!node->access()) return SQLITE_MISUSE;
  sqlite3_vfs* real = nullptr;
  if (const int code = find_real(real); code != SQLITE_OK) return code;
  try {
    if (find && find("unix") != real) {
      return node->fail(SQLITE_MISUSE,
                        "the program and liblitefs have different copies of SQLite, so nothing would be replicated: "
                        "link both with one, or export the program's");
    }
    Registration& one = registration();
    MutexLock lock(one.mutex);
    if (const int code = bind(one, *node); code != SQLITE_OK) return code;
    stand_on(real);
    return sqlite3_vfs_register(&registered().vfs, make_default);
  } catch (const std::bad_alloc&) {
    return SQLITE_NOMEM;
  }
}

extern "C" int sqlite3_litefs_unregister(litefs_node* node) {
  if (!node) return SQLITE_MISUSE;
  return node->forked() ? SQLITE_ERROR : unregister_node(node);
}
