"""Runs the commands of the manual's guides, and looks for the messages of docs/operate/troubleshooting.md."""

import os
import re
import shlex
import subprocess
import sys
import time
from contextlib import closing, suppress
from http.client import HTTPConnection

from support.case import Case, main
from support.node import LIMIT_S, LITEFS, TOP, until

STEP = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```\n)?", re.M | re.S)
END_OF_STEP = "step has ended with "
# The page's waits give up after 30 seconds, which a loaded machine may exceed.
PATIENT_LITEFS = f"""#!/bin/sh
if [ "$1" = wait ]; then shift; set -- wait -timeout {LIMIT_S}s "$@"; fi
if [ "$1" = sync ]; then set -- "$@" -timeout {LIMIT_S}s; fi
exec {shlex.quote(LITEFS)} "$@"
"""
CLOCK_REALTIME_COARSE = 5  # gives files their times, and lags by up to a tick of the kernel
# Has one upload, as a row and as a file. PUT replaces both.
APPLICATION = """
import os, pathlib, sqlite3, sys, wsgiref.simple_server
os.chdir(sys.argv[-1])
db = sqlite3.connect("app.db", timeout=60, isolation_level=None)
def answer(request, begin):
    if request["REQUEST_METHOD"] == "PUT":
        db.execute("UPDATE uploads SET name = 'new'")
        pathlib.Path("uploads/old").unlink(missing_ok=True)
        pathlib.Path("uploads/new").touch()
    (row,), = db.execute("SELECT name FROM uploads")
    begin("200 OK", [])
    return [f"rows: {row}; files: {' '.join(os.listdir('uploads'))}".encode()]
wsgiref.simple_server.make_server("127.0.0.1", 3000, answer).serve_forever()
"""


def ask(method):
    """Returns the application's answer through the first node's proxy, or None if there is none yet."""
    with closing(HTTPConnection("127.0.0.1", 8080)) as connection, suppress(ConnectionError):
        connection.request(method, "/")
        response = connection.getresponse()
        return response.read().decode() if response.status == 200 else None
    return None


def pattern_of(promised):
    """`...` stands for any text within a line. On a line of its own it stands for any lines."""
    return "".join(r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
                   for line in promised.splitlines())


def string_literals():
    """Those of the product, a line each. Literals that follow each other are joined, as by the compiler."""
    found = []
    for path in (path for folder in ("fuse", "lib", "vfs") for path in (TOP / folder).rglob("*")):
        if path.suffix in (".cc", ".h"):
            text = re.sub(r'(?<!\\)"\s*\n\s*"', "", path.read_text())
            found += re.findall(r"""//.*|'(?:[^'\\]|\\.)'|"((?:[^"\\\n]|\\.)*)\"""", text)
    return "\n".join(found)


class Guides(Case):
    def open_shell(self):
        program = self.top / "bin/litefs"
        program.parent.mkdir()
        program.write_text(PATIENT_LITEFS)
        program.chmod(0o755)
        environment = {**os.environ, "PATH": f"{program.parent}:{os.environ['PATH']}", "TMPDIR": str(self.top),
                       "HOME": str(self.top)}
        shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                 cwd=self.top, env=environment, text=True, bufsize=1)
        self.addCleanup(self.show_logs)
        self.addCleanup(shell.communicate, "kill $(jobs -p); wait\n")
        return shell

    def run_step(self, shell, commands):
        """Returns the output, and the exit status of the last command."""
        print(commands, end="")
        shell.stdin.write(f'{{\n{commands}}} < /dev/null; echo "{END_OF_STEP}$?"\n')
        output = ""
        while END_OF_STEP not in (line := shell.stdout.readline()):
            self.assertTrue(line, "the shell has ended")
            print(">", line, end="")
            output += line
        return output, int(line.split()[-1])

    def show_logs(self):
        for log in sorted([*self.top.glob("*/*.log"), *self.top.glob("node?/log")]):
            print(f"---- {log.name}", log.read_text(errors="replace"), sep="\n")

    def test_the_commands_print_what_the_page_promises(self):
        page = (TOP / "docs/getting-started.md").read_text()
        steps = STEP.findall(page)
        self.assertEqual(2 * sum(1 + bool(promised) for _, promised in steps), page.count("```"))
        self.assertIn("kill -9", "".join(commands for commands, _ in steps))
        shell = self.open_shell()
        for commands, promised in steps:
            output, status = self.run_step(shell, commands)
            self.assertEqual(status, 0, commands)
            if promised:
                self.assertRegex(output, rf"\A{pattern_of(promised)}\Z")
        self.assertEqual([path.name for path in self.top.iterdir()], ["bin"], "the tour leaves nothing behind")

    def test_an_application_moves_to_three_nodes_and_returns_to_an_earlier_state(self):
        shell = self.open_shell()

        def run(commands):
            output, status = self.run_step(shell, commands + "\n")
            self.assertEqual(status, 0, commands)
            return output

        (self.top / "app.py").write_text(APPLICATION)
        run("mkdir -p data/uploads && touch data/uploads/old")
        run("sqlite3 data/app.db \"CREATE TABLE uploads AS SELECT 'old' AS name\"")
        trial = re.search(r"(?m)^    litefs init localhost .*\n(?:    .*\n)+",
                          (TOP / "docs/develop/standby.md").read_text())[0]
        run(trial.replace("/usr/bin/app", f"{sys.executable} {self.top}/app.py"))
        self.assertEqual(until(lambda: ask("GET")), "rows: old; files: old")
        run("until for n in 1 2 3; do litefs wait -config node$n/litefs.yml -role primary -timeout 1s && break; done\n"
            f"do :; done; cd node$n && litefs backup sync -timeout {LIMIT_S}s")
        moment = run("date -Ins").strip()
        after_ns = time.time_ns() + 1_000_000
        until(lambda: time.clock_gettime_ns(CLOCK_REALTIME_COARSE) > after_ns)
        self.assertEqual(until(lambda: ask("PUT")), "rows: new; files: new")

        page = (TOP / "docs/recover/earlier-state.md").read_text()
        page = page.replace("yesterday 18:00", moment).replace("/var/tmp", str(self.top))
        for commands, _ in STEP.findall(page):
            run(" && ".join(commands.splitlines()))
        self.assertEqual(os.listdir(self.top / "preview/uploads"), ["old"])
        self.assertEqual(until(lambda: ask("GET")), "rows: old; files: old")


class Troubleshooting(Case):
    def test_each_quoted_message_is_in_the_sources(self):
        # The messages of litefs stand in a row's first cell, in backticks. `...` is a part that varies.
        page = (TOP / "docs/operate/troubleshooting.md").read_text()
        messages = [message for cell in re.findall(r"(?m)^\| (`.*?) \|", page)
                    for message in re.findall(r"`(.*?)`", cell)]
        self.assertGreater(len(messages), 30)
        literals = string_literals()
        self.assertEqual([message for message in messages
                          if not all(part.strip() in literals for part in message.split("..."))], [])


main()
