"""A linked node is a good guest of its program. LITEFS_LIBRARY names the shared library."""

import os
import resource
import subprocess
from pathlib import Path

from support.backed_up import BackupCase
from support.case import main
from support.node import CREATE, TOP, until
from support.sandbox import command

LIBRARY = Path(os.environ.get("LITEFS_LIBRARY", TOP / "build/liblitefs.so")).absolute()
PRELUDE = """
#include <litefs/litefs.h>
#include <pthread.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
static litefs_node *node;
static sqlite3 *db;
static int open_node(const char *config) {
  litefs_options options = LITEFS_OPTIONS_INIT;
  options.config_path = config;
  return litefs_open(&options, &node);
}
static void must(int code) {
  if (code != 0) printf("%d: %s; %s\\n", code, litefs_message(node), db ? sqlite3_errmsg(db) : ""), exit(1);
}
static int run(const char *sql) { return sqlite3_exec(db, sql, 0, 0, 0); }
static void begin(const char *config) {
  setvbuf(stdout, 0, _IOLBF, 0);
  must(open_node(config));
  must(sqlite3_litefs_register(node, 1));
  must(sqlite3_open("app.db", &db));
  sqlite3_busy_timeout(db, 600000);
}
"""


class Host(BackupCase):
    way = "vfs"

    def program(self, source, *flags):
        (self.top / "app.c").write_text(PRELUDE + source)
        command("cc", self.top / "app.c", "-o", self.top / "app", f"-I{TOP}/lib/include", *flags, LIBRARY, "-lsqlite3",
                "-pthread", f"-Wl,-rpath,{LIBRARY.parent}")

    def run_on(self, node, **options):
        node.write_config()
        return subprocess.run([self.top / "app", node.config_file], stdout=subprocess.PIPE, text=True, **options)

    def test_an_exit_without_a_close_uploads_and_later_handlers_still_write(self):
        self.program(f"""
            static volatile int calls;
            static void told(void *context, const char *name, const litefs_position *position) {{ ++calls; }}
            static void last(void) {{
              litefs_position now;
              must(litefs_on_transaction(node, told, 0));
              must(run("PRAGMA user_version=1"));
              must(litefs_get_position(node, "app.db", &now));
              usleep(50000);
              printf("%d\\n", calls);
            }}
            int main(int count, char **words) {{
              atexit(last);
              begin(words[1]);
              must(run("PRAGMA journal_mode=wal; {CREATE}; DELETE FROM t"));
              must(litefs_backup_sync(node, 0, 600000));
              must(run("INSERT INTO t VALUES (1), (2)"));
            }}""")
        node = self.backed_up_node(interval="1h")

        def is_uploaded():
            done = self.run_on(node)
            self.assertEqual((done.returncode, done.stdout), (0, "0\n"))
            return self.rows_in(self.restore("app.db")) == [1, 2]

        until(is_uploaded)  # an exit waits only ten seconds

    def test_it_outlives_a_lack_of_descriptors(self):
        self.program("""int main(int count, char **words) {
                          printf("%d", open_node(words[1]) != 0);
                          return litefs_close(node);
                        }""")
        node, has_failed = self.node(), set()
        for limit in [*range(5, 45), 1024]:
            done = self.run_on(node, preexec_fn=lambda n=limit: resource.setrlimit(resource.RLIMIT_NOFILE, (n, n)))
            self.assertEqual(done.returncode, 0, limit)
            has_failed.add(done.stdout)
        self.assertEqual(has_failed, {"0", "1"})

    def test_it_runs_without_standard_streams(self):
        self.program("""int main(int count, char **words) {
                          close(0), close(1), close(2);
                          return open_node(words[1]) || litefs_close(node);
                        }""")
        self.assertEqual(self.run_on(self.node()).returncode, 0)

    def test_a_hidden_copy_of_sqlite_is_refused(self):
        source = 'int main(int count, char **words) { begin(words[1]); must(run("CREATE TABLE t(x)")); }'
        node = self.node()
        self.program(source, "-l:libsqlite3.a", "-lm", "-Wl,--exclude-libs,ALL")
        self.assertIn("different copies of SQLite", self.run_on(node, cwd=self.top).stdout)
        self.program(source, "-l:libsqlite3.a", "-lm")
        self.assertEqual(self.run_on(node, cwd=self.top).returncode, 0)
        self.assertEqual([(place / "app.db").exists() for place in (self.top, node.mount)], [False, True])

    def test_an_interrupt_ends_a_wait(self):
        self.program("""
            static pthread_t thread;
            static void *interrupt(void *unused) { sqlite3_interrupt(db); return 0; }
            static void interrupt_soon(sqlite3_context *context, int count, sqlite3_value **values) {
              pthread_create(&thread, 0, interrupt, 0);
              sqlite3_result_int(context, 99);
            }
            int main(int count, char **words) {
              begin(words[1]);
              must(sqlite3_litefs_functions(db));
              must(sqlite3_create_function(db, "interrupt_soon", 0, SQLITE_UTF8, 0, interrupt_soon, 0, 0));
              must(run("CREATE TABLE t(x); SELECT litefs_wait(99, 250)"));
              puts(sqlite3_errstr(run("SELECT litefs_wait(interrupt_soon(), 3600000)")));
              pthread_join(thread, 0);
            }""")
        self.assertEqual(self.run_on(self.node()).stdout, "interrupted\n")

    def test_a_replica_of_a_new_cluster_waits_for_the_first_database(self):
        self.program("""
            int main(int count, char **words) {
              litefs_int64 lag_ms;
              setvbuf(stdout, 0, _IOLBF, 0);
              must(open_node(words[1]));
              must(sqlite3_litefs_register(node, 1));
              while (litefs_lag(node, &lag_ms) != LITEFS_OK) usleep(1000);
              for (time_t began;;) {
                puts("opening");
                began = time(0);
                if (sqlite3_open("app.db", &db) == SQLITE_OK) return 0;
                if (time(0) - began < 9) return 1;
              }
            }""")
        primary, replica = self.cluster(2, start=False)
        primary.start()
        replica.write_config()
        process = replica.spawn([self.top / "app", replica.config_file])
        self.addCleanup(process.kill)
        until(lambda: replica.log.read_text().count("opening") > 1 or process.poll() is not None)  # one has waited
        primary.write("app.db", CREATE)
        self.assertEqual(process.wait(), 0)


main()
