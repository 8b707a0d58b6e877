// An application in C++ that names each member of litefs.hpp as the releases had it. It may not change but to use more.
//
// Argument: an empty directory. It runs a primary and a replica there, and ends with 0 when each call has answered as
// those releases promised.
#include <sqlite3.h>

#include <cstdio>
#include <future>
#include <litefs/litefs.hpp>
#include <mutex>

namespace {

void expect(bool holds, const char* what) {
  if (!holds) throw std::runtime_error(std::string("does not hold: ") + what);
}
#define EXPECT(condition) expect(condition, #condition)

litefs::OpenNode open_node(const std::string& top, const char* name, const std::string& primary_url) {
  const std::string data_dir = top + "/" + name;
  litefs_options options = LITEFS_OPTIONS_INIT;
  options.data_dir = data_dir.c_str();
  options.hostname = name;
  options.listen = "127.0.0.1:0";
  options.candidate = primary_url.empty();
  options.primary_url = primary_url.empty() ? nullptr : primary_url.c_str();
  return litefs::OpenNode(options);
}

template <class Call>
int error_of(const Call& call) {
  try {
    call();
  } catch (const litefs::NodeError& error) {
    return error.result();
  }
  return LITEFS_OK;
}

// Returns when the node has told of its role, and of the transaction.
void write_one_transaction(litefs::OpenNode& primary) {
  std::promise<int> role;
  std::promise<std::string> written;
  std::once_flag role_told, transaction_told;
  primary.on_role([&](int now, const std::string&) { std::call_once(role_told, [&] { role.set_value(now); }); });
  primary.on_transaction([&](const std::string& name, const litefs_position&) {
    std::call_once(transaction_told, [&] { written.set_value(name); });
  });
  primary.register_vfs();
  sqlite3* db = nullptr;
  EXPECT(sqlite3_open_v2("app.db", &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "litefs") == SQLITE_OK);
  EXPECT(sqlite3_exec(db, "CREATE TABLE t(x)", nullptr, nullptr, nullptr) == SQLITE_OK);
  sqlite3_close(db);
  EXPECT(role.get_future().get() == LITEFS_ROLE_PRIMARY);
  EXPECT(written.get_future().get() == "app.db");
  primary.on_role(nullptr);
  primary.on_transaction(nullptr);
}

void run(const std::string& top) {
  litefs::OpenNode primary = open_node(top, "first", "");
  EXPECT(primary.handle() && primary.role() == LITEFS_ROLE_PRIMARY && primary.lag() == std::chrono::milliseconds(0));
  write_one_transaction(primary);
  EXPECT(error_of([&] { primary.position("none.db"); }) == LITEFS_NOT_FOUND);

  litefs::OpenNode replica = open_node(top, "second", "http://" + primary.address());
  EXPECT(replica.wait("app.db", primary.position("app.db"), std::chrono::hours(1)));
  EXPECT(replica.primary() == "first");
  const litefs::DatabaseEntry database = primary.databases().at(0);
  EXPECT(database.name == "app.db" && database.state == "ready" && database.detail.empty());
  EXPECT(database.position.txid == 1 && database.page_size == 4096 && database.size_bytes == 8192);
  EXPECT(database.lag_ms <= 0 && database.log_bytes > 0);
  std::vector<litefs::ReplicaEntry> peers;
  while (peers.empty() || peers[0].txid != 1) peers = primary.replicas();
  EXPECT(peers[0].host_name == "second" && !peers[0].address.empty() && peers[0].node_id != 0);
  EXPECT(peers[0].connected_since_ms > 0 && peers[0].database == "app.db" && peers[0].behind_txids == 0);

  primary.promote();
  EXPECT(error_of([&] { primary.handoff("nobody"); }) != LITEFS_OK);
#ifdef HAS_LITEFS_DELETE
  EXPECT(!primary.delete_database("none.db"));
#endif
  replica.close();
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 2) return 2;
  run(argv[1]);
  return 0;
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
