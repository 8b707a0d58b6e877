// Sends one replica the pages of large transactions that are still open, so that little is left to send at their commit
// (docs/internals/architecture.md section 7).
//
// Decides when pages are read, and when the replica may discard them. Only a stream that has sent all its records gets
// any. One read is under way at a time, and the databases take turns. Nothing waits for this class, so a failure only
// leaves more for the record. Thread rule: the loop's thread.
#pragma once

#include <list>
#include <memory>
#include <unordered_map>

#include "repl/database_sender.h"

namespace litefs {

class AheadSender {
 public:
  using Streams = std::unordered_map<uint32_t, DatabaseSender*>;
  // A transaction that shows no sign of life for so many heartbeats is taken to be rolled back.
  static constexpr int kQuietTicksMax = 60;

  // Both outlive it.
  AheadSender(const SenderContext& context, const Streams& streams) : context_(context), streams_(streams) {}

  // Whether this peer gets pages ahead at all.
  bool is_wanted() const;
  // The database's open transaction may have more pages.
  void spilled(DatabaseSender& sender);
  // The replica keeps no pages of this stream's open transaction.
  void declined(uint32_t stream_id);
  // Begins a read if one is due. For a moment at which the connection has nothing else to do.
  void take_turn();
  // With each heartbeat.
  void tick();

 private:
  struct Transaction {
    uint32_t stream_id = 0;
    Position after;
    uint32_t frames = 0;  // that have been read
    int quiet_ticks = 0;
    bool is_due = false;
    bool takes_more = true;
  };

  // Null: the stream has ended, or has a record to send.
  DatabaseSender* sender_of(const Transaction& transaction) const;
  Transaction* find(uint32_t stream_id);
  void was_read(const Transaction& asked, const SpilledPages& spilled);

  const SenderContext& context_;
  const Streams& streams_;
  std::list<Transaction> transactions_;  // at most one for each stream
  bool is_reading_ = false;
  std::shared_ptr<char> alive_ = std::make_shared<char>();  // callbacks watch it
};

}  // namespace litefs
