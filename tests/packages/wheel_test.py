"""The wheel in a new virtual environment: two nodes, types, and gunicorn with --preload."""

import concurrent.futures
import contextlib
import http.client
import os
import re
import shutil
import signal
import socket
import sys
import zipfile

from bindings import Case, copy_manual, main, new_directory, run
from built_files import MACHINE, built
from support.node import TOP, embedded_node

WHEEL = built(f"litefs-*_{MACHINE}.whl")

# MASTER says what the module does with the database while it is imported.
APPLICATION = """
import contextlib, os, sqlite3
import litefs

def connect():
    db = litefs.connect("app.db", timeout=1000, isolation_level=None)
    db.execute("CREATE TABLE IF NOT EXISTS t(x)")
    return db

if os.environ["MASTER"] == "migrates":
    with contextlib.closing(connect()) as db:
        db.execute("PRAGMA journal_mode=WAL")
elif os.environ["MASTER"] == "keeps":
    kept = connect()

def app(request, respond):
    try:
        with contextlib.closing(connect()) as db:
            db.execute("INSERT INTO t VALUES(1)")
        status, text = "200 OK", f"{os.getpid()} {litefs.position('app.db')}"
    except sqlite3.Error as error:
        status, text = "500 Failed", str(error)
    respond(status, [])
    return [text.encode()]
"""
REPLICA = """
import litefs, sys
assert litefs.wait("app.db", sys.argv[1], 1000)
print(*litefs.connect("app.db").execute("SELECT count(*), (SELECT * FROM pragma_integrity_check) FROM t").fetchone())
"""
TYPED = """
import sqlite3
import litefs

class Own(sqlite3.Connection):
    pass

own: Own = litefs.connect("app.db", factory=Own, timeout=1)
arrived: bool = litefs.wait("app.db", litefs.position("app.db"))
wrong: int = litefs.connect("app.db")
with litefs.subscribe("app.db") as commits:
    undone: litefs.Undone = litefs.undo("app.db", next(commits).position)
"""


class WheelTest(Case):
    @classmethod
    def setUpClass(cls):
        cls.venv = new_directory(cls.addClassCleanup)
        cls.python = cls.venv / "bin/python"
        run(sys.executable, "-m", "venv", ".", cwd=cls.venv)
        run(cls.python, "-m", "pip", "install", "--no-index", "--no-cache-dir", WHEEL, cwd=cls.venv)
        cls.site, = cls.venv.glob("lib/*/site-packages")

    def replicates(self, python, **environment):
        shutil.copy(TOP / "examples/python/notes.py", self.top)
        output = run(python, "notes.py", cwd=self.top, **environment)
        self.assertIn("the replica reads ['buy milk', 'water the plants']", output)

    def test_two_processes_replicate(self):
        self.replicates(self.python, LITEFS_LOG=str(self.top / "log"))
        self.assertEqual((self.top / "log").read_text().count("TLS is on"), 2)

    def test_it_brings_the_command(self):
        self.assertIn("litefs.yml", run(self.venv / "bin/litefs", "init", cwd=self.top))

    def test_the_manuals_program_runs(self):
        copy_manual("docs/develop/python.md", self.top / "manual.py")
        self.assertRegex(run(self.python, "manual.py", cwd=self.top), "^primary [0-9a-f/]{33}")

    def test_the_python_on_path_does_too(self):
        """pyenv's has no enable_load_extension()."""
        self.replicates("python3", PYTHONPATH=str(self.site))

    def test_it_has_the_licences_and_the_tag_of_its_glibc(self):
        with zipfile.ZipFile(WHEEL) as wheel:
            licences, = (wheel.read(name).decode() for name in wheel.namelist() if name.endswith("LICENSES.txt"))
        self.assertIn("Apache License", licences)
        self.assertRegex(licences, "(?i)libuv")
        symbols = run("objdump", "-T", self.site / "litefs/litefs_vfs.so", cwd=self.top)
        newest = max(map(int, re.findall(r"GLIBC_2\.(\d+)", symbols)))
        self.assertIn(f"-py3-none-manylinux_2_{newest}_", WHEEL.name)

    def test_mypy_knows_its_types(self):
        (self.top / "typed.py").write_text(TYPED)
        output = run(sys.executable, "-m", "mypy", "--strict", "--python-executable", self.python, "typed.py",
                     cwd=self.top, fails=True)
        self.assertEqual(re.findall(r"^typed.py:(\d+): error", output, re.MULTILINE), ["10"], output)

    def gunicorn(self, master):
        """Returns a function that makes one request. Workers are replaced after a few requests."""
        (self.top / "app.py").write_text(APPLICATION)
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]
            self.server = self.start(
                sys.executable, "-m", "gunicorn", "--preload", "--workers=2", "--timeout=0", "--log-level=warning",
                f"--bind=fd://{listener.fileno()}", "app:app",
                *([] if master == "imports" else ["--max-requests=4"]), cwd=self.top, pass_fds=[listener.fileno()],
                MASTER=master, PYTHONPATH=str(self.site), LITEFS_CONFIG=str(self.primary.config_file),
                LITEFS_LOG=str(self.top / "log"))

        def request(_=None):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection:
                connection.request("GET", "/")
                response = connection.getresponse()
                return response.status, response.read().decode()
        return request

    def check_workers(self, request):
        """Returns the workers that have answered."""
        answers = [request()]
        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            answers += pool.map(request, range(19))
        self.assertEqual([answer for answer in answers if answer[0] != 200], [])
        position = max(text.split()[1] for _, text in answers)
        config = embedded_node(self.top, "second", self.primary).config_file
        self.assertEqual(run(self.python, "-c", REPLICA, position, cwd=self.top, LITEFS_CONFIG=str(config)), "20 ok\n")
        return {int(text.split()[0]) for _, text in answers}

    def test_gunicorn_whose_master_only_imports(self):
        request = self.gunicorn("imports")
        self.assertNotIn(self.server.pid, self.check_workers(request))
        self.assertEqual(len(os.listdir(f"/proc/{self.server.pid}/task")), 1)

    def test_gunicorn_whose_master_has_used_the_database(self):
        request = self.gunicorn("migrates")
        self.assertGreaterEqual(len(self.check_workers(request)), 5)
        self.server.send_signal(signal.SIGTERM)
        self.assertEqual(self.server.wait(), 0)

    def test_gunicorn_whose_master_keeps_a_connection_is_told(self):
        status, text = self.gunicorn("keeps")()
        self.assertEqual(status, 500)
        self.assertIn("close them before the fork", text)


if __name__ == "__main__":
    main()
