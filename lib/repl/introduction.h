// Asks the node that answers at a URL who it is: a HELLO, and the WELCOME that answers it (repl/wire.h).
//
// Thread rule: the loop's thread. May be destroyed at any time, also inside `done`; then there is no answer.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "env/net/loop.h"
#include "repl/wire.h"

namespace litefs {

class Introduction {
 public:
  // Called once, in a later turn. kInvalid: the node refuses, and says why; `primary_url` is whom it names then. All
  // else: no node answers.
  using Done = std::function<void(const Result<wire::Welcome>& there, const std::string& primary_url)>;

  Introduction(EventLoop& loop, const std::string& url, const wire::Hello& hello, Done done);

  // Whether the node has sent anything. One that is frozen has not, though its machine takes the connection.
  bool has_spoken() const { return has_spoken_; }
  // What the answer to a survey has listed, when `done` is called.
  std::vector<wire::DatabaseHeld> take_databases() { return std::move(databases_); }

 private:
  void connected(std::unique_ptr<Stream> stream);
  void received(ByteView data);
  Result<bool> take(const wire::Frame& frame);
  void answer(const Result<wire::Welcome>& there);

  Done done_;  // null: answered
  const wire::Hello hello_;
  wire::FrameReader reader_{wire::FrameReader::Preface::kExpected};
  std::optional<wire::Welcome> welcome_;
  std::vector<wire::DatabaseHeld> databases_;
  std::string primary_url_;  // of a refusal
  bool has_spoken_ = false;
  std::unique_ptr<Dial> dial_;
  std::unique_ptr<Stream> stream_;
  std::unique_ptr<Timer> timer_;
};

}  // namespace litefs
