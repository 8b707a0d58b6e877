"""examples/cpp/orders.cc as three processes, and the README's first program.

LITEFS_ORDERS names the service. LITEFS_KILLS is the number of kills of its primary.
"""

import contextlib
import itertools
import os
import random
import re
import secrets
import socket
import subprocess
import textwrap
import threading
from pathlib import Path

from support.case import Case, main
from support.node import LITEFS, TOP, new_port, until

ORDERS = Path(os.environ.get("LITEFS_ORDERS", TOP / "build/examples/orders")).absolute()
LIBRARY = Path(os.environ.get("LITEFS_LIBRARY", TOP / "build/liblitefs.so")).absolute()
KILLS = int(os.environ.get("LITEFS_KILLS", "4"))


def ask(port, line):
    """Empty if the node does not answer."""
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(f"{line}\n".encode())
        return connection.makefile().readline().strip()
    return ""


class Orders(Case):
    def launch(self, index):
        with open(self.top / f"log{index}", "a") as log:
            process = subprocess.Popen(
                [ORDERS, self.top / f"data{index}", str(self.ports[index]), f"file://{self.top}/backup",
                 self.peers[index], *self.peers], stdout=log, stderr=log, env=self.environment)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def begin(self):
        self.environment = os.environ | {"LITEFS_SECRET": secrets.token_hex(32), "LITEFS_WITNESS": LITEFS}
        if not os.path.exists(LITEFS):  # a build of the library alone
            del self.environment["LITEFS_WITNESS"]
        self.ports = [new_port() for _ in range(3)]
        self.peers = [f"127.0.0.1:{new_port()}" for _ in range(3)]
        self.processes = [self.launch(index) for index in range(3)]

    def tell(self, line):
        """Repeats the line until a node takes it. Returns that node's index, and what follows its OK."""
        def attempt():
            answers = ((index, ask(port, line)) for index, port in enumerate(self.ports))
            return next(((index, answer[3:]) for index, answer in answers if answer.startswith("OK")), None)
        return until(attempt)

    def items_on(self, index):
        return until(lambda: re.fullmatch("OK(.*)", ask(self.ports[index], "LIST")))[1].split()

    def write(self, name, confirmed, stop):
        for number in itertools.count():
            if stop.wait(0.01):
                return
            if any(ask(port, f"ADD {name}-{number}").startswith("OK") for port in self.ports):
                confirmed.append(f"{name}-{number}")

    def test_no_confirmed_order_is_lost_in_kills_of_the_primary_and_a_mistake_is_undone(self):
        self.begin()
        confirmed, stop, dice = [], threading.Event(), random.Random(1)
        writers = [threading.Thread(target=self.write, args=(name, confirmed, stop)) for name in "ab"]
        self.addCleanup(stop.set)
        for writer in writers:
            writer.start()
        for kill in range(KILLS):
            wanted = len(confirmed) + dice.randint(1, 20)
            until(lambda wanted=wanted: len(confirmed) >= wanted)
            primary, _ = self.tell(f"ADD before-{kill}")
            confirmed.append(f"before-{kill}")
            self.processes[primary].kill()
            self.processes[primary].wait()
            self.processes[primary] = self.launch(primary)
        stop.set()
        for writer in writers:
            writer.join()
        _, mistake = self.tell("CLEAR")
        self.tell("ADD later")
        self.assertEqual(set(self.items_on(0)), {"later"})
        self.tell(f"UNDO {mistake}")
        print(f"{len(confirmed)} orders were confirmed in {KILLS} kills")
        for index in range(3):
            self.assertEqual({*confirmed, "later"} - set(self.items_on(index)), set())
        self.tell("ADD last")
        for index in range(3):
            until(lambda index=index: "+ last\n" in (self.top / f"log{index}").read_text())

    def test_the_readmes_program_compiles_and_writes_on_three_nodes(self):
        code = re.search(r"(?m)^    #include <litefs/node.hpp>\n(?:(?:    .*)?\n)+", (TOP / "README.md").read_text())[0]
        self.assertLessEqual(len(code.strip().splitlines()), 14)
        peers = [f"127.0.0.1:{new_port()}" for _ in range(3)]
        for number, peer in enumerate(peers, 1):
            code = code.replace(f"db{number}:20202", peer)
        (self.top / "app.cc").write_text(textwrap.dedent(code))
        subprocess.run([os.environ.get("CXX", "c++"), "-std=c++20", "-Wall", "-Wextra", "-Werror", "-pthread", "app.cc",
                        f"-I{TOP}/lib/include", LIBRARY, f"-Wl,-rpath,{LIBRARY.parent}", "-lsqlite3"],
                       cwd=self.top, check=True)
        processes, environment = [], os.environ | {"LITEFS_SECRET": secrets.token_hex(32)}
        for peer in peers:
            (directory := self.top / peer).mkdir()
            processes.append(self.enterContext(subprocess.Popen(
                [self.top / "a.out", peer], cwd=directory, env=environment, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, text=True)))
            self.addCleanup(processes[-1].kill)
        for process in processes:
            self.assertEqual(process.stdout.readline(), "hello\n")


main()
