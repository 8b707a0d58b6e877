// A relay before an HTTP server, which does to each request what a test tells it. Thread rule: the loop's thread.
#pragma once

#include <list>

#include "env/net/loop.h"

namespace litefs::test {

class HttpRelay {
 public:
  enum class Fate {
    kPass,
    kSwallow,      // the server never gets the request
    kHoldRequest,  // the server gets it at let_go(), though the client may have given up
    kHoldAnswer,   // the server acts; the client learns of it at let_go()
    kCloseAfter,   // the server acts; the connection ends in place of the answer
    kForge,        // the answer is `forged`
  };

  HttpRelay(EventLoop& loop, std::string server_address);

  std::string url() const { return "http://" + listener_->address(); }
  void let_go();
  // Of the requests with the fate kHoldRequest or kHoldAnswer, how many the server has answered.
  int held_answered() const { return held_answered_; }

  // Gets what arrives at once of a request, which is all of a short one.
  std::function<Fate(std::string_view request)> judge;
  std::string forged;
  // Nothing passes, and a connection that has lost bytes stays silent.
  bool is_cut = false;

 private:
  struct Connection {
    std::unique_ptr<Stream> client;
    std::unique_ptr<Dial> dial;
    std::unique_ptr<Stream> server;
    Fate fate = Fate::kPass;
    bool was_held = false;
    Bytes request;  // these two have not been passed on yet
    Bytes answer;
  };
  using Place = std::list<Connection>::iterator;

  void accept(std::unique_ptr<Stream> client);
  void from_client(Connection& connection, ByteView bytes);
  void from_server(Place place, ByteView bytes);
  void pass_on(Connection& connection);

  EventLoop& loop_;
  const std::string server_address_;
  std::unique_ptr<Listener> listener_;
  std::list<Connection> connections_;
  int held_answered_ = 0;
};

}  // namespace litefs::test
