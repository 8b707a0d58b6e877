// Keeps .role, .primary and .lag up to date in serve_files_dir(), with the content that they have on a mount.
//
// Each is replaced by a rename, so a reader never sees half of one. They stay when the node stops: an application that
// finds no .primary takes its node for the primary. Thread rule: any thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/repeat_log.h"
#include "node/node.h"

namespace litefs {

class StatusFiles {
 public:
  explicit StatusFiles(Node& node);
  ~StatusFiles() { stop(); }  // NOLINT(bugprone-exception-escape): only for lack of memory
  StatusFiles(const StatusFiles&) = delete;
  StatusFiles& operator=(const StatusFiles&) = delete;

  // Only wakes.
  void role_changed();
  // Writes what has changed, on the caller's thread.
  void update();
  // From here on .lag says that the lag is not known.
  void stop();

 private:
  void run();
  // Nothing: the file is removed.
  void write(const std::string& name, const std::optional<std::string>& text) REQUIRES(files_mutex_);
  Status replace(const std::string& path, const std::string& text);

  Node& node_;
  const NodeEnvironment& env_;
  const std::string root_;
  Mutex files_mutex_;
  std::map<std::string, std::optional<std::string>> written_ GUARDED_BY(files_mutex_);
  RepeatLog repeats_ GUARDED_BY(files_mutex_);
  Mutex mutex_;  // a leaf
  CondVar changed_;
  bool is_due_ GUARDED_BY(mutex_) = true;
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  std::unique_ptr<Thread> thread_;
};

}  // namespace litefs
