#include "http_relay.h"

#include "wait.h"

namespace litefs::test {

HttpRelay::HttpRelay(EventLoop& loop, std::string server_address)
    : loop_(loop), server_address_(std::move(server_address)) {
  listener_ = loop.listen("127.0.0.1:0", [this](std::unique_ptr<Stream> client) { accept(std::move(client)); }).value();
}

void HttpRelay::let_go() {
  for (Connection& connection : connections_) {
    if (connection.fate == Fate::kHoldRequest || connection.fate == Fate::kHoldAnswer) connection.fate = Fate::kPass;
    pass_on(connection);
  }
}

void HttpRelay::accept(std::unique_ptr<Stream> client) {
  const Place place = connections_.emplace(connections_.end());
  const auto on_client_closed = [this, place](const Status&) {
    if (!place->was_held) connections_.erase(place);
  };
  place->client = std::move(client);
  place->client->start(
      {.on_data = [this, place](ByteView bytes) { from_client(*place, bytes); }, .on_closed = on_client_closed});
  place->dial =
      loop_.connect(server_address_, wait_max().count(), [this, place](Result<std::unique_ptr<Stream>> server) {
        if (!server) return static_cast<void>(connections_.erase(place));
        place->server = std::move(server).value();
        place->server->start({.on_data = [this, place](ByteView bytes) { from_server(place, bytes); },
                              .on_closed = [this, place](const Status&) { connections_.erase(place); }});
        pass_on(*place);
      });
}

void HttpRelay::from_client(Connection& connection, ByteView bytes) {
  if (judge && connection.fate == Fate::kPass) {
    connection.fate = judge({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
    connection.was_held = connection.fate == Fate::kHoldRequest || connection.fate == Fate::kHoldAnswer;
  }
  if (connection.fate == Fate::kForge) {
    connection.client->write(as_bytes(forged));
    connection.fate = Fate::kPass;
    return;
  }
  connection.request.insert(connection.request.end(), bytes.begin(), bytes.end());
  pass_on(connection);
}

void HttpRelay::from_server(Place place, ByteView bytes) {
  if (place->fate == Fate::kCloseAfter) return static_cast<void>(connections_.erase(place));
  if (std::exchange(place->was_held, false)) ++held_answered_;
  place->answer.insert(place->answer.end(), bytes.begin(), bytes.end());
  pass_on(*place);
}

void HttpRelay::pass_on(Connection& connection) {
  if (is_cut) connection.fate = Fate::kSwallow;
  if (!connection.server || connection.fate == Fate::kSwallow || connection.fate == Fate::kHoldRequest) return;
  if (!connection.request.empty()) connection.server->write(std::exchange(connection.request, {}));
  if (connection.fate == Fate::kHoldAnswer || !connection.client->is_open()) return;
  if (!connection.answer.empty()) connection.client->write(std::exchange(connection.answer, {}));
}

}  // namespace litefs::test
