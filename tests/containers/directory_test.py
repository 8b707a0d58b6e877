"""What an application does to its own directory, in which `litefs replicate` keeps the node's files."""

import contextlib
import fcntl
import json
import os
import shlex
import shutil
import signal
import socket
import sqlite3
import subprocess
from pathlib import Path

from container import ContainerCase
from support.application import sockets_of
from support.case import main_without_root
from support.node import CREATE, WAL, insert, state_of, until


def adds(path, row):
    return shlex.join(["sqlite3", "-bail", str(path), ".timeout 60000", WAL, CREATE, insert(row)])


class OwnDirectory(ContainerCase):
    def test_it_has_only_files_and_directories(self):
        container = self.container().run()
        self.assertTrue(container.add(1))
        odd = [path for path in container.volume.rglob("*") if path.is_symlink() or path.is_socket()]
        self.assertEqual(odd, [])
        until(lambda: container.output("list", "-names") == "app.db")
        sockets = Path(sockets_of(container.data))
        container.stop()
        self.assertFalse(sockets.exists())

    def test_the_log_warns_an_entrypoint_that_seeds_only_an_empty_directory(self):
        self.assertEqual(self.job(CREATE).log.read_text().count("an entrypoint that tests for that"), 1)
        self.assertNotIn("an entrypoint that tests for that", self.job(insert(1)).log.read_text())

    def test_sockets_that_are_removed_come_back(self):
        def entries():
            with contextlib.suppress(FileNotFoundError):
                return {path.name: path.lstat().st_mode for path in sockets.iterdir()}

        container = self.container().run()
        self.assertTrue(container.add(1))
        sockets = Path(sockets_of(container.data))
        before = entries()
        container.freeze()
        shutil.rmtree(sockets)
        self.assertIn("but cannot be reached", container.litefs("status").stderr)
        container.process.send_signal(signal.SIGCONT)
        until(lambda: entries() == before and container.litefs("backup", "sync").returncode == 0)
        for path in sockets.glob("*.sock"):
            kind = socket.SOCK_SEQPACKET if path.name == ".commit.sock" else socket.SOCK_STREAM
            with socket.socket(socket.AF_UNIX, kind) as client:
                until(lambda client=client, path=path: client.connect_ex(str(path)) == 0)
                client.shutdown(socket.SHUT_WR)
                while client.recv(4096):  # until the node has accepted the connection, and closed it
                    pass
        self.assertTrue(container.add(2))
        container.stop()
        self.assertEqual((self.stored_rows(), container.logged("are made again"), sockets.exists()), ([1, 2], 1, False))

    def test_the_link_and_the_sockets_go_once_the_configuration_does_not_need_them(self):
        earlier = self.configured(serve={"preload": True}).run()  # that keeps both there
        self.assertTrue(earlier.add(1))
        earlier.stop()
        self.assertTrue((earlier.data / "db").is_symlink())
        later = self.container().use_volume(earlier.volume)
        later.words = ["replicate", later.file, self.url, "--", *later.app()]
        self.assertEqual(later.run().rows(), [1])
        self.assertEqual([path for path in later.data.iterdir() if path.is_symlink() or path.is_socket()], [])

    def test_a_node_with_the_link_in_its_data_directory_outlives_that_directory(self):
        container = self.configured(serve={"preload": True})
        self.assertTrue(container.run().add(1))
        self.assertTrue((container.data / "api.sock").is_socket())
        self.succeeds(container, "backup", "sync")
        container.data.rename(container.directory / "gone")
        until(lambda: container.logged("INFO primary") >= 2)
        until(lambda: container.add(2))
        until(lambda: container.litefs("backup", "sync").returncode == 0)
        self.assertEqual(self.stored_rows(), [1, 2])

    def outlives(self, change, expected):
        """`change` is a script that ends with a database in $dir, after the node has stored the row 1."""
        for prefix in "", "unset LD_PRELOAD;":
            shutil.rmtree(self.store, ignore_errors=True)
            self.assertEqual(self.rows_after(prefix, change), expected)

    def rows_after(self, prefix, change):
        container = self.container()
        container.words[4:] = ["sh", "-ec", f"""{prefix} dir={container.volume} spare={container.directory}
            PROGRAM={container.program}; {adds(container.directory / 'other.db', 2)}; {adds(container.file, 1)}
            $PROGRAM backup sync -data {container.data}; {change}
            {adds(container.file, 3)}; touch $spare/done; exec sleep infinity"""]
        container.start(wait=False)
        until(lambda: (container.directory / "done").exists() and container.logged("INFO primary") == 2)
        self.assertEqual(container.litefs("run", "--", "sh", "-c", adds(container.file, 4)).returncode, 0)
        until(lambda: container.litefs("backup", "sync").returncode == 0)
        container.destroy()
        return self.stored_rows()

    def test_all_in_it_is_moved_away_and_a_backup_is_moved_in(self):
        self.outlives("mkdir $spare/old; mv $dir/.app* $dir/* $spare/old; mv $spare/other.db $dir/app.db", [2, 3, 4])

    def test_it_is_renamed_and_made_anew(self):
        self.outlives("mv $dir $dir.old; mkdir $dir; cp $spare/other.db $dir/app.db", [2, 3, 4])

    def test_an_archive_of_it_is_unpacked_with_the_nodes_files(self):
        self.outlives("mkdir $spare/copy; cp -a $dir/.app.db-litefs $spare/other.db $spare/copy || true; "
                      "mv $spare/copy/other.db $spare/copy/app.db; mv $dir $dir.old; mv $spare/copy $dir", [2, 3, 4])

    def test_an_archive_that_has_followed_the_link_to_the_databases_is_unpacked(self):
        change = ("db=$spare/copy/.app.db-litefs/db; mkdir -p $db; cp $spare/other.db $db/app.db; "
                  "mv $spare/other.db $spare/copy/app.db; mv $dir $dir.old; mv $spare/copy $dir")
        self.assertEqual(self.rows_after("", change), [2, 3, 4])

    def replace_by_copy(self, container):
        starts = container.logged("INFO primary")
        self.succeeds(container, "backup", "sync")
        container.freeze()
        shutil.copytree(container.volume, container.directory / "new", symlinks=True,
                        ignore=shutil.ignore_patterns("*.sock"))
        container.volume.rename(container.directory / f"old{starts}")
        (container.directory / "new").rename(container.volume)
        container.process.send_signal(signal.SIGCONT)
        until(lambda: container.logged("INFO primary") > starts and container.litefs("backup", "sync").returncode == 0)

    def test_kept_copies_outlive_its_replacement_by_a_copy(self):
        def kept():
            return json.loads(container.output("kept", "list", "-json"))["kept"]

        container = self.container("sleep", "infinity").start()
        for row in 1, 2:
            self.succeeds(container, "import", "-keep", self.plain_file(CREATE, insert(row)), "app.db")
        # Release 0.4.0 has moved whole data directories to `replaced`.
        for top in container.data, container.data / "replaced":
            for name in "rejected/a.db", "lost-files/1/upload", "meta/app.db/lost/files-1/app.db", "notes":
                (top / name).parent.mkdir(parents=True, exist_ok=True)
                (top / name).write_text(name)
        before = sorted((copy["kind"], copy["name"], copy["size_bytes"]) for copy in kept())
        self.assertEqual(len(before), 7)
        for _ in range(3):
            self.replace_by_copy(container)
            self.assertEqual(sorted((copy["kind"], copy["name"], copy["size_bytes"]) for copy in kept()), before)
        self.assertEqual(sorted(os.listdir(container.data / "former")), ["1", "3"])
        self.assertEqual(sorted(os.listdir(container.data / "former/1")), ["db", "meta", "notes"])
        self.succeeds(container, "kept", "restore", *(copy["id"] for copy in kept() if copy["kind"] == "replaced"))
        container.until_rows([1])
        self.succeeds(container, "kept", "remove", *(copy["id"] for copy in kept()))
        self.assertEqual(kept(), [])

    def test_it_is_removed(self):
        self.outlives("until rm -rf $dir; do :; done; mkdir -p $dir", [3, 4])

    def test_only_the_nodes_files_are_removed(self):
        self.outlives("mv $dir/.app.db-litefs $spare/gone; rm -r $spare/gone || true", [1, 3, 4])

    def test_the_database_is_removed_first_and_the_rest_later(self):
        self.outlives("rm $dir/app.db*; "
                      "until $PROGRAM deleted -data $dir/.app.db-litefs | grep -q app.db; do sleep 0.1; done; "
                      "$PROGRAM backup sync -data $dir/.app.db-litefs; mv $dir $dir.old; mkdir $dir", [3, 4])

    def test_a_database_that_is_made_anew_before_the_lease_comes_stays(self):
        def write(row):
            subprocess.run(shlex.split(adds(container.file, row)), check=True, capture_output=True)

        container = self.container("sleep", "infinity").start()
        write(1)
        self.succeeds(container, "backup", "sync")
        sockets = Path(sockets_of(container.data))
        container.volume.rename(container.directory / "old")
        until(lambda: not sockets.exists())
        with next(self.store.rglob(".lock")).open("w") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)  # the store can be read, but gives no lease
            container.volume.mkdir(exist_ok=True)
            write(2)
            until(lambda: container.status().get("role") == "replica")
            before = container.position("app.db")
            with contextlib.closing(sqlite3.connect(container.directory / "new.db")) as new:
                new.executescript(f"PRAGMA locking_mode=EXCLUSIVE; {CREATE}; {insert(3)}")
                (container.directory / "new.db").rename(container.file)
                until(lambda: state_of(container, "app.db").get("state") == "fenced")  # so the node has to try again
            until(lambda: container.position("app.db") != before)
            self.assertEqual(container.read("app.db", "SELECT x FROM t"), [(3,)])
            container.file.unlink()
            write(4)
        until(lambda: container.litefs("backup", "sync").returncode == 0)
        self.assertEqual((self.stored_rows(), container.lost()), ([4], []))

    def test_an_application_that_ends_at_once_is_backed_up(self):
        container = self.container()
        container.words[4:] = ["sh", "-ec", f"{adds(container.file, 1)}; mv {container.volume} {container.volume}.old; "
                                            f"mkdir {container.volume}; {adds(container.file, 2)}"]
        self.assertEqual(container.start(wait=False).end(), 0)
        self.assertEqual(self.stored_rows(), [2])


main_without_root()
