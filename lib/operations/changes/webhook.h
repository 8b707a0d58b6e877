// Posts each batch as a JSON array, until the server answers with 2xx (docs/reference/changes.md). A batch that is
// over the limit, or too much for the server, takes several requests.
//
// No message repeats the URL, the token or the server's answer, since each may hold a secret. Thread rule: one thread.
#pragma once

#include "operations/changes/delivery.h"
#include "operations/changes/retries.h"

namespace litefs::following {

// Is told of each failure, of the first success, and of each success after a failure.
using ReportWebhook = std::function<void(bool is_failing)>;

// An attempt fails if the server is silent for `timeout`. `patience` must outlive the receiver.
Result<Delivery::Receiver> webhook(const std::string& url, std::chrono::milliseconds timeout, BatchLimit limit,
                                   const Patience& patience, const ReportWebhook& report);

}  // namespace litefs::following
