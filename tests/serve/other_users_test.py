"""What users who may only read a database can do to it, in every front end, and what its writers still can.

The nodes run as root. Each user is a forked process. A case must have no connection of its own open when it makes one:
SQLite would share that connection's descriptors with the child's.
"""

import contextlib
import errno
import fcntl
import multiprocessing
import os
import signal
import sqlite3
import subprocess
from pathlib import Path

from support.case import ServeCase, main
from support.cluster import make_primary, start_all, write
from support.node import CREATE, LIMIT_S, ROWS, WAL, insert, state_of, until

OWNER, MEMBER, READER, GROUP = 2001, 2002, 2003, 3000
COMPANIONS = ("-wal", "-shm", "-journal")
MOUNTS = ("mount", "cached")
connections, descriptors = {}, []  # of a user's process


def query(path, *statements, name=""):
    """The rows of the last statement. The connection stays open."""
    if (path, name) not in connections:
        connections[path, name] = sqlite3.connect(path, timeout=LIMIT_S, isolation_level=None)
    return [connections[path, name].execute(statement).fetchall() for statement in statements][-1]


def close_all():
    while connections:
        connections.popitem()[1].close()
    while descriptors:
        os.close(descriptors.pop())


def open_for_writing(path, flags=0):
    os.close(os.open(path, os.O_RDWR | flags, 0o666))


def plant(path, content):
    with open(os.open(path, os.O_RDWR | os.O_CREAT, 0o666), "r+b") as file:
        file.write(content)


def hold_free_locks(index):
    descriptors.append(os.open(index, os.O_RDONLY))
    for byte in range(120, 129):
        with contextlib.suppress(BlockingIOError):
            fcntl.lockf(descriptors[-1], fcntl.LOCK_SH | fcntl.LOCK_NB, 1, byte)


def become(uid, groups=()):
    os.setgroups(groups)
    os.setresgid(uid, uid, uid)
    os.setresuid(uid, uid, uid)


def obey(pipe):
    while True:
        function, arguments, options = pipe.recv()
        try:
            pipe.send((function(*arguments, **options), None))
        except (OSError, sqlite3.Error) as error:
            pipe.send((None, error))


class User:
    """user(function, argument...) makes the call in the user's process."""

    def __init__(self):
        self.pipe, other = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=obey, args=(other,))
        self.process.start()
        other.close()

    def __call__(self, function, *arguments, **options):
        self.pipe.send((function, arguments, options))
        value, error = self.pipe.recv()
        if error:
            raise error
        return value

    def end(self):
        self.process.kill()
        self.process.join()


def permissions(path):
    info = os.lstat(path)
    return info.st_uid, info.st_gid, info.st_mode & 0o7777


class UsersCase(ServeCase):
    def setUp(self):
        self.addCleanup(os.umask, os.umask(0o022))
        for directory in (self.top, self.top.parent):
            directory.chmod(0o755)

    def user(self, uid=None, groups=()):
        user = User()
        self.addCleanup(user.end)
        if uid:
            user(become, uid, groups)
        return user

    def nodes(self, *ways, start=True, **fuse):
        """The first is the primary."""
        nodes = self.cluster(len(ways), start=False, fuse={"allow-other": True, **fuse})
        for node, way in zip(nodes, ways):
            node.use("mount" if way == "cached" else way)
            if way == "cached":
                node.configure(fuse={"passthrough": "off"})
        return start_all(nodes) if start else nodes

    def share(self, node):
        (node.data / "db").mkdir(parents=True, exist_ok=True)
        (node.data / "db").chmod(0o1777)

    def assert_refused(self, user, function, *arguments):
        with self.subTest(call=function.__name__, arguments=arguments), self.assertRaises(OSError) as refusal:
            user(function, *arguments)
        if hasattr(refusal, "exception"):
            self.assertIn(refusal.exception.errno, (errno.EACCES, errno.EPERM, errno.EROFS), (function, arguments))


class Mount(UsersCase):
    def test_a_reader_cannot_remove_replace_or_add_to_a_database(self):
        for way, other_files in (("mount", "refuse"), ("cached", "local")):
            node, = self.nodes(way, **{"other-files": other_files})
            node.sql("wal.db", WAL, CREATE, insert(1))
            node.sql("persist.db", "PRAGMA journal_mode=PERSIST", CREATE, insert(1))
            (node.mount / "empty").mkdir()
            reader, own = self.user(READER), node.mount / "own.db"
            reader(query, own, CREATE)
            reader(close_all)
            for path in (node.mount / "wal.db", node.mount / "persist.db"):
                for call in ((os.unlink, path), (os.rename, path, node.mount / "other.db"), (os.rename, own, path),
                             (os.rename, path, node.mount / ".hidden"), (os.truncate, path, 0),
                             (os.chmod, path, 0o666), (os.chown, path, READER, READER)):
                    self.assert_refused(reader, *call)
                for companion in (Path(f"{path}{suffix}") for suffix in COMPANIONS):
                    self.assert_refused(reader, plant, companion, b"forged")
                    self.assert_refused(reader, os.rename, own, companion)
                    if companion.exists():
                        self.assertEqual(permissions(companion), permissions(path))
                        self.assert_refused(reader, os.unlink, companion)
                        self.assert_refused(reader, os.rename, companion, node.mount / "other.db")
                self.assertEqual(node.sql(path.name, insert(2), ROWS), [(1,), (2,)])
            self.assert_refused(reader, os.rmdir, node.mount / "empty")
            self.assert_refused(reader, os.rename, node.mount / "empty", node.mount / "moved")

    def test_a_writer_does_all_that_sqlite_and_the_shell_do(self):
        node, = self.nodes("mount")
        member, owner = self.user(MEMBER, [GROUP]), self.user(OWNER)
        for name in ("main.db", "a.db", "b.db"):
            owner(query, node.mount / name, CREATE)
        owner(close_all)
        for name in ("a.db", "b.db"):
            os.chown(node.mount / name, OWNER, GROUP)
            os.chmod(node.mount / name, 0o664)
        for row, mode in enumerate(("TRUNCATE", "PERSIST", "WAL", "DELETE")):
            member(query, node.mount / "a.db", f"PRAGMA journal_mode={mode}", insert(row), "VACUUM")
            member(close_all)
        # The super-journal lies beside a database that the member may only read.
        member(query, node.mount / "b.db", f"ATTACH '{node.mount}/a.db' AS a", "BEGIN", insert(4),
               "INSERT INTO a.t VALUES(4)", "COMMIT")
        member(close_all)
        self.assertEqual(node.sql("a.db", ROWS), [(row,) for row in range(5)])
        member(os.rename, node.mount / "a.db", node.mount / "b.db")
        member(os.unlink, node.mount / "b.db")
        owner(os.chmod, node.mount / "main.db", 0o444)
        owner(os.unlink, node.mount / "main.db")
        owner(os.mkdir, node.mount / "own")
        owner(os.rmdir, node.mount / "own")

    def test_a_server_that_gives_root_up_goes_on_writing(self):
        node, = self.nodes("mount")
        server = self.user()
        server(query, node.mount / "app.db", CREATE)
        server(become, READER)
        self.assertEqual(server(query, node.mount / "app.db", insert(1), ROWS), [(1,)])

    def test_a_reader_who_comes_first_reads_and_keeps_no_writer_out(self):
        for way in MOUNTS:
            primary, replica = self.nodes(way, way)
            owner, reader, path = self.user(OWNER), self.user(READER), primary.mount / "app.db"
            owner(query, path, WAL, CREATE, insert(0))
            for row in range(1, 4):
                owner(close_all)
                self.assertEqual(len(reader(query, path, ROWS)), row)
                owner(query, path, insert(row))
                self.assertEqual(len(reader(query, path, ROWS)), row + 1)
                replica.until_rows(range(row + 1))
                if row == 2:
                    reader(close_all)

    def test_a_chmod_takes_the_right_to_write_the_companions_too(self):
        node, = self.nodes("mount")
        root, reader, path = self.user(), self.user(READER), node.mount / "app.db"
        root(query, path, CREATE)
        path.chmod(0o666)
        root(query, path, WAL, insert(1))
        path.chmod(0o644)
        for companion in (f"{path}-wal", f"{path}-shm"):
            self.assert_refused(reader, open_for_writing, companion)
            self.assert_refused(reader, os.truncate, companion, 0)
        self.assertEqual(reader(query, path, ROWS), [(1,)])

    def test_a_link_that_is_put_in_past_the_mount_leads_nowhere(self):
        node, = self.nodes("mount")
        owner, outside = self.user(OWNER), self.top / "outside"
        outside.mkdir()
        owner(os.makedirs, node.mount / "own/below")
        owner(os.chdir, node.mount / "own/below")
        owner(os.rmdir, node.data / "db/own/below")
        owner(os.symlink, outside, node.data / "db/own/below")
        for call in ((open_for_writing, "app.db", os.O_CREAT), (os.mkdir, "directory")):
            self.assertRaises(OSError, owner, *call)
        self.assertEqual(os.listdir(outside), [])


class WalIndex(UsersCase):
    def test_a_reader_of_a_replica_reads_but_cannot_write_the_index(self):
        primary, *replicas = self.nodes("mount", "mount", "cached", "serve", "vfs")
        primary.sql("app.db", WAL, CREATE, insert(1))
        reader, paths = self.user(READER), [replica.mount / "app.db" for replica in replicas]
        for replica, path in zip(replicas, paths):
            replica.until_rows([1])
            for companion in (f"{path}-wal", f"{path}-shm"):
                self.assertEqual(permissions(companion), permissions(path))
                for call in ((open_for_writing, companion), (os.truncate, companion, 0), (os.unlink, companion)):
                    self.assert_refused(reader, *call)
        locker = self.user(READER)
        for row in range(2, 5):
            primary.sql("app.db", insert(row))
            for path in paths:
                until(lambda: len(reader(query, path, ROWS)) == row)
                locker(hold_free_locks, f"{path}-shm")
        locker(close_all)
        for replica in replicas:
            self.succeeds(replica, "verify", "app.db")
        served = replicas[2]
        served.kill()
        primary.sql("app.db", insert(5))
        self.assertEqual(len(reader(query, paths[2], ROWS)), 4)
        served.start()
        until(lambda: len(reader(query, paths[2], ROWS)) == 5)

    def test_readers_that_follow_each_other_do_not_stop_checkpoints(self):
        primary, replica = self.nodes("mount", "mount")
        primary.sql("app.db", WAL, CREATE, "CREATE TABLE large(x)", "INSERT INTO large VALUES(0)",
                    "CREATE TABLE kept(x)")
        replica.reach(primary, "app.db")
        reader, path = self.user(READER), replica.mount / "app.db"
        reader(query, path, "BEGIN", ROWS, name=0)
        for row in range(1, 60):
            # A checkpoint skips the pages that a later round has written again, so `kept` adds some behind them.
            primary.sql("app.db", insert(row), f"UPDATE large SET x = printf('%.*c', 5000000, '{row % 10}')",
                        "INSERT INTO kept VALUES(zeroblob(10000))")
            replica.reach(primary, "app.db")
            self.assertEqual(len(reader(query, path, "BEGIN", ROWS, name=row)), row)
            self.assertEqual(reader(query, path, "SELECT count(*), (SELECT substr(x, -1) FROM large) FROM t",
                                    name=row - 1), [(row - 1, str((row - 1) % 10))])
            reader(query, path, "COMMIT", name=row - 1)
            # Only a checkpoint makes the file that large. A reader may begin before the node has offered it a mark.
            if row >= 4 and (replica.data / "db/app.db").stat().st_size > 5000000:
                return
        self.fail("no checkpoint has passed the readers")

    def test_the_files_that_serve_keeps_follow_the_database(self):
        node, = self.nodes("serve")
        self.share(node)
        path = node.mount / "app.db"
        node.sql("app.db", WAL, CREATE, insert(1))
        until(lambda: node.position("app.db"))
        for owner, mode in ((0, 0o666), (OWNER, 0o644), (MEMBER, 0o600)):
            os.chown(path, owner, GROUP)
            path.chmod(mode)
            until(lambda: permissions(f"{path}-wal") == permissions(f"{path}-shm") == (owner, GROUP, mode))
        before = node.position("app.db")
        self.user(MEMBER)(query, path, insert(2))
        until(lambda: node.position("app.db") != before)


class Checkpoints(UsersCase):
    def test_a_user_who_may_only_read_waits_for_a_pause(self):
        node, = self.nodes("serve", start=False)
        node.configure(serve={"max-wal-size": "1MB"}).start()
        writer, reader, path = self.user(), self.user(READER), node.mount / "app.db"
        writer(query, path, WAL, CREATE, insert(1), "PRAGMA synchronous=OFF", "CREATE TABLE filler(n PRIMARY KEY, v)")
        until(lambda: node.position("app.db"))
        generations = set()
        with open(f"{path}-wal", "rb", buffering=0) as wal:
            while len(generations) < 30:
                # They take turns: beside a running commit, plain SQLite can fail such a reader too.
                writer(query, path, "REPLACE INTO filler VALUES(1, randomblob(50000))")
                self.assertEqual(reader(query, path, *[ROWS] * 10), [(1,)])
                generations.add(os.pread(wal.fileno(), 8, 16))


class NodeWithoutPrivilege(UsersCase):
    """The nodes run as OWNER, and the application as MEMBER, in a directory of their group."""

    def cluster_of_group(self, **sections):
        nodes = self.cluster(2, start=False, user=f"{OWNER}:{GROUP}", **sections)
        for node in nodes:
            node.use("serve")
            for directory, mode in (node.data, 0o2750), (node.mount, 0o2770):
                directory.mkdir(exist_ok=True)
                os.chown(directory, OWNER, GROUP)
                directory.chmod(mode)
        return nodes

    def cluster_with_file_of_application(self):
        nodes = self.cluster_of_group()
        application = self.user(MEMBER, [GROUP])
        application(query, nodes[0].mount / "app.db", WAL, CREATE, insert(1))
        application(close_all)
        application(os.chmod, nodes[0].mount / "app.db", 0o660)
        application(query, nodes[0].mount / "app.db", insert(2))  # so that -wal and -shm are the application's too
        start_all(nodes)
        for node in nodes:
            until(lambda: state_of(node, "app.db").get("state") == "ready")
        return nodes, application

    def test_new_and_imported_databases_need_no_chmod(self):
        primary, replica = start_all(self.cluster_of_group(durability={"replicas": 1}))
        self.succeeds(primary, "import", self.plain_file(CREATE), "imported.db")
        for name, statements in ("imported.db", [insert(1)]), ("new.db", [CREATE, insert(1)]):
            subprocess.run(["sqlite3", "-bail", "-cmd", f".timeout {LIMIT_S}000", primary.mount / name, *statements],
                           env={"LD_PRELOAD": primary.data / "litefs-preload.so"}, check=True,
                           user=MEMBER, group=MEMBER, extra_groups=[GROUP], umask=0o027)
            replica.until_rows([1], name)
            self.assertEqual(permissions(replica.mount / name)[2] & 0o772, 0o660)

    def test_it_changes_its_role_with_files_of_another_user(self):
        nodes, application = self.cluster_with_file_of_application()
        first, second = nodes
        for value, primary in enumerate((second, first, second), 3):
            make_primary(primary)
            write([primary], "app.db", insert(value))
            until(lambda: application(query, first.mount / "app.db", ROWS)[-1] == (value,))
        with self.assertRaises(sqlite3.OperationalError):
            application(query, first.mount / "app.db", "PRAGMA busy_timeout=20", insert(-1))
        self.assertEqual(permissions(first.mount / "app.db"), (MEMBER, GROUP, 0o660))

    def test_it_replaces_the_content_of_a_file_of_another_user(self):
        nodes, application = self.cluster_with_file_of_application()
        first, second = nodes
        application(close_all)
        self.succeeds(first, "import", self.plain_file(WAL, CREATE, insert(3)), "app.db")
        make_primary(second)
        first.stop()
        application(query, first.mount / "app.db", insert(-1))
        application(close_all)
        write([second], "app.db", insert(4))
        first.configure(lease={"candidate": False, "advertise-url": second.url}).start()
        until(lambda: application(query, first.mount / "app.db", ROWS) == [(3,), (4,)])
        self.assertEqual(len(first.lost()), 1)

    def test_doctor_names_the_files_that_it_may_not_use(self):
        key = self.top / "backup.key"
        node = self.node(user=f"{OWNER}:{GROUP}", backup={"url": f"file://{self.top}/store", "key-file": str(key)})
        node.use("serve")
        node.write_config()
        self.succeeds(node, "secret", "new", key)
        self.assertIn(f"may not read {key}", node.litefs("doctor", "-serve").stdout)
        os.chown(key, OWNER, GROUP)
        (self.top / "store").mkdir()
        os.chown(self.top / "store", OWNER, GROUP)
        self.assertNotIn("may not read", node.litefs("doctor", "-serve").stdout)

        node.start()
        self.plain_file(WAL, CREATE).rename(node.mount / "app.db")
        until(lambda: "chmod 660" in node.litefs("doctor", "-serve").stdout)
        verified = node.litefs("backup", "verify")
        self.assertIn("app.db: failed: not replicated", verified.stdout, verified.stderr)
        self.assertEqual(verified.returncode, 1)
        self.assertEqual(node.end(signal.SIGTERM), 1)


class SharedDirectory(UsersCase):
    def victim(self):
        path = self.top / f"victim{len(os.listdir(self.top))}"
        path.write_text("root's")
        path.chmod(0o600)
        self.addCleanup(lambda: self.assertEqual((path.read_bytes(), permissions(path)), (b"root's", (0, 0, 0o600))))
        return path

    def test_links_beside_a_database_are_not_followed(self):
        nodes = self.nodes("serve", "serve", "vfs")
        primary, user = nodes[0], self.user(READER)
        primary.sql("app.db", WAL, CREATE, insert(1))
        for node in reversed(nodes):
            node.until_rows([1])
            node.stop()
            self.share(node)
            node.sql("app.db", ROWS)  # its close removes -wal and -shm
            for name in (".status-pos", ".role", ".lag", ".primary", *("app.db" + suffix for suffix in COMPANIONS)):
                (node.mount / name).unlink(missing_ok=True)
                user(os.symlink, self.victim(), node.mount / name)
        start_all(nodes)
        primary.sql("app.db", insert(2))
        for node in nodes:
            node.until_rows([1, 2])
        until(lambda: primary.text(".role") == "primary\n")

    def test_a_replica_puts_no_database_behind_a_link(self):
        primary, *replicas = self.nodes("serve", "serve", "vfs")
        user, outside = self.user(READER), self.top / "outside"
        (outside / "below").mkdir(parents=True)
        (outside / "below/app.db-wal").write_text("root's")
        for replica in replicas:
            self.share(replica)
            user(os.symlink, outside, replica.mount / "sub")
            user(os.symlink, self.victim(), replica.mount / "app.db")
        (primary.mount / "sub/below").mkdir(parents=True)
        for name in ("sub/below/app.db", "app.db"):
            primary.sql(name, WAL, CREATE, insert(1))
        for replica in replicas:
            until(lambda: not (replica.mount / "app.db").is_symlink())
            replica.until_logged("symbolic link")
            self.assertEqual(os.listdir(outside / "below"), ["app.db-wal"])
            user(os.unlink, replica.mount / "sub")
        for replica in replicas:
            until((replica.mount / "sub/below/app.db").exists)
            replica.until_rows([1], "sub/below/app.db")
            self.assertEqual(permissions(replica.mount / "sub/below")[2], 0o1777)

    def node_in_users_directory(self):
        """Its data.dir does not exist yet."""
        node, = self.nodes("serve", start=False)
        (app := node.directory / "app").mkdir()
        os.chown(app, OWNER, OWNER)
        node.data = app / "state"
        return node.configure(data={"dir": str(node.data)}, serve={"dir": str(app)})

    def test_links_in_a_data_directory_of_another_user_are_not_followed(self):
        node, user, outside = self.node_in_users_directory(), self.user(OWNER), self.top / "outside"
        outside.mkdir()
        user(os.mkdir, node.data)
        for name in "chosen.new", "reserve", "timeline.new", "node.new":
            user(os.symlink, self.victim(), node.data / name)
        self.assertEqual(node.start(wait=False).end(), 1)
        self.assertTrue(node.logged("node.new: it is a symbolic link"))
        user(os.unlink, node.data / "node.new")
        node.start()
        self.succeeds(node, "import", self.plain_file(CREATE, insert(1)), "app.db")
        for name in "deleted", "replaced":
            user(os.symlink, outside, node.data / name)
        self.assertIn("symbolic link", node.litefs("import", self.plain_file(CREATE), "app.db").stderr)
        self.succeeds(node, "delete", "-force", "app.db")
        self.assertEqual((os.listdir(outside), permissions(outside)), ([], (0, 0, 0o755)))

    def test_a_data_directory_may_link_to_a_volume_but_not_to_any_of_roots(self):
        node, volume = self.node_in_users_directory(), self.top / "volume"
        volume.mkdir()
        self.user(OWNER)(os.symlink, volume, node.data)
        self.assertEqual((node.start(wait=False).end(), os.listdir(volume)), (1, []))
        self.assertTrue(node.logged("who does not own its target"))
        os.lchown(node.data, 0, 0)
        for row in 1, 2:
            node.start()
            os.lchown(node.data, OWNER, OWNER)  # as an entrypoint's `chown -R` does
            self.succeeds(node, "import", self.plain_file(CREATE, insert(row)), f"{row}.db")
            node.stop()
        self.assertEqual(sorted(os.listdir(volume / "meta")), ["1.db", "2.db"])

    def test_roots_links_to_volumes_work_in_a_data_directory_of_another_user(self):
        node, = self.nodes("serve", start=False)
        node.data.mkdir(exist_ok=True)
        os.chown(node.data, OWNER, OWNER)
        for name in "deleted", "transfer":
            (self.top / name).mkdir()
            (node.data / name).symlink_to(self.top / name)
        node.start()
        self.succeeds(node, "import", self.plain_file(CREATE, insert(1)), "app.db")
        self.assertEqual(node.request("/export?name=app.db").status, 200)
        self.succeeds(node, "delete", "-force", "app.db")
        self.succeeds(node, "undelete", "app.db")
        node.until_rows([1])

    def test_an_import_does_not_follow_a_link(self):
        node, = self.nodes("serve")
        self.share(node)
        other = self.plain_file(CREATE, insert(1))
        self.user(READER)(os.symlink, other, node.mount / "app.db")
        done = node.litefs("import", self.plain_file(CREATE, insert(2)), "app.db")
        self.assertIn("another user's symbolic link", done.stderr)
        self.assertEqual(self.rows_in(other), [1])

    def test_a_directory_that_root_has_moved_and_linked_is_still_replicated(self):
        primary, replica = self.nodes("serve", "serve")
        (primary.mount / "sub").mkdir()
        primary.sql("sub/app.db", WAL, CREATE, insert(1))
        replica.until_rows([1], "sub/app.db")
        replica.stop()
        (replica.mount / "sub").rename(self.top / "moved")
        (replica.mount / "sub").symlink_to(self.top / "moved")
        replica.start()
        primary.sql("sub/app.db", insert(2))
        replica.until_rows([1, 2], "sub/app.db")

    def test_the_companions_of_a_reader_are_not_used(self):
        for way in ("serve", "vfs"):
            node, = self.nodes(way)
            self.share(node)
            node.write("app.db", WAL, CREATE, insert(1))
            until(lambda: node.position("app.db"))
            position = self.succeeds(node, "position", "app.db").strip()  # unlike the status, with the last commit
            node.stop()
            node.sql("app.db", ROWS)
            reader, path = self.user(READER), node.mount / "app.db"
            other = self.plain_file(WAL, CREATE)
            with contextlib.closing(sqlite3.connect(other, isolation_level=None)) as connection:
                connection.execute(insert(666))
                forged = Path(f"{other}-wal").read_bytes()
            reader(plant, f"{path}-wal", forged)
            reader(plant, f"{path}-shm", b"forged")
            node.start(wait=False)
            until(lambda: f"belongs to user {READER}" in state_of(node, "app.db").get("detail", ""))
            reader(os.truncate, f"{path}-wal", 0)
            until(lambda: state_of(node, "app.db")["state"] == "ready")
            self.assertEqual(node.position("app.db").split("/")[-1], position.split("/")[-1])
            node.until_rows([1])
            self.assert_refused(reader, os.unlink, path)
            if way == "serve":
                self.assert_refused(reader, open_for_writing, f"{path}-shm")
                reader(plant, f"{path}-journal", b"forged")
                until(lambda: not os.path.exists(f"{path}-journal"))

    def test_a_pipe_or_a_second_name_beside_a_database_is_refused(self):
        node, = self.nodes("serve")
        node.sql("app.db", WAL, CREATE, insert(1))
        until(lambda: node.position("app.db"))
        node.stop()
        node.sql("app.db", ROWS)
        os.mkfifo(node.mount / "app.db-wal")
        os.link(self.victim(), node.mount / "app.db-shm")
        node.mount.chmod(0o777)
        node.start(wait=False)
        for name, reason in (("app.db-wal", "no regular file"), ("app.db-shm", "several names")):
            until(lambda: reason in state_of(node, "app.db").get("detail", ""))
            (node.mount / name).unlink()
        until(lambda: state_of(node, "app.db")["state"] == "ready")
        node.until_logged("every user can remove or replace every database")


if __name__ == "__main__":
    main()
