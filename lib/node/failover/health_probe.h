// Asks an application's health URL again and again, and tells of each good answer: a status from 200 to 399.
//
// A slow answer counts as any other. If one stays out, further requests go out beside it, as its connection may be
// lost.
//
// Thread rule: the loop's thread.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <utility>

#include "env/net/loop.h"
#include "node/core/request_gate.h"

namespace litefs {

class HealthProbe {
 public:
  struct Target {
    HostPort address;
    std::string path;
    int64_t timeout_ms;  // a quarter of it passes before a request goes out beside an unanswered one
    // If the application refuses the address as a Host, the probe takes a visitor's from here. Until there is one, the
    // refusal counts as a good answer. Null: the address is the only Host.
    RequestGate* visitors = nullptr;
  };

  HealthProbe(EventLoop& loop, Target target) : loop_(loop), target_(std::move(target)) {}

  // Several times a second. Sends a request if one is due. True: a good answer has come since the last call.
  bool poll();
  // Takes the Host of the last visitor, if there has been one.
  void use_visitors_host();
  // Gives up the requests that are under way, and forgets the last answer.
  void cancel();
  // What became of the last request, for people.
  const std::string& outcome() const { return outcome_; }
  // Of the last answer. 0: none has come.
  int status() const { return status_; }

 private:
  struct Request {
    std::unique_ptr<Dial> dial;
    std::unique_ptr<Stream> stream;
    std::string received;
    bool is_answered = false;
    bool is_closed = false;
  };

  void send(Request& request);
  void receive(Request& request, ByteView data);

  EventLoop& loop_;
  const Target target_;
  std::deque<std::unique_ptr<Request>> requests_;
  int64_t sent_ms_ = 0;
  std::string outcome_;
  std::string site_headers_;  // empty: the address is the Host
  bool is_refused_ = false;   // by the last answer, for that reason
  int status_ = 0;
  bool has_passed_ = false;
};

}  // namespace litefs
