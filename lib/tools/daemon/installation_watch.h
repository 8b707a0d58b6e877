// Tells the node every few seconds what this machine has of its application (installation_survey.h).
//
// Thread rule: one thread. The looks have a thread of their own.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "node/node.h"

namespace litefs {

class InstallationWatch {
 public:
  // Whether the node starts an application when it becomes the primary, in place of another node.
  static bool is_needed(const Options& options);

  // The node outlives the watch.
  InstallationWatch(Node& node, std::string working_directory);
  ~InstallationWatch();
  InstallationWatch(const InstallationWatch&) = delete;
  InstallationWatch& operator=(const InstallationWatch&) = delete;

 private:
  void run();

  Node& node_;
  const std::string working_directory_;
  Mutex mutex_;  // a leaf
  CondVar stopped_;
  std::atomic<bool> is_stopping_{false};
  std::unique_ptr<Thread> thread_;  // joined first
};

// Connects to an application's address, and sends nothing.
Status try_connecting(const HostPort& address);

}  // namespace litefs
