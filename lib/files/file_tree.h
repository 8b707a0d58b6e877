// The application's directories on this machine, and which of their names are the keeper's business.
//
// Left out are the excluded paths, the node's own files, read-only mounts, and the lock files of Git, which would block
// a repository on the next primary. An excluded directory is kept *hollow*, as applications count on it being there.
// Replicated databases and their companions are the node's business.
//
// Thread rule: one thread.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/file_choice.h"
#include "config/files_options.h"
#include "env/file.h"
#include "files/place.h"

namespace litefs {

// In each top directory. Without it, a directory that lacks files has never had them (keeper_note.h).
inline constexpr const char* kMarkerName = ".litefs-dir";

// In a top directory (conflict_copies.h). No exclusion covers it.
inline constexpr const char* kConflictsName = ".litefs-conflicts";

// How the directories share their place with the node's databases.
struct DatabasePlace {
  std::string data_dir{};
  std::string directory{};  // serve.dir; empty: the databases lie elsewhere
  FileChoice choice{};
};

// A name on this machine that has the content which the archive has, or has had.
struct KnownFile {
  FileStamp stamp;
  uint64_t content_hash[2] = {};  // the beginning of the SHA-256 of FileEntry::content; zero: an earlier version
  bool is_recent = false;         // it was read so soon after a change that another one may have the same time

  static KnownFile of(const FileStamp& stamp, const FileEntry& entry);
  void set_content(const FileEntry& entry);
  bool has_content_of(const FileEntry& entry) const;
};
using KnownFiles = std::map<std::string, KnownFile>;

class FileTree {
 public:
  struct Root {
    std::string key;
    std::string path;
    FileChoice choice;  // these two for their exclusions
    FileChoice own;
    Descriptor opened{};  // between open() and close(), so that an idle keeper lets a volume be unmounted
    FileStamp stamp{};    // as of open(); zero: the directory is missing
  };
  enum class Use {
    kOrdinary,
    kDatabase,     // or a companion of one
    kNewDatabase,  // SQLite is writing it, and the node is about to replicate it
    kUnsure,       // it may become one, as SQLite has just had a journal for it
    kBlank,        // either of those two, but without a header so far
  };

  FileTree(const std::vector<FilesOptions::Directory>& directories, DatabasePlace databases,
           std::string temporary_name);

  Status open();
  void close();
  std::vector<Root>& roots() { return roots_; }
  // Null: this node has no such directory.
  const Root* root_of(const std::string& path) const;
  const std::string& temporary_name() const { return temporary_name_; }
  // As this machine names it.
  std::string shown(const std::string& path) const;
  // Where `litefs restore -all` is to put a top directory, relative to the databases.
  std::string restore_place(const Root& root) const;

  // Whether the archive or its log lies in this top directory.
  bool has_nodes_files(const Root& root) const;

  // If it is not said whether the path is a directory's, the disk tells.
  bool is_left_out(const std::string& path, std::optional<bool> is_directory = std::nullopt) const;
  bool is_hollow(const std::string& directory) const;
  // Leaves a directory out from now on if it is a read-only mount, such as a container's configuration.
  bool leave_out_if_read_only(const std::string& directory);
  bool is_read_only(const std::string& path) const;
  // Whether the name is root's while the node's user is another, so that the application cannot have written it.
  bool is_foreign(const std::string& path) const;
  // Whether it is neither in a top directory, nor among what packages install on each machine.
  bool is_outside(const std::string& real_path) const;
  // Notes a link that leads to a directory or a database outside, which is not replicated.
  void note_link(const std::string& path);
  // The first few, as this machine names them.
  std::vector<std::string> outward_links() const { return {outward_links_.begin(), outward_links_.end()}; }
  Result<Place> place(const std::string& path, bool makes_parents = false) const;
  // Nothing: there is no such name, or it is of a kind that the archive does not have.
  Result<std::optional<FileStamp>> stamp(const std::string& path) const;

  // Empty: no database can have this path.
  std::string database_name_of(const std::string& path) const;
  // Of a regular file, by what is on the disk.
  Use use_of(const std::string& path) const;
  // Whether the node would take a SQLite file at this path for its own; or at the path that this one is a companion of.
  bool is_reserved(const std::string& path) const;
  // For a look before the node's first start, which takes more files for databases (db/files/new_database.h).
  void expect_first_start() { is_first_start_ = true; }
  // A journal has been removed at this path.
  void note_journal(const std::string& path);

 private:
  bool is_known_database(const std::string& name) const;
  Use use_of_main_file(const std::string& path) const;

  const std::unique_ptr<FileSystem> files_ = posix_file_system();
  std::vector<Root> roots_;
  DatabasePlace databases_;
  bool is_archive_apart_;
  bool is_first_start_ = false;
  std::string archives_meta_;  // which has its log
  std::string temporary_name_;
  std::vector<std::string> read_only_;
  std::set<std::string> outward_links_;
  std::map<std::string, int64_t> journal_seen_ms_;  // by the path of the database
};

// `exists` is asked about paths that begin as `path` does.
bool is_git_lock(const std::string& path, const std::function<bool(const std::string&)>& exists);
// Whether `name`, below serve.dir, leads through a replicated link to a place that has a database's name of its own, as
// after `mv old new; ln -s new old`. The node must not see the file there twice, nor remove it under its former name.
bool is_second_name(const FilesOptions& files, const DatabasePlace& databases, const std::string& name);
// Whether this is a regular file that has a name and such a header. It follows links.
bool is_sqlite_database(const std::string& path);

}  // namespace litefs
