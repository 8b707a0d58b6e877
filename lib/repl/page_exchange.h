// How a primary gets single pages from another node, to repair its own. It is a protocol of its own on the nodes' port,
// with one question on each connection. A release that does not know the preface closes the connection.
//
// In the notation of wire.h:
//
//   question  the 8 bytes f1 70 61 67 65 73 31 0a ("\xf1" "pages1" "\n"), u32 length of the rest,
//             u64 cluster id, str name of the database, v count (at most 256), count × (u32 page number, u64 page hash)
//   answer    (u32 page number, u32 length, the page with its local bytes zero) for each page that the node has with
//             just that hash; then the node closes
//
// Thread rule: the loop's thread.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/types.h"
#include "env/net/loop.h"

namespace litefs {

inline constexpr uint8_t kPagesPreface[8] = {0xf1, 'p', 'a', 'g', 'e', 's', '1', '\n'};

struct PagesWanted {
  static constexpr size_t kPagesMax = 256;

  uint64_t cluster_id = 0;
  std::string database{};
  std::map<Pgno, Checksum> pages{};
};

using PageImages = std::map<Pgno, Bytes>;

// Asks one node. May be destroyed at any time, also inside `done`; then there is no answer.
class PageRequest {
 public:
  // Called once, in a later turn, with the pages that have come whole. They are not checked.
  using Done = std::function<void(const PageImages&)>;

  PageRequest(EventLoop& loop, const std::string& url, const PagesWanted& wanted, Done done);

 private:
  void connected(std::unique_ptr<Stream> stream);
  void answer();

  Done done_;  // null: answered
  const PagesWanted wanted_;
  Bytes received_;
  std::unique_ptr<Dial> dial_;
  std::unique_ptr<Stream> stream_;
  std::unique_ptr<Timer> deadline_;
};

// Answers such questions. A connection whose question is wrong, or takes too long, is closed.
class PageServer {
 public:
  // Looks the pages up. It calls its second argument once, on the loop's thread, in a later turn.
  using Find = std::function<void(const PagesWanted&, std::function<void(const PageImages&)>)>;

  PageServer(EventLoop& loop, Find find) : loop_(loop), find_(std::move(find)) {}
  // Takes a connection, and what has come behind its preface.
  void accept(std::unique_ptr<Stream> stream, ByteView received);

 private:
  struct Client {
    std::unique_ptr<Stream> stream{};
    std::unique_ptr<Timer> deadline{};
    Bytes question{};
    bool has_asked = false;
  };
  void take(uint64_t id, ByteView data);

  EventLoop& loop_;
  const Find find_;
  std::map<uint64_t, std::shared_ptr<Client>> clients_;
  uint64_t next_id_ = 0;
};

}  // namespace litefs
