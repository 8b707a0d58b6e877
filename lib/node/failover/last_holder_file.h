// DATA/last-holder: what a node must remember so that the last primary can start as the primary while the bucket is
// away (node/authority/outage.h). The file is removed when the node sees a later holder.
//
// FORMAT: text. Release 0.4.0 takes a file with more than one line for absent.
//
//   the node's last epoch, in decimal. 0: it has handed off since, or its commits are not asynchronous
//   pledge  the rest of the line is the node's pledge; may be missing
//   asked   in decimal, an epoch whose primary has asked this node in order to resume; may be missing
//   held    1 or 0: an operator has stopped or started the application, and the roster may lack that; may be missing
//
// Thread rule: any thread, unless a function says otherwise.
#pragma once

#include <optional>
#include <string>

#include "base/log.h"
#include "base/mutex.h"
#include "base/types.h"
#include "env/file.h"

namespace litefs {

struct LastHolder {
  static constexpr Epoch kUnknownEpoch{UINT64_MAX};  // any primary may have asked

  Epoch epoch{};
  std::string pledge{};
  std::optional<bool> holds_application{};
  Epoch resumable{};

  bool operator==(const LastHolder&) const = default;
};

class LastHolderFile {
 public:
  LastHolderFile(FileSystem& files, const std::string& data_dir, const Log& log)
      : files_(files), log_(log), directory_(data_dir), path_(data_dir + "/last-holder") {}

  // A damaged file gives the node no right to lead, and kUnknownEpoch as `resumable`. Before any other call.
  Status read();
  LastHolder get() const;
  void set(const LastHolder& content);
  // From set() with a pledge until store() has succeeded without one.
  bool may_have_pledge() const;
  // LastHolder::resumable, as the disk has it.
  Epoch stored_resumable() const;
  // Makes the file say what get() does, durably. It also logs a failure. One thread at a time.
  Status store();

 private:
  Status write(const LastHolder& content);

  FileSystem& files_;
  const Log& log_;
  const std::string directory_;
  const std::string path_;
  std::optional<LastHolder> stored_{LastHolder()};  // nothing: it is damaged, or a write has failed
  mutable Mutex mutex_;                             // a leaf
  LastHolder content_ GUARDED_BY(mutex_);
  bool may_have_pledge_ GUARDED_BY(mutex_) = false;
  Epoch stored_resumable_ GUARDED_BY(mutex_);
};

}  // namespace litefs
