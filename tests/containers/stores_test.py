"""A litestream.yml whose databases each have a store of their own."""

import shlex

from set_up import SetUpCase
from support.case import main_without_root
from support.node import CREATE, insert, new_port


def adds(path, row):
    return f"mkdir -p $(dirname data/{path}); sqlite3 -bail data/{path} '.timeout 60000' '{CREATE}' '{insert(row)}'"


class Stores(SetUpCase):
    def name(self, *paths, keys=""):
        self.write_config("dbs:\n" + "".join(
            f"  - {{path: data/{path}, replica: {{url: '{self.url}/{path}'}}{keys}}}\n" for path in paths))

    def replicate(self, *commands, flags=""):
        return f"$PROGRAM replicate {flags} -- sh -ec {shlex.quote('; '.join(commands) or 'true')}"

    def rows_at(self, path):
        self.works(f"rm -f out.db .out.db-restored; $PROGRAM restore -o out.db {self.url}/{path}")
        return self.rows_in(self.top / "out.db")

    def rows_here(self, path):
        return self.rows_in(self.top / "data" / path)

    def begin(self, *paths):
        self.name(*paths)
        self.works(self.replicate(*(adds(path, row) for row, path in enumerate(paths, 1))))
        self.wipe()

    def test_each_database_is_in_its_own_store(self):
        self.begin("a.db", "more/b.db")
        self.assertEqual((self.rows_at("a.db"), self.rows_at("more/b.db")), ([1], [2]))

    def test_an_empty_disk_gets_all_of_them(self):
        self.begin("a.db", "more/b.db")
        self.assertNotIn("WARN", self.works(self.replicate(adds("a.db", 3), adds("more/b.db", 4))))
        self.assertEqual((self.rows_at("a.db"), self.rows_at("more/b.db")), ([1, 3], [2, 4]))

    def test_the_list_may_change(self):
        self.begin("a.db", "b.db", "c.db")
        self.name("logs/new.db", "c.db", "b.db")
        self.works("for db in logs/new.db c.db b.db; do $PROGRAM restore -if-replica-exists data/$db; done")
        self.works(self.replicate(adds("b.db", 4), adds("logs/new.db", 5)))
        self.assertEqual([self.rows_at(path) for path in ("a.db", "b.db", "c.db", "logs/new.db")],
                         [[1], [2, 4], [3], [5]])

    def test_a_machine_gets_no_database_of_another(self):
        self.name("production.db", "staging.db")
        self.works(self.replicate(adds("production.db", 1)))
        self.wipe()
        before = {path: path.stat().st_mtime_ns for path in (self.store / "production.db").rglob("*")}
        self.works(self.replicate(adds("staging.db", 2)))
        self.works(self.replicate(adds("staging.db", 3)))
        self.assertFalse((self.top / "data/production.db").exists())
        self.assertEqual({path: path.stat().st_mtime_ns for path in (self.store / "production.db").rglob("*")}, before)
        self.assertEqual(self.rows_at("staging.db"), [2, 3])

    def test_a_file_that_is_made_in_place_of_a_stored_one_stops_the_start(self):
        self.begin("a.db", "b.db")
        self.name("a.db", "b.db", "new.db")
        done = self.shell(self.replicate(adds("a.db", 9)))
        self.assertEqual(done.returncode, 1)
        self.assertIn("restore-if-db-not-exists", done.stdout)
        self.assertEqual(self.rows_at("a.db"), [1])

    def test_a_cache_that_is_not_restored_begins_anew_only_by_its_key(self):
        self.begin("a.db", "cache.db")
        self.assertEqual(self.shell(f"$PROGRAM restore data/a.db; {self.replicate(adds('cache.db', 9))}").returncode, 1)
        self.assertEqual(self.rows_at("cache.db"), [2])
        self.write_config(self.config.read_text().replace("/cache.db'", "/cache.db', on-conflict: file"))
        for row, before, under in (3, "true", adds("cache.db", 3)), (4, adds("cache.db", 4), "true"):
            self.wipe()
            self.works(f"$PROGRAM restore data/a.db; {before}; {self.replicate(under, adds('a.db', row))}")
            self.assertEqual((self.rows_at("a.db")[-1], self.rows_at("cache.db")), (row, [row]))

    def test_a_file_of_a_directory_is_restored_by_its_url(self):
        self.write_config(f"dbs:\n  - {{dir: data, pattern: '*.db', recursive: true, replica: {{url: '{self.url}'}}}}")
        self.works(self.replicate(adds("a.db", 1), adds("more/b.db", 2)))
        self.assertEqual((self.rows_at("a.db"), self.rows_at("more/b.db")), ([1], [2]))
        self.works(self.replicate("rm data/a.db*", "$PROGRAM backup sync"))
        self.assertEqual(self.rows_at("a.db"), [1])
        self.assertIn("no backup at", self.shell(f"$PROGRAM restore -o none.db {self.url}/none.db").stdout)

    def test_databases_prints_the_list(self):
        self.name("a.db", "b.db")
        self.assertEqual(self.works("$PROGRAM databases").split(),
                         ["path", "replica", f"{self.top}/data/a.db", "file", f"{self.top}/data/b.db", "file"])

    def test_a_key_or_a_flag_asks_for_the_restore(self):
        self.begin("a.db", "b.db")
        for keys, flags in (", restore-if-db-not-exists: true", ""), ("", "-restore-if-db-not-exists"):
            self.wipe()
            self.name("a.db", "b.db", "new.db", keys=keys)
            self.works(self.replicate(flags=flags))
            self.assertEqual((self.rows_here("a.db"), self.rows_here("b.db")), ([1], [2]))

    def test_a_command_asks_every_node_or_that_of_its_database(self):
        self.begin("a.db", "b.db")
        self.works(self.replicate(adds("a.db", 3), adds("b.db", 4), "$PROGRAM backup sync",
                                  "$PROGRAM list -names > names", "$PROGRAM export b.db exported.db",
                                  *(f"$PROGRAM restore -o {name} {self.url}/{name}" for name in ("a.db", "b.db"))))
        self.assertEqual((self.top / "names").read_text().split(), ["a.db", "b.db"])
        self.assertEqual([self.rows_in(self.top / name) for name in ("a.db", "b.db", "exported.db")],
                         [[1, 3], [2, 4], [2, 4]])

    def test_a_sync_waits_for_the_node_of_a_new_database(self):
        self.name("a.db", "b.db", "c.db", "never.db")
        commands = []
        for name, variables in ("b.db", "LITESTREAM_CONFIG=none"), ("c.db", ""):
            commands += [adds(name, 2), f"{variables} $PROGRAM backup sync -timeout 1h",
                         f"$PROGRAM restore -o {name} {self.url}/{name}"]
        self.works(f"{adds('a.db', 1)}; {self.replicate(*commands)}")
        self.assertEqual([self.rows_in(self.top / name) for name in ("b.db", "c.db")], [[2], [2]])

    def test_a_last_close_waits_for_the_node_of_its_database(self):
        self.begin("a.db", "b.db")
        self.works(self.replicate(*(f"{adds(name, 3)}; cp data/{name} {name}" for name in ("a.db", "b.db"))))
        self.assertEqual([self.rows_in(self.top / name) for name in ("a.db", "b.db")], [[1, 3], [2, 3]])

    def test_the_first_node_has_the_port(self):
        self.begin("a.db", "b.db")
        self.config.write_text(f"{self.config.read_text()}addr: 127.0.0.1:{(port := new_port())}\n")
        self.works(self.replicate(f"curl -sf http://127.0.0.1:{port}/metrics"))

    def test_a_file_has_one_store(self):
        self.name("a.db", "a.db")
        self.assertIn("names a database twice", self.shell("$PROGRAM config check litestream.yml").stdout)

    def test_a_long_list_of_databases_is_refused(self):
        self.name(*(f"{number}.db" for number in range(257)))
        self.assertIn("dbs: has over 256 items", self.shell("$PROGRAM config check litestream.yml").stdout)

    def begin_together(self):
        """Backs both databases up in the first one's store, as release 0.3.0 does."""
        (self.top / "together.yml").write_text(
            f"{{serve: {{databases: [data/a.db, data/more/b.db]}}, http: {{addr: none}}, "
            f"backup: {{url: '{self.url}/a.db'}}, lease: {{type: bucket, promote: on-write}}}}")
        self.works(self.replicate(adds("a.db", 1), adds("more/b.db", 2), flags="-config together.yml"))
        self.name("a.db", "more/b.db")

    def lock_first_store(self):
        (self.store / "a.db").chmod(0)
        self.addCleanup((self.store / "a.db").chmod, 0o700)

    def test_a_first_store_that_refuses_is_not_taken_for_empty(self):
        self.begin_together()
        self.wipe()
        self.lock_first_store()
        done = self.shell("$PROGRAM restore -if-replica-exists data/more/b.db")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn("mend the credentials", done.stdout)

    def test_a_machine_needs_no_right_to_the_store_of_another(self):
        self.begin("a.db", "b.db")
        self.lock_first_store()
        self.works(f"$PROGRAM restore -if-replica-exists data/b.db; {self.replicate(adds('b.db', 3))}")
        self.assertEqual(self.rows_at("b.db"), [2, 3])

    def test_a_backup_that_has_all_in_the_first_store_goes_on_there(self):
        self.begin_together()
        self.works(self.replicate(adds("more/b.db", 3)))
        self.wipe()
        self.works("$PROGRAM restore data/more/b.db")
        self.assertIn("stay in the first one's store", self.works(self.replicate(adds("more/b.db", 4))))
        self.assertEqual((self.rows_here("a.db"), self.rows_here("more/b.db")), ([1], [2, 3, 4]))
        self.assertFalse((self.store / "more").exists())


main_without_root()
