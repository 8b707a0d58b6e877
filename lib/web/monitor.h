// The paths for those who watch a node: /metrics, the page at /, and its /overview (docs/operate/monitoring.md).
// Thread rule: the web loop's thread.
#pragma once

#include "web/totals.h"

namespace litefs {

class Monitor {
 public:
  Monitor(Node& node, Reporter& reporter) : node_(node), reporter_(reporter) {}

  Status metrics(const HttpExchangePtr& exchange);
  Status overview(const HttpExchangePtr& exchange, Audience audience);
  static Status page(HttpExchange& exchange);
  // Answers 401 with the page in one piece, which asks for a token. It says nothing about the node.
  static void ask_for_token(HttpExchange& exchange);
  static Status style(HttpExchange& exchange);
  static Status script(HttpExchange& exchange);

 private:
  Node& node_;
  Reporter& reporter_;
  WalSizes wals_;  // for renderings, of which the reporter runs one at a time
};

}  // namespace litefs
