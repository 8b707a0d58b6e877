// The super-journal of a transaction over several databases (ATTACH, rollback modes), which the journal of each of them
// names. super_journal.cc says what it decides. Thread rule: any thread, but for what asks for the capture mutex.
#pragma once

#include <string>

#include "db/files/open_files.h"

namespace litefs {

class SuperJournal {
 public:
  SuperJournal(CommittedState& state, OpenFiles& files)
      : state_(state), env_(state.env), paths_(state.paths), files_(files) {}

  // What the journal names, by the path that the application uses; empty: none.
  Result<std::string> name();
  // A super-journal's path in DATA/db; empty: it is not there, or is an empty file, which counts as none.
  Result<std::string> find(const std::string& super);

  // The journal of the transaction in flight names this one, which exists.
  Status note(const std::string& super);
  void forget();
  // That of the transaction in flight where it lies outside of DATA/db; empty: none.
  std::string elsewhere();
  // The application syncs the database after all its writes. It is the last moment at which an error is heard.
  Status prepare() REQUIRES(capture_mutex);
  // Whether the journal's transaction has been committed by a super-journal elsewhere: the file is its outcome.
  Result<bool> has_committed() REQUIRES(capture_mutex);

 private:
  CommittedState& state_;
  const DatabaseEnvironment& env_;
  const DatabasePaths& paths_;
  OpenFiles& files_;
  Mutex elsewhere_mutex_;  // a leaf
  std::string elsewhere_ GUARDED_BY(elsewhere_mutex_);
};

}  // namespace litefs
