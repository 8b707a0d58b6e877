// A service on three nodes that keeps orders: TLS, elections, quorum commits, a backup and live rows, without YAML.
//
//   export LITEFS_SECRET=$(openssl rand -hex 32) PEERS='127.0.0.1:20201 127.0.0.1:20202 127.0.0.1:20203'
//   for n in 1 2 3; do ./orders data$n 700$n file://$PWD/backup 127.0.0.1:2020$n $PEERS & done
//   nc 127.0.0.1 7001
//
//   ADD item        "OK POSITION", once a majority has it; a replica answers "MOVED PRIMARY"
//   CLEAR           likewise; deletes all orders, which may be a mistake
//   UNDO POSITION   "OK ROWS": reverses that one transaction, and keeps all later ones
//   LIST            "OK item item …", as current as the primary, on any node
//
// Each node prints the orders that come and go. With LITEFS_WITNESS=litefs, a crash is followed by a failover at once.
//
//   c++ -std=c++20 -pthread -o orders orders.cc $(pkg-config --cflags --libs litefs)
#include <csignal>
#include <iostream>
#include <litefs/node.hpp>

#include "line_server.h"

namespace {

using namespace std::chrono_literals;

std::string answer(const litefs::Node& node, const std::string& line) try {
  const litefs::Database shop = node.database("shop.db");
  if (line.starts_with("ADD ")) {
    shop.connect().execute("INSERT INTO orders(item) VALUES(?)", {line.substr(4)});
    return "OK " + to_string(shop.position());
  }
  if (line == "CLEAR") {
    // Under the write lock no other commit can come between, so this one has the next TXID.
    const litefs::Connection db = shop.connect();
    db.execute("BEGIN IMMEDIATE");
    const std::uint64_t txid = shop.position().txid + 1;
    db.execute("DELETE FROM orders; COMMIT");
    return sqlite3_changes(db) == 0 ? "ERROR there are no orders" : "OK " + to_string(litefs::Position{txid});
  }
  if (line.starts_with("UNDO ")) {
    return "OK " + std::to_string(shop.undo({.last = litefs::Position::parse(line.substr(5))}).restored);
  }
  if (line != "LIST") return "ERROR unknown command";
  shop.catch_up(10s);
  std::string list = "OK";
  for (const litefs::Row& row : shop.connect().execute("SELECT item FROM orders ORDER BY id")) {
    list += " " + row.get<std::string>("item");
  }
  return list;
} catch (const litefs::Error& error) {
  return error.code() == litefs::Errc::read_only ? "MOVED " + node.primary() : std::string("ERROR ") + error.what();
}

void print(const litefs::Transaction& transaction) {
  for (const litefs::Change& change : transaction.changes) {
    if (change.before) std::cout << "- " + change.before->get<std::string>("item") + "\n" << std::flush;
    if (change.after) std::cout << "+ " + change.after->get<std::string>("item") + "\n" << std::flush;
  }
}

void serve(const std::vector<std::string>& words, const sigset_t& ending) {
  const litefs::Node node({.dir = words[1],
                           .cluster = litefs::Raft{.self = words[4], .peers = {words.begin() + 5, words.end()}},
                           .durability = litefs::Durability::quorum,
                           .backup = {.url = words[3]},
                           .feeds = {"shop.db"}});
  const litefs::Database shop = node.database("shop.db");
  const litefs::Task migration = node.while_primary([&](const std::stop_token&) {
    shop.connect().execute(
        "CREATE TABLE IF NOT EXISTS orders(id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT NOT NULL);"
        "PRAGMA journal_mode=WAL");
  });
  const litefs::Task alarms = node.on_problem([](const litefs::Problem& problem) {
    if (problem.lasts) std::cerr << "problem on " + problem.node + ": " + problem.what + "\n";
  });
  const litefs::Task live_rows = shop.subscribe({.tables = {"orders"}}, print, 10min);
  {
    const LineServer server(static_cast<std::uint16_t>(std::stoi(words[2])), [&]() -> LineServer::Answer {
      return [&](const std::string& line) { return answer(node, line); };
    });
    std::cout << "serving on 127.0.0.1:" + std::to_string(server.port()) + "\n" << std::flush;
    int signal = 0;
    sigwait(&ending, &signal);
  }
  node.close();  // hands the role over, and throws if the backup lacks commits
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc < 6) throw std::invalid_argument("usage: orders DIR PORT BACKUP-URL SELF PEER...");
  sigset_t ending;
  sigemptyset(&ending);
  sigaddset(&ending, SIGTERM);
  sigaddset(&ending, SIGINT);
  pthread_sigmask(SIG_BLOCK, &ending, nullptr);
  serve({argv, argv + argc}, ending);
} catch (const std::exception& error) {
  std::cerr << "orders: " << error.what() << "\n";
  return 1;
}
