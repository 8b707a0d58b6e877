/* An application in C, as it was written against the first release. It may not change but to use more.
 *
 * Argument: an empty directory. It runs a primary and a replica there, and ends with 0 when each call has answered as
 * that release promised. */
#include <litefs/litefs.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static int failures;

static void expect(int holds, const char* what) {
  if (holds) return;
  printf("does not hold: %s\n", what);
  ++failures;
}
#define EXPECT(condition) expect(condition, #condition)

static int find_database(void* found, const litefs_database* database) {
  *(int*)found = database->size >= sizeof *database && strcmp(database->name, "app.db") == 0 &&
                 strcmp(database->state, "ready") == 0 && database->position.txid == 1 && database->page_size == 4096 &&
                 database->size_bytes == 8192 && database->log_bytes > 0;
  return 0;
}

static int find_replica(void* found, const litefs_replica* replica) {
  *(int*)found = replica->size >= sizeof *replica && strcmp(replica->host_name, "second") == 0 &&
                 strcmp(replica->database, "app.db") == 0;
  return 0;
}

static litefs_node* open_node(const char* name, const char* primary_url) {
  litefs_options options = LITEFS_OPTIONS_INIT;
  litefs_node* node = NULL;
  options.data_dir = name;
  options.hostname = name;
  options.listen = "127.0.0.1:0";
  options.primary_url = primary_url;
  options.candidate = primary_url == NULL;
  EXPECT(litefs_open(&options, &node) == LITEFS_OK);
  return node;
}

static void write_one_transaction(litefs_node* primary) {
  sqlite3* db = NULL;
  EXPECT(sqlite3_litefs_register(primary, 0) == SQLITE_OK);
  EXPECT(sqlite3_open_v2("app.db", &db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE, "litefs") == SQLITE_OK);
  EXPECT(sqlite3_litefs_functions(db) == SQLITE_OK);
  EXPECT(sqlite3_exec(db, "CREATE TABLE t(x); SELECT litefs_txid()", NULL, NULL, NULL) == SQLITE_OK);
  EXPECT(litefs_close(primary) == LITEFS_BUSY);
  EXPECT(sqlite3_close(db) == SQLITE_OK);
  EXPECT(sqlite3_litefs_unregister(primary) == SQLITE_OK);
}

int main(int argc, char** argv) {
  litefs_node *primary, *replica;
  litefs_position position;
  char url[64], *text = NULL;
  int role = 0, found = 0;

  if (argc != 2 || chdir(argv[1]) != 0) return 2;
  primary = open_node("first", NULL);
  EXPECT(litefs_role(primary, &role) == LITEFS_OK && role == LITEFS_ROLE_PRIMARY);
  write_one_transaction(primary);
  EXPECT(litefs_get_position(primary, "none.db", &position) == LITEFS_NOT_FOUND && *litefs_message(primary));
  EXPECT(litefs_get_position(primary, "app.db", &position) == LITEFS_OK && position.txid == 1);
  EXPECT(litefs_list_databases(primary, find_database, &found) == LITEFS_OK && found);

  EXPECT(litefs_address(primary, &text) == LITEFS_OK);
  snprintf(url, sizeof url, "http://%s", text);
  litefs_free(text);
  replica = open_node("second", url);
  EXPECT(litefs_wait_position(replica, "app.db", &position, 1000000) == LITEFS_OK);
  EXPECT(litefs_role(replica, &role) == LITEFS_OK && role == LITEFS_ROLE_REPLICA);
  EXPECT(litefs_primary(replica, &text) == LITEFS_OK && strcmp(text, "first") == 0);
  litefs_free(text);
  for (found = 0; !found && !failures;) EXPECT(litefs_list_replicas(primary, find_replica, &found) == LITEFS_OK);
  ++position.txid;
  EXPECT(litefs_wait_position(replica, "app.db", &position, 0) == LITEFS_TIMED_OUT);

  EXPECT(litefs_close(replica) == LITEFS_OK);
  EXPECT(litefs_close(primary) == LITEFS_OK);
  return failures != 0;
}
