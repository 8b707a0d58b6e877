// The file that `tracing.path` names. When it is full it becomes PATH.1, that one PATH.2, and the oldest goes.
//
// Thread rule: any thread.
#pragma once

#include <memory>

#include "base/log.h"
#include "config/options.h"
#include "env/clock.h"
#include "node/core/watchers.h"

namespace litefs {

// Makes the directory where it is missing. The clock must outlive the sink. A line that cannot be written is dropped.
Result<std::shared_ptr<LogSink>> trace_file_sink(Clock& clock, const ProgramOptions& options);

// Writes each line to standard output, and hands it to `next`. A line is dropped while the output is full.
std::shared_ptr<LogSink> trace_output_sink(Clock& clock, std::shared_ptr<LogSink> next);

// Writes a line for each transaction while it lives. It does so within the watcher's call, so that a crash loses none.
class TransactionTrace final : private NodeWatcher {
 public:
  TransactionTrace(NodeWatchers& watchers, const Log& trace) : watchers_(watchers), trace_(trace) {
    watchers_.add(*this);
  }
  ~TransactionTrace() override { watchers_.remove(*this); }
  TransactionTrace(const TransactionTrace&) = delete;
  TransactionTrace& operator=(const TransactionTrace&) = delete;

 private:
  void position_moved(const std::string& name, std::span<const TransactionInfo> transactions) override;

  NodeWatchers& watchers_;
  const Log trace_;
};

}  // namespace litefs
