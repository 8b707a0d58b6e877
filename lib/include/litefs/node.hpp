/** @file node.hpp
 * @brief liblitefs for C++20: replicated SQLite inside your program. docs/develop/embedding.md is the guide.
 *
 * A Node holds this machine's copy of the databases. A Database names one of them, and gives a Connection, which is an
 * ordinary sqlite3*. The primary takes the writes, and every node can read.
 *
 * - Each of these objects, and each Task, keeps its node open. So none can dangle.
 * - Any thread may use a Node or a Database, and several at once. Copies stand for the same node.
 * - Failures are thrown as litefs::Error. A call that waits takes a Wait as its last argument.
 * - After fork() the child may not use any of them. Destroying them there does nothing.
 * - Callbacks run on threads of the library, which block signals; children that they start inherit that mask. They may
 *   call any function but Node::close().
 *
 * This header uses only the C interface. The caveats at the top of litefs.h hold here too.
 */
#ifndef LITEFS_NODE_HPP
#define LITEFS_NODE_HPP

#include <sqlite3.h>

#include <litefs/options.hpp>
#include <litefs/results.hpp>

namespace litefs {
inline namespace v1 {
namespace detail {
class OpenedNode;
struct Job;
}  // namespace detail

/** @brief Keeps a callback going. Destroying or cancelling it ends that.
 *
 * When that returns, the callback is not running and is not called again, unless it is itself the caller. So declare a
 * Task after all that its callback uses.
 */
class [[nodiscard]] Task {
 public:
  Task() = default;
  Task(Task&&) noexcept = default;
  Task& operator=(Task&& other) noexcept;
  ~Task() { cancel(); }

  void cancel() noexcept;
  /** Why the task has ended by itself: the library's Error, or what the callback has thrown. The log has it too. */
  std::exception_ptr failure() const;

 private:
  friend class detail::OpenedNode;

  std::shared_ptr<detail::OpenedNode> node_;
  std::shared_ptr<detail::Job> job_;
};

/** @brief The end of a wait that calls back. It is called once, unless its Task ends first. No error: success. */
using Done = std::function<void(std::error_code)>;

/** @brief Owns a connection of SQLite's. Pass it wherever a sqlite3* is wanted.
 *
 * It stays usable when the node's role changes. Its busy timeout is five seconds, and it has liblitefs's SQL functions.
 * Use it in one thread at a time, and finalize your own statements before it is destroyed.
 */
class Connection {
 public:
  sqlite3* get() const { return db_.get(); }
  operator sqlite3*() const& { return get(); }  // NOLINT(*-explicit-*): it is meant to pass for one
  operator sqlite3*() const&& = delete;

  /** Runs one or more statements, and returns the rows of the last. Each takes its `?` from the next `parameters`.
   * A write on a replica throws Errc::read_only. If it throws, a transaction that this call began is rolled back. */
  std::vector<Row> execute(std::string_view sql, const std::vector<Value>& parameters = {}) const;

 private:
  friend class Database;
  Connection() = default;

  std::shared_ptr<sqlite3> db_;  // its deleter has the node
};

/** @brief One database of a node, which need not exist yet. */
class Database {
 public:
  const std::string& name() const { return name_; }

  /** On the primary this makes the database if it is missing. A replica waits up to ten seconds for a new cluster's
   * first database, and throws Errc::not_found for one that it lacks: see wait_for_table(). */
  Connection connect(std::stop_token stop = {}) const;
  /** A read-only connection to an earlier state, which is read from the backup. */
  Connection connect_at(const Moment& moment, std::stop_token stop = {}) const;

  /** After a commit on the primary, it is at least that commit's. */
  Position position() const;
  /** Waits until this node has had a position, such as that of a client's last write on another node.
   * Errc::diverged: a failover has lost that commit. */
  void wait_for(const Position& position, const Wait& wait = {}) const;
  /** The same without blocking. All such waits of a node share one thread, so `done` should only post its result. */
  Task async_wait_for(const Position& position, Done done, const Wait& wait = {}) const;
  /** Waits until this node has the database, with a table or view of that name. */
  void wait_for_table(const std::string& table, const Wait& wait = {}) const;
  /** Waits until this node has all that the primary has committed so far. Use it before a read that must be current. */
  Position catch_up(const Wait& wait = {}) const;
  /** The same without blocking. It takes a thread meanwhile. */
  Task async_catch_up(Done done, const Wait& wait = {}) const;

  /** Calls `receive` for each later commit that changes the chosen tables, in order, on any node and through failovers.
   * Options::feeds must name the database. It returns when no later commit can be missed, and so waits for a database
   * that does not exist yet. Errc::diverged: the node cannot resume at `since`, and no snapshot is allowed. */
  Task subscribe(Follow follow, std::function<void(const Transaction&)> receive, const Wait& wait = {}) const;

  /** Waits until the backup has all commits so far. Only on the primary. */
  void wait_for_backup(const Wait& wait = {}) const;
  /** Transactions from the backup, oldest first. */
  std::vector<PastTransaction> history(const Range& range = {}, const Wait& wait = {}) const;
  /** The rows in which two states of the backup differ. */
  std::vector<Change> diff(const Range& range, const Wait& wait = {}) const;
  /** Reverses transactions by a new one, and keeps all later writes. It needs the backup, and the primary.
   * Errc::diverged: later writes are in the way, and nothing has changed; a trial lists them. */
  Undone undo(const Undo& undo, const Wait& wait = {}) const;
  /** Puts the whole database back to an earlier state, on all nodes. Connections stay open. Only on the primary. */
  Restored restore(const Moment& moment, const Wait& wait = {}) const;
  /** Writes a state of the backup to a new file; by default the newest. */
  Restored restore_to(const std::filesystem::path& file, const Moment& moment = {}, const Wait& wait = {}) const;

  /** Replaces the content by that of a SQLite file, in one transaction, and keeps a copy of the former content.
   * Errc::busy: this process has that file open. With another page size, all connections must be opened anew. */
  Position import_from(const std::filesystem::path& file, const Wait& wait = {}) const;
  /** Writes the present state to a new SQLite file. Writers go on meanwhile. */
  Position export_to(const std::filesystem::path& file, const Wait& wait = {}) const;
  /** Deletes the database on all nodes. No connection may have it open. False: there is none.
   * Errc::no_space: its last state cannot be kept for undelete(); `force` deletes it all the same. */
  bool remove(bool force = false, const Wait& wait = {}) const;
  /** Brings a removed database back. */
  Position undelete(const Wait& wait = {}) const;

 private:
  friend class Node;
  Database(std::shared_ptr<detail::OpenedNode> node, std::string name);
  Connection open(const std::string& query, int flags, const Wait& wait) const;

  std::shared_ptr<detail::OpenedNode> node_;
  std::string name_;
};

/** @brief A node: the databases of one data directory, replicating. A process may have several. */
class Node {
 public:
  /** Recovers the databases and starts the node, which may have no role yet. Errc::invalid names each wrong option. */
  explicit Node(const Options& options);

  /** Ends all tasks, cancels all calls, hands the primary's role over, and uploads what the backup lacks.
   * Errc::unavailable: the node is closed, but only this disk may have the last commits.
   * Errc::busy: a Connection is still open, and the node goes on without its tasks.
   * If you do not call it, the node is closed with the last object that uses it, and only the log tells of failures. */
  void close() const;

  /** `name` is a relative path, such as "app.db". */
  Database database(std::string name) const;
  std::vector<DatabaseInfo> databases() const;

  /** Waits until the node has a role, and has caught up if it is a replica. */
  void wait_until_ready(const Wait& wait = {}) const;
  /** The same without blocking, as Database::async_wait_for(). */
  Task async_wait_until_ready(Done done, const Wait& wait = {}) const;
  Role role() const;
  /** The primary's name, on a replica that knows it. Otherwise empty. */
  std::string primary() const;
  /** How far this node is behind the primary, if that is known. */
  std::optional<std::chrono::milliseconds> lag() const;
  /** Calls `told` with the present role, and then after each change of the role or the primary. */
  Task on_role(std::function<void(Role, const std::string& primary)> told) const;
  /** Runs `work` on a thread of its own each time this node becomes the primary. Its token is stopped when the node
   * loses the role. That can come late, but a former primary's commits fail. If it throws, it is run again a second
   * later. If several processes share the node, it runs in each that asks. */
  Task while_primary(std::function<void(std::stop_token)> work) const;
  /** Makes this node the primary, by asking the present one for a handoff. */
  void promote(std::stop_token stop = {}) const;
  /** Makes the node of that name the primary, or any that has caught up. No commit is lost. Only on the primary. */
  void hand_off(const std::string& successor = "", std::stop_token stop = {}) const;

  /** The problems that last now. */
  std::vector<Problem> problems(const Wait& wait = {}) const;
  /** Calls `told` for each problem that lasts now or begins later, and again when it is over. It looks every second. */
  Task on_problem(std::function<void(const Problem&)> told) const;
  Status status(const Wait& wait = {}) const;
  std::vector<Metric> metrics(const Wait& wait = {}) const;
  /** The same in Prometheus's text format. */
  std::string metrics_text(const Wait& wait = {}) const;

  /** Waits until all commits so far have reached Options::durability. */
  void sync(const Wait& wait = {}) const;
  /** Checks this node's pages against their checksums. Errc::corrupt: some are damaged; the node repairs them. */
  std::vector<Verified> verify(const Wait& wait = {}) const;
  /** Restores the backup's newest states without writing them, and compares them with this node's. */
  std::vector<Verified> verify_backup(const Wait& wait = {}) const;
  std::vector<BackupSpan> backup_spans(const Wait& wait = {}) const;

  std::vector<Member> members(const Wait& wait = {}) const;
  /** Adds the running node at "HOST:PORT" to a Raft cluster. Its `peers` are those of the others. */
  void add_member(const std::string& address, bool is_voter = true, const Wait& wait = {}) const;
  /** By its name or URL. */
  void remove_member(const std::string& member, const Wait& wait = {}) const;

  std::vector<KeptCopy> kept_copies(const Wait& wait = {}) const;
  void export_kept(const std::string& id, const std::filesystem::path& file, const Wait& wait = {}) const;
  /** Makes a copy the present state of its database, and keeps the state before. */
  Position restore_kept(const std::string& id, const Wait& wait = {}) const;
  void remove_kept(const std::string& id, const Wait& wait = {}) const;

  /** "HOST:PORT" at which the node listens. */
  std::string address() const;
  /** For sqlite3_open_v2(). Such a connection does not keep the node open, so close it first. */
  const std::string& vfs() const;
  /** For the C interface, until the node is closed. litefs_on_role() and litefs_on_transaction() are taken. */
  litefs_node* handle() const;

 private:
  std::shared_ptr<detail::OpenedNode> node_;
};

}  // namespace v1
}  // namespace litefs

#include <litefs/detail/connection.hpp>
#include <litefs/detail/database.hpp>
#include <litefs/detail/node.hpp>

#endif  // LITEFS_NODE_HPP
