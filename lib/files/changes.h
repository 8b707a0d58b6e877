// The paths that have changed in the application's directories, as inotify tells them.
//
// A path is *owed* once it is written, linked, renamed, removed or given another mode. One that has been written and
// not closed is *open*. Each round takes it, but by itself it is due only after a while, as its close may be near. A
// *late* path, such as an open log, is not owed, and is due by a timer alone.
//
// Whoever reads a path takes it first, and finishes it after the next read_events(). A write or a rename in between
// spoils what has been read, and the path is owed as before.
//
// A path that cannot be stored keeps its *trouble* until it is, and is tried again ever more rarely. Each change of it
// counts as one *refusal*, which fails the responses that are under way. Later ones do not wait for it.
//
// Thread rule: one thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "env/tree_watch.h"
#include "files/event_queue.h"
#include "files/file_tree.h"
#include "files/file_watches.h"

namespace litefs {

// What has to be done about a path.
struct Need {
  bool is_owed = true;
  bool must_read = false;     // whatever its size and times say
  bool is_deep = false;       // all that lies below it may have changed
  bool is_awaited = false;    // it was owed when the round began
  bool is_unwatched = false;  // its writes raise no events
  bool is_thorough = false;   // it is read whole, and not left for later

  void add(const Need& other);
};

struct Change {
  Need need{.is_owed = false};
  std::optional<Need> taken{};
  bool is_open = false;
  bool is_late = false;
  bool is_skipped = false;   // by the present round
  bool is_tolerant = false;  // writes do not spoil what has been taken
  bool is_held = false;      // for this node's next term
  int64_t since_ms = 0;
  int64_t since_file_ns = 0;  // by file_clock_ns(): the change is no older
  int64_t due_ms = 0;         // of a late one
  int64_t retry_ms = 0;       // not 0: after its trouble, nobody waits for it
  std::string trouble{};      // why it cannot be stored
  bool is_refused = false;    // no event has come since that trouble
  bool is_foreign = false;    // the trouble is with a file that the application cannot have written
};

class Changes {
 public:
  static constexpr int64_t kLateCopyMs = 10'000;
  struct Move {
    std::string from;
    std::string to;
  };

  Changes(EventQueue& queue, FileTree& tree) : queue_(queue), tree_(tree) {}

  // Before the directory is listed, so that what comes later raises an event. Without a free watch the directory is
  // *unwatched*, and only scans find its changes.
  Status watch(const std::string& path, const Place& place);
  // Watches a directory, and owes those of its names that are not as `known` has them. Answers them.
  Result<std::vector<std::string>> look_into(const std::string& path, const Need& need, const KnownFiles& known);
  void read_events();
  const std::set<std::string>& unwatched_directories() const { return unwatched_; }
  void owe_unwatched_directories();
  FileWatches& file_watches() { return file_watches_; }
  // Renames since the last call whose source was as it is stored. Both ends are owed too.
  std::vector<Move> take_moves() { return std::exchange(moves_, {}); }
  // Whether this top directory has been removed or renamed since it was watched.
  bool was_removed(const std::string& root) const { return removed_roots_.contains(root); }
  // Whether a volume has been unmounted since the last call.
  bool take_unmount() { return std::exchange(has_unmount_, false); }
  // A database's file has come, gone or got other attributes. Its content is the node's business.
  void touch_database(const std::string& path) { touched_databases_.insert(path); }
  std::set<std::string> take_touched_databases() { return std::exchange(touched_databases_, {}); }
  // Notes the next reading of this top directory's marker, at the time that marker_read_ms() answers (steady_ms()).
  void watch_marker(const FileTree::Root& root);
  void unwatch_marker();
  std::optional<int64_t> marker_read_ms() const { return marker_read_ms_; }
  // Forgets all changes. Those that are owed from now on are no older than `since_file_ns`.
  void reset(int64_t since_file_ns);

  void owe(const std::string& path, const Need& need);
  void owe_unwatched(const std::set<std::string>& files);
  // For the end of a term: nothing is left for later.
  void owe_open();
  void retry_troubles();
  void set_close_wait(int64_t wait_ms) { close_wait_ms_ = wait_ms; }
  // What is owed now is awaited.
  void begin_round();
  void end_round() { is_in_round_ = false; }
  void set_log(const std::string& path, bool is_log) { is_log ? void(logs_.insert(path)) : void(logs_.erase(path)); }
  bool is_log(const std::string& path) const { return logs_.contains(path); }
  // Sorted, so that a directory comes before its names.
  std::vector<std::string> due(bool with_held) const;
  bool is_due(const std::string& path) const;
  // Answers the change as it was.
  Change take(const std::string& path);
  void tolerate_writes(const std::string& path) { changes_.at(path).is_tolerant = true; }
  // False: what has been read is spoiled.
  bool finish(const std::string& path);
  // In place of finish(): it is owed as before; is left for the next round; is held; is late; or cannot be stored now.
  void give_back(const std::string& path);
  void skip(const std::string& path);
  void hold(const std::string& path);
  void put_off(const std::string& path, int64_t for_ms);
  void fail(const std::string& path, const Error& why);

  const std::map<std::string, Change>& all() const { return changes_; }
  // By file_clock_ns(): no change before this time is left.
  int64_t done_until_ns() const;

 private:
  // True: the event has changed nothing.
  bool take_event(const TreeEvent& event);
  bool take_event_of_name(const TreeEvent& event);
  bool is_nodes_business(const TreeEvent& event);
  bool take_write(const std::string& path);
  void take_loss_of_track();
  void take_departure(const std::string& path, bool is_directory);
  void take_move(const TreeEvent& event);
  Change& change_of(const std::string& path);
  static void spoil(Change& change);
  bool is_ready(const Change& change, int64_t now_ms) const;

  EventQueue& queue_;
  FileTree& tree_;
  TreeWatch watch_{queue_.inotify(), TreeWatch::Scope::kContent};
  FileWatches file_watches_{queue_.inotify(), tree_};
  std::map<std::string, Change> changes_;
  std::vector<Move> moves_;
  std::set<std::string> unwatched_;
  std::set<std::string> logs_;
  std::set<std::string> removed_roots_;
  std::set<std::string> touched_databases_;
  bool is_marker_watched_ = false;
  std::optional<int64_t> marker_read_ms_;
  bool has_unmount_ = false;
  bool is_in_round_ = false;
  int64_t close_wait_ms_ = 0;
  int64_t drained_ns_ = 0;  // by file_clock_ns(): all earlier events have been read
};

}  // namespace litefs
