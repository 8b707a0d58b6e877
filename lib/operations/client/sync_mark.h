// Lets a command wait until its own change has reached the durability level. Only a loss after the mark was made fails
// the wait (docs/operate/durability.md). Thread rule: one thread.
#pragma once

#include <string>

#include "base/text.h"
#include "json/json.h"
#include "operations/client/node_client.h"

namespace litefs {

class SyncMark {
 public:
  // Before the change. A node before 0.4.0 has no marks, and any other refusal comes again.
  explicit SyncMark(NodeClient& node) : node_(node) {
    const Result<std::string> answer = node.fetch("GET", "/sync");
    const Result<Json> now = answer.ok() ? parse_answer(answer.value()) : answer.error();
    if (now.ok()) since_ = "&since=" + percent_encode(now.value()["mark"].text());
  }

  // `timeout` is a duration; "0ms" stands for durability.timeout.
  Status wait(const std::string& timeout = "0ms") {
    const Result<std::string> synced =
        node_.fetch("POST", "/sync?timeout=" + timeout + since_, {.silence_max = HttpPatience::kLong});
    // Earlier releases lack the route.
    return synced.ok() || synced.error().code() == ErrorCode::kNotFound ? Status() : synced.error();
  }

 private:
  NodeClient& node_;
  std::string since_;
};

}  // namespace litefs
