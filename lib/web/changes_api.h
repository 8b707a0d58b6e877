// /databases/NAME/changes and GET /changes (docs/reference/http-api.md).
//
// A client's next piece is read only when it has taken the last one, so a slow client costs little memory.
// Thread rule: the web loop's thread.
#pragma once

#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "http/exchange.h"
#include "node/core/feed_control.h"
#include "web/operations.h"
#include "web/web_threads.h"

namespace litefs {

class Node;

// How a client is told of an error of FeedStream::read().
struct FeedRefusal {
  int status = 0;
  std::string message;
};
FeedRefusal feed_refusal(const Error& error);

class ChangesApi {
 public:
  static constexpr size_t kClientsMax = 256;

  ChangesApi(Node& node, WebThreads& threads);

  // The database whose changes a path asks for. A database whose own name ends in "/changes" keeps its path.
  std::optional<std::string> database_of(std::string_view raw_path) const;
  Status follow(const HttpExchangePtr& exchange);
  Status run(const op::Call<op::FollowFeed>& call);
  Status list(const HttpExchangePtr& exchange);
  // Before the loop stops.
  void end_all();

 private:
  struct Client;

  void note_news(const std::string& database);  // by any thread
  void read(const std::shared_ptr<Client>& client);
  void send(const std::shared_ptr<Client>& client, const Result<FeedStream::Piece>& piece);
  void drop_ended();

  Node& node_;
  WebThreads& threads_;
  FeedControl* const feeds_;  // null: changes.databases is empty
  std::list<std::shared_ptr<Client>> clients_;
  bool has_ended_ = false;
  Mutex mutex_;  // a leaf
  std::set<std::string> news_ GUARDED_BY(mutex_);
};

}  // namespace litefs
