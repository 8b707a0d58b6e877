// The requests of the mount and their answers: the one place where the file system's rules are
// written down.
//
// Applications see the directories and regular files of the data directory, of files those that the
// hooks let them see, and the hooks' virtual files (0444, contents made at each READ). There is nothing but files and
// directories: mknod, symlink and link are EPERM. All this is otherwise where the mount has ordinary files, too
// (local_files.h; operations_file_kind.cc says what becomes a database). A closed database can be renamed, also over
// another one that is closed (both and their companions must be open nowhere and have no companion files but a journal
// that is final: else EBUSY); every other rename, of a directory too, is EPERM. The top directory's owner is the data
// directory's, and a chown changes that one's; its permissions are the mount's alone, and a chmod holds as long as it.
// Extended attributes are not supported. Locks stay in the kernel: no handler, so that POSIX and OFD locks between all
// processes of the machine cost no request and die with their holder.
//
// Caches (docs/internals/fuse.md section 1). Names, missing names and attributes are the kernel's for a day;
// names that hooks hide, virtual files, missing names of files that are made behind the mount, and there the attributes
// of -wal and -shm are not cached. Whoever changes the data directory behind the mount tells the kernel through the
// Notifier, whose head says who may wait for whom.
// Nor are a database's attributes cached while its journal is hot. When the node dies in the middle of a transaction,
// the kernel still has the transaction's pages in its cache, for processes that have the database open. SQLite does not
// find the hot journal: a stat of its name fails, which SQLite takes for a missing file. But each read transaction in a
// rollback mode asks for the database's size. The kernel has dropped that at the write, and its request fails. So the
// application gets an error, not half a transaction.
//
// Modes. NAME: passed through when its header says WAL at the first open, or when SQLite finds it empty, else cached,
// until the last close; who writes past SQLite what others pass through has it direct. -wal, -shm: passed through.
// -journal, super-journals: direct, as SQLite writes it once from front to end and reads it only to roll back: a cache
// would copy every page once more, and split a refused write into pieces. A journal that an application makes is passed
// through where the hooks expect its end to be an UNLINK, as SQLite writes three times a page: of a transaction of 200
// pages they are three quarters of the requests. Elsewhere it is not: zeros in the header (PERSIST, EXCLUSIVE; the mode
// may change in mid-transaction) must be seen before they take effect.
//
// File handles carry no state, but for who has opened the file; a directory's is the number of a
// listing, which is taken when it is read from its start.
//
// Thread rule: serving threads and those of PendingOpens and DatabaseJobs; attach() before any of them.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.h"
#include "base/mutex.h"
#include "env/owned_descriptor.h"
#include "fuse/fs/commit_outcomes.h"
#include "fuse/fs/hooks.h"
#include "fuse/fs/local_files.h"
#include "fuse/fs/pending_opens.h"
#include "fuse/kernel/device.h"
#include "fuse/kernel/node_table.h"
#include "fuse/kernel/notifier.h"

struct fuse_conn_info;
struct fuse_file_info;
struct fuse_lowlevel_ops;

namespace litefs {

struct CreateReply;
struct OpenReply;

inline constexpr size_t kListingsMax = 1024;
// The handle of a file that was an ordinary one when it was opened. (operations_open.cc has the others.)
inline constexpr uint64_t kLocalHandle = uint64_t{1} << 62;

// It has over 30 functions, as each request of FUSE has its own.
class Operations {
 public:
  struct Parts {
    int directory;  // the data directory
    NodeTable& nodes;
    PendingOpens& pending;
    DatabaseJobs& jobs;
    MountHooks& hooks;
    // The thread that opens files for the node itself, through the mount: it sees hidden names, and
    // its opens are not put to before_open, which would wait for itself.
    pid_t own_client;
    Log log;
    // The top directory's permissions as applications see them; nothing: the data directory's own.
    std::optional<mode_t> root_mode{};
    // Ordinary files, where the mount has them; else null, and it refuses them.
    LocalFiles* local = nullptr;
  };
  explicit Operations(Parts parts)
      : parts_(std::move(parts)), root_mode_(parts_.root_mode ? static_cast<int>(*parts_.root_mode) : -1) {}

  static const fuse_lowlevel_ops& table();
  void attach(Device& device, Notifier& notifier) {
    device_ = &device;
    notifier_ = &notifier;
  }
  // The mount's device, as stat has it; before applications can find the mount.
  void mounted_as(dev_t device) { mounted_as_ = device; }

  // For PendingOpens: opens or creates the file, or refuses it, and answers.
  void finish_open(const OpenRequest& open, const Status& admitted);

 private:
  friend struct OperationsTable;
  using Request = fuse_req*;

  // operations.cc: names, attributes, listings
  static void init(void* device, fuse_conn_info* connection);
  void lookup(Request request, uint64_t parent, const std::string& name);
  void forget(uint64_t id, uint64_t lookups) { parts_.nodes.forget(id, lookups); }
  void getattr(Request request, uint64_t id);
  void reply_attributes(Request request, uint64_t id);
  void setattr(Request request, uint64_t id, const struct stat& wanted, int which);
  void unlink(Request request, uint64_t parent, const std::string& name);
  int unlink_name(Request request, NameState& name, uint64_t remakes, std::optional<OwnedDescriptor>* blocks);
  // A close is served beside the requests that follow it, and may remake the file that they are about
  // (NameState::remakes). `attempt` gets that count, and answers an errno. Before it changes the file it compares the
  // count under the name's mutex, and fails where that differs. What has failed beside a remaking is tried again.
  int until_settled(NameState& name, const std::function<int(uint64_t remakes)>& attempt);
  // ftruncate() for such an attempt; an errno.
  int resize(NameState& name, uint64_t remakes, int fd, off_t size_bytes);
  struct RenameRequest {
    uint64_t parent = 0;
    std::string name;
    uint64_t new_parent = 0;
    std::string new_name;
    unsigned flags = 0;
  };
  void rename(Request request, const RenameRequest& rename);
  void statfs(Request request);

  // operations_directory.cc: directories
  void mkdir(Request request, uint64_t parent, const std::string& name, mode_t mode);
  void rmdir(Request request, uint64_t parent, const std::string& name);
  void opendir(Request request, uint64_t id, fuse_file_info* info);
  void readdir(Request request, uint64_t id, size_t size, off_t offset, uint64_t listing);
  void releasedir(Request request, uint64_t listing);
  void fsyncdir(Request request, uint64_t id);

  // operations_open.cc: files
  void open(Request request, uint64_t id, int flags);
  void create(Request request, uint64_t parent, const std::string& name, mode_t mode, int flags);
  void flush(Request request, uint64_t id);
  void release(Request request, uint64_t id, int flags, uint64_t handle);
  void read(Request request, uint64_t id, size_t size, off_t offset);
  void write(Request request, uint64_t id, ByteView data, off_t offset, const fuse_file_info& info);
  void fsync(Request request, uint64_t id, bool data_only);

  // operations_local.cc: ordinary files, and what a file is
  void mknod(Request request, uint64_t parent, const std::string& name, mode_t mode);
  void symlink(Request request, const std::string& target, uint64_t parent, const std::string& name);
  void link(Request request, uint64_t id, uint64_t new_parent, const std::string& new_name);
  void readlink(Request request, uint64_t id);
  void fallocate(Request request, uint64_t id, int mode, off_t offset, off_t size);
  bool is_local(const std::string& path) const { return parts_.local && !parts_.local->is_database(path); }
  // False: the request is not answered, as the file has just become a database.
  bool look_up_local(Request request, const std::string& path);
  double local_entry_timeout_s(const std::string& path);
  using MakeLocal =
      std::function<int(const std::string& path, const LocalFiles::Creation& creation, struct stat* info)>;
  void make_local(Request request, uint64_t parent, const std::string& name, mode_t mode, const MakeLocal& make);
  // Whether a file that is to be made is an ordinary one, or may still become a database; an errno.
  int begins_local(const std::string& path, int flags, bool* local);
  void create_local(const OpenRequest& open);
  void open_local(Request request, const NodeView& view, int flags);
  void finish_local_open(Request request, uint64_t id, int flags);
  int open_local_node(const NodeView& view, int flags, OpenReply* reply);
  void close_local(const NodeView& view, int flags);
  int local_attributes(const NodeView& view, struct stat* info);
  int change_local(const NodeView& view, const struct stat& wanted, int which, uint64_t remakes);
  int unlink_local(const std::string& path);
  int rename_local(const std::string& from, const std::string& to, unsigned flags);
  // A closed database gets a name that no database can have.
  int rename_to_local(const std::string& from, const std::string& to);
  void log_left(int error, const std::string& moved);
  static bool is_dotted(const std::string& path);
  // As SQLite makes a database's file; others seldom ask for all three without O_TRUNC or O_EXCL.
  static bool opens_as_sqlite(int flags);
  // Whether what this open writes must be seen though the database is passed through.
  static bool writes_past_sqlite(const BackingFile& file, const FileName& name, int flags);
  int before_local_write(Request request, const NodeView& view, ByteView data, off_t offset, int flags);
  int become_database(const std::shared_ptr<NameState>& name, uint64_t id, bool copied) REQUIRES(name->mutex);
  bool may_become_database(const std::string& path);
  // Whether an ordinary file is a whole database that only its being open keeps from becoming one.
  bool awaits_close(const NodeView& view);
  // Waits for that close, up to kCloseMax.
  void wait_for_writer(const NodeView& view);
  void warn_stays_local(const NodeView& view);
  // Whether a closed ordinary file was a database's, and is one now.
  bool take_if_database(const std::string& path, uint64_t id);

  bool is_own(Request request) const;
  // operations_former.cc: whether a -wal, -shm or -journal is not for the process that asks, as it has a database open
  // that was deleted or replaced, and not the one that has the name now; or has both, and asks for the former.
  bool is_former_user(Request request, const FileName& companion, bool unlinks = false);
  // Whether a -wal, -shm or -journal that is to be unlinked is in use by a connection that is not the one that asks.
  bool is_needed_by_others(Request request, const FileName& companion);
  // A database is to get this name, which no other has: removes what the last one has left beside it. SQLite does so
  // itself for one that it makes; one that a program puts in would be taken for another's content.
  void remove_left_over(const std::string& database);
  // Answers a GETATTR of that database once the kernel has forgotten the names of those files.
  void getattr_when_told(Request request, const FileNode& node);
  enum class NameClass { kPlain, kVirtual, kHidden };
  NameClass classify(const std::string& path);
  // The path of a name in a directory, or of a directory ("" is the root); an errno.
  int path_of(uint64_t parent, const std::string& name, std::string* path);
  int path_of_directory(uint64_t id, std::string* path);
  void lookup_virtual(Request request, const std::string& name);
  // Answers a LOOKUP and takes the lookup back when the kernel does not want the answer.
  void reply_entry(Request request, const NodeView& view, const struct stat& info, double entry_timeout_s);
  void reply_no_entry(Request request, double timeout_s);
  // The attributes as applications see them; an errno.
  int attributes(const NodeView& view, struct stat* info);
  int virtual_attributes(const FileNode& node, struct stat* info);
  // A regular file or directory; what else lies there does not exist.
  int stat_name(const std::string& path, struct stat* info);
  int stat_file(const std::string& path, struct stat* info);
  bool in_transaction(const std::string& database);
  // How long the kernel may keep them.
  double attribute_timeout_s(const FileNode& node);
  int root_attributes(struct stat* info);
  int change_root(const struct stat& wanted, int which);
  int change_attributes(const NodeView& view, const struct stat& wanted, int which, uint32_t pid, uint64_t remakes);
  int rename_file(const RenameRequest& rename);
  int rename_path(const std::string& old_path, const std::string& new_path, unsigned flags, uint64_t remakes);
  int rename_closed(const MountHooks::Renaming& renaming, NameState& from, const std::shared_ptr<NameState>& to,
                    uint64_t remakes);
  // With the database's mutex held; companions' mutexes come after it.
  int check_closed(NameState& database) REQUIRES(database.mutex);
  struct Listing {
    std::string directory;
    std::vector<std::pair<std::string, mode_t>> names;  // and their types; 0: unknown
  };
  // An errno, as an empty listing would say that the files are gone.
  int list(const std::string& directory, Listing* listing);
  int listing_at(uint64_t id, off_t offset, uint64_t listing, std::shared_ptr<const Listing>* names);
  struct Owner {
    uid_t uid;
    gid_t gid;
  };
  int give_owner(const std::string& path, Owner* owner);
  int make_directory(Request request, const std::string& path, mode_t mode, struct stat* info);

  void submit(const OpenRequest& open);
  void refuse_admitted(const OpenRequest& open, int error);
  int open_node(const OpenRequest& open, OpenReply* reply);
  int create_node(const OpenRequest& open, CreateReply* reply, uint64_t* id);
  // With the name's mutex held.
  void wal_written(Request request, const NodeView& view, ByteView data, off_t offset, size_t written);
  int open_locked(NameState& name, NodeView view, int flags, OpenReply* reply) REQUIRES(name.mutex);
  // In the mode that the file's kind and header ask for.
  int open_backing(const NodeView& view, bool by_sqlite, std::shared_ptr<const BackingFile>* file);
  int keep_backing(const NameState& name, Descriptor fd, IoMode mode, std::shared_ptr<const BackingFile>* file);
  int make_file(const OpenRequest& open, Descriptor* made, struct stat* info);
  void close_one(uint64_t id, int flags, uint64_t handle = 0);
  void read_virtual(Request request, const std::string& name, size_t size, off_t offset);

  Parts parts_;
  CommitOutcomes outcomes_;
  Device* device_ = nullptr;
  Notifier* notifier_ = nullptr;
  std::atomic<dev_t> mounted_as_{0};
  std::atomic<int> root_mode_;  // -1: the data directory's own
  Mutex mutex_;
  uint64_t next_listing_ GUARDED_BY(mutex_) = 1;
  std::map<uint64_t, std::shared_ptr<const Listing>> listings_ GUARDED_BY(mutex_);  // null: not read yet
};

}  // namespace litefs
