// The reports for those who watch a node: the status, the members, the metrics, and the page at / with its /overview
// (docs/operate/monitoring.md).
// Thread rule: the web loop's thread.
#pragma once

#include "web/operations.h"
#include "web/totals.h"

namespace litefs {

class Monitor {
 public:
  Monitor(Node& node, WebThreads& threads, Reporter& reporter) : node_(node), threads_(threads), reporter_(reporter) {}

  // For the node's own user. The first two also answer while the disk hangs.
  Status run(const op::Call<op::GetStatus>& call);
  Status run(const op::Call<op::GetCluster>& call);
  Status run(const op::Call<op::GetMetrics>& call);

  // The same answers for clients of the port, from a report that they share (report.h).
  Status share_report(const HttpExchangePtr& exchange, const op::GetStatus& request, Audience audience);
  Status share_report(const HttpExchangePtr& exchange, const op::GetCluster& request, Audience audience);
  Status metrics(const HttpExchangePtr& exchange);
  Status overview(const HttpExchangePtr& exchange, Audience audience);
  static Status page(HttpExchange& exchange);
  // Answers 401 with the page in one piece, which asks for a token. It says nothing about the node.
  static void ask_for_token(HttpExchange& exchange);
  static Status style(HttpExchange& exchange);
  static Status script(HttpExchange& exchange);

 private:
  // On a worker. Nothing: the mount takes no ordinary files.
  std::optional<LocalFilesStatus> local_files() const;
  std::string render(const op::GetStatus& request, NodeStatus status) const;

  Node& node_;
  WebThreads& threads_;
  Reporter& reporter_;
  WalSizes wals_;  // for renderings, of which the reporter runs one at a time
};

}  // namespace litefs
