// The applications of a cluster, each in a process of its own. Throws what goes wrong.
// Thread rule: one thread.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "support/cpp/process.h"

namespace litefs::test {

// A conversation with an `app sql` process: a connection of an application that stays open.
class App {
 public:
  struct Answer {
    std::vector<std::string> rows;
    int error = 0;  // SQLite's extended code; 0: success
    std::string message;
  };

  explicit App(std::unique_ptr<Process> process) : process_(std::move(process)) {}
  Answer try_sql(const std::string& text, Millis timeout = wait_max());
  // The next one of such a process. `asked` is for the message where the process ends.
  static Answer read_answer(Process& process, const std::string& asked, Millis timeout = wait_max());
  // Rows; throws on an error.
  std::vector<std::string> sql(const std::string& text);
  // The first column of the first row.
  std::string value(const std::string& text);
  // Closes the connection and waits for the process.
  void close();
  Process& process() { return *process_; }

 private:
  std::unique_ptr<Process> process_;
};

// An application that runs a node, or joins the process that does (linked_app.cc).
class LinkedNode {
 public:
  // By the configuration file in `directory`, where its log goes too. Returns when the node runs. `tag`: one for each
  // of several processes on one directory.
  explicit LinkedNode(const std::string& directory, const std::string& tag = "",
                      const std::vector<std::string>& environment = {});

  // "HOST:PORT"
  const std::string& address() const { return address_; }
  Process& process() { return *process_; }

  App::Answer try_command(const std::string& line);
  std::vector<std::string> command(const std::string& line);
  std::vector<std::string> sql(const std::string& connection, const std::string& database, const std::string& script) {
    return command("sql " + connection + " " + database + " " + script);
  }
  std::string value(const std::string& connection, const std::string& database, const std::string& query);
  // What SQLite has logged since this was asked last, one line.
  std::string log();
  // "EPOCH TXID CHECKSUM"
  std::string position(const std::string& database);
  void wait(const std::string& database, const std::string& position);
  // As content_in_files().
  std::string content(const std::string& database);
  // Waits for its end, which must be in order.
  void stop();
  void kill9();

 private:
  std::string directory_;
  std::string tag_;
  std::string address_;
  std::unique_ptr<Process> process_;
};

// The checksum of docs/internals/architecture.md section 4 over a file of pages, reckoned without the project's own
// code.
uint64_t pages_checksum(const std::string& path);

// "CHECKSUM HASH" of the files to which an application has written a database's pages and its rows.
std::string content_in_files(const std::string& pages, const std::string& rows);

// LITEFS_TEST_SECONDS: how long a workload lasts; 3.
std::string workload_seconds();
// The last number that any of the writers with these files was told was committed; 0: none.
int64_t last_committed(const std::vector<std::string>& paths);
// Until there is one.
void wait_for_commit(const std::vector<std::string>& paths);

}  // namespace litefs::test
