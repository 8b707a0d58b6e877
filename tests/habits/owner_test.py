"""What an owner does to a database between a stop or a kill and the next start. A plain file is the judge.

LITEFS_OWNER_HABITS=A..B   the seeds for each set-up. Each is one end of the nodes, up to three acts, and a start.
                           Every third has a reboot too
"""

import contextlib
import json
import os
import random
import re
import shutil
import sqlite3
import subprocess
import uuid

from container import ContainerCase
from support.backed_up import dump
from support.case import main
from support.cluster import primary_of
from support.host import kill_families
from support.node import CREATE, WAL, insert, new_port, until

FIRST_SEED, LAST_SEED = map(int, os.environ.get("LITEFS_OWNER_HABITS", "1..3").split(".."))


def run_script(path, script):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as connection:
        connection.executescript(script)


class Owner:
    """Each method is an act. `spare` is a directory on the file's disk."""

    def __init__(self, file, spare):
        self.file, self.new, self.saved = file, spare / "new.db", spare / "saved.db"

    def read(self, _):
        run_script(self.file, "SELECT * FROM t")

    def touch(self, _):
        self.file.touch()

    def migrate(self, row):
        run_script(self.file, f"CREATE TABLE m{row}(x UNIQUE); INSERT INTO m{row} VALUES(zeroblob({row % 20000}))")

    def vacuum(self, row):
        run_script(self.file, f"DELETE FROM t; {insert(row)}; VACUUM")

    def change_page_size(self, row):
        run_script(self.file, f"PRAGMA journal_mode=DELETE; PRAGMA page_size={1024 << row % 4}; VACUUM")

    def compact(self, row):
        run_script(self.file, f"VACUUM INTO '{self.new}'")
        run_script(self.new, insert(row))
        self.new.replace(self.file)

    def load_dump(self, row):
        with contextlib.closing(sqlite3.connect(self.file)) as connection:
            script = "".join(connection.iterdump())
        self.file.unlink()
        run_script(self.file, script + insert(row))

    def move_in(self, row):
        run_script(self.new, f"{CREATE}; {insert(row)}")
        self.new.replace(self.file)

    def copy_in(self, row):
        run_script(self.new, f"{CREATE}; {insert(row)}")
        shutil.copyfile(self.new, self.file)
        self.new.unlink()

    def save(self, _):
        shutil.copyfile(self.file, self.saved)

    def put_back(self, _):
        if self.saved.exists():
            shutil.copyfile(self.saved, self.file)


ACTS = [name for name in vars(Owner) if not name.startswith("_")]


def last_primary(nodes):
    """Of nodes that have ended: the one that the newest roster names."""
    if len(nodes) == 1:
        return nodes[0]
    terms = [re.search(r"(?m)^epoch (\d+) (\w+)", (node.data / "roster").read_text()) for node in nodes]
    _, leader = max((int(term[1]), term[2]) for term in terms)
    return next(node for node in nodes if f"node {leader}" in (node.data / "node").read_text())


def reports_conflict(node):
    return any(event["kind"] == "conflict" and event["lasts"] for event in node.status().get("timeline", []))


class OwnersHabits(ContainerCase):
    def from_init(self, *words):
        done = self.command("init", "-json", "-dir", self.top / "site", *words)
        self.assertEqual(done.returncode, 0, done.stderr)
        nodes = [self.node().use("serve").adopt(self.top / each["config"]) for each in json.loads(done.stdout)["nodes"]]
        for node in nodes:
            node.directory = node.config_file.parent
        return nodes

    def three_from_init(self):
        return self.from_init(*(f"localhost:{new_port()}" for _ in range(3)))

    def start(self, nodes, first=None):
        """`first` is in the majority that holds the election."""
        ordered = sorted(nodes, key=lambda node: node is not first)
        for group in (ordered[:2], ordered[2:]) if first else [nodes]:
            for node in group:
                node.start(wait=False)
            primary_of(nodes)
        until(lambda: all(node.is_ready() for node in nodes))

    def commit(self, nodes, script):
        """Returns when all nodes have it."""
        def attempt():
            node = primary_of(nodes)
            done = node.litefs("run", "--", "sqlite3", "-bail", node.mount / "app.db", ".timeout 1000", WAL, script)
            print(done.stderr, end="", flush=True)
            return done.returncode == 0 and node.litefs("sync").returncode == 0
        until(attempt)
        until(lambda: len({node.position("app.db") for node in nodes}) == 1)

    def end(self, nodes, how):
        primary = primary_of(nodes)
        for node in sorted(nodes, key=lambda node: node is primary):
            if how == "stop":
                node.stop()
            else:
                kill_families(node.process.pid)
                node.end()

    def reboot(self, nodes):
        (boot := self.top / "boot").write_text(f"{uuid.uuid4()}\n")
        for node in nodes:
            node.prefix = ["unshare", "-m", "sh", "-c",
                           f'mount --bind {boot} /proc/sys/kernel/random/boot_id && exec "$@"', "-"]

    def play(self, nodes):
        (plain := self.top / "plain").mkdir()
        judge = Owner(plain / "app.db", plain)
        self.start(nodes)
        run_script(judge.file, f"{CREATE}; {insert(0)}")
        self.commit(nodes, f"{CREATE}; {insert(0)}")
        for seed in range(FIRST_SEED, LAST_SEED + 1):
            dice = random.Random(f"{self.id()} {seed}")
            how, acts = dice.choice(["stop", "kill"]), dice.choices(ACTS, k=dice.randint(1, 3))
            print(seed, how, *acts, flush=True)
            self.end(nodes, how)
            if seed % 3 == 0:
                self.reboot(nodes)
            home = last_primary(nodes)
            for act in acts:
                row = dice.randrange(10**9)
                for owner in judge, Owner(home.mount / "app.db", self.top):
                    getattr(owner, act)(row)
            self.start(nodes, home)
            run_script(judge.file, insert(seed))
            self.commit(nodes, insert(seed))
            for node in nodes:
                self.assertEqual(dump(node.mount / "app.db"), dump(judge.file), f"seed {seed}: {how}, {acts}")
        if len(nodes) == 1:
            self.succeeds(nodes[0], "backup", "sync")
            self.assertEqual(dump(self.restore("app.db")), dump(judge.file))

    def test_replicate(self):
        node = self.container()
        del node.words[3:]
        self.play([node])

    def test_one_node(self):
        self.play(self.from_init("-backup", self.url))

    def test_three_nodes(self):
        self.play(self.three_from_init())

    def test_a_migration_stays_after_all_disks_were_copied(self):
        nodes = self.three_from_init()
        self.start(nodes)
        self.commit(nodes, f"{CREATE}; {insert(0)}")
        self.end(nodes, "stop")
        home = last_primary(nodes)
        for node in nodes:
            subprocess.run(["cp", "-a", node.data.rename(self.top / f"{node.name}.old"), node.data], check=True)
        run_script(home.mount / "app.db", insert(1))
        self.start(nodes)  # copies elect no primary without each other
        for node in nodes:
            node.until_rows([0, 1])

    def test_a_change_that_gives_way_is_a_problem_on_all_nodes_until_its_copy_is_removed(self):
        nodes = self.three_from_init()
        self.start(nodes)
        for row, act in enumerate([Owner.migrate, Owner.compact]):
            self.commit(nodes, f"{CREATE}; {insert(0)}")
            away = primary_of(nodes)
            away.stop()
            self.commit([node for node in nodes if node is not away], insert(row + 1))
            act(Owner(away.mount / "app.db", self.top), 9)
            away.start().until_rows(range(row + 2))
            until(lambda: all(map(reports_conflict, nodes)))
            kept = json.loads(away.output("kept", "list", "-json"))["kept"]
            away.output("kept", "remove", *(copy["id"] for copy in kept))
            until(lambda: not any(map(reports_conflict, nodes)))


main()
