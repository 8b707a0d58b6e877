// Reads a database's feed of changed rows over any number of connections. Each resumes behind the last commit.
// Thread rule: one thread.
#pragma once

#include "operations/changes/delivery.h"
#include "operations/changes/retries.h"
#include "operations/client/node_client.h"

namespace litefs::following {

struct FeedRequest {
  std::string database;
  std::string since;  // empty: a snapshot if that is allowed, or else the present
  std::vector<std::string> tables;
  bool allows_snapshot = false;
  bool ends_at_present = false;
  bool is_debezium = false;
  bool skips_truncates = false;
  bool omits_empty_transactions = false;  // but for the first one after a failover
  bool waits_for_node = false;            // also if it has never answered
  std::function<Status()> accepted{};     // is called each time that the node begins a stream
};

// Succeeds only with `ends_at_present`. kCancelled after a stop.
Status follow_feed(NodeClient& node, const FeedRequest& request, Delivery& delivery, const Patience& patience);

}  // namespace litefs::following
