"""Nodes inside a guest, with a static lease. They run as this process's user, and their logs go to its output."""

import contextlib
import json
import os
import socket
import subprocess
import threading
import time

import workload

LITEFS = "/opt/litefs"
REPORT_EVERY_S = 60
_running = set()


def say(line):
    """One write, so that the lines of threads do not mix."""
    os.write(1, line.encode(errors="replace") + b"\n")


def until(look):
    """Returns the first true value of look(). The guest's time limit is the only one."""
    reported = time.monotonic()
    while not (found := look()):
        if time.monotonic() - reported > REPORT_EVERY_S:
            say(f"still waiting for {look.__code__.co_filename}:{look.__code__.co_firstlineno}")
            reported = time.monotonic()
        for node in _running:
            assert node.process.poll() is None, f"{node.name} has ended unasked"
        time.sleep(0.1)
    return found


class Node:
    """`front_end` is the command, "mount" or "serve". A node without `primary` is the primary.

    Applications open databases in `files`. `sections` are added to the configuration.
    """

    def __init__(self, directory, front_end, port, primary=None, **sections):
        self.name, self.front_end, self.port, self.process = os.path.basename(directory), front_end, port, None
        self._data, self._config = f"{directory}/data", f"/tmp/{port}.yml"
        self.files = f"/tmp/{port}" if front_end == "mount" else f"{self._data}/db"
        config = {"fuse": {"dir": f"/tmp/{port}"}, "data": {"dir": self._data}, "http": {"addr": f"127.0.0.1:{port}"},
                  "lease": {"type": "static", "hostname": self.name, "candidate": not primary,
                            "advertise-url": f"http://127.0.0.1:{(primary or self).port}"}}
        for name, keys in sections.items():
            config[name] = {**config.get(name, {}), **keys}
        with open(self._config, "w") as file:
            json.dump(config, file)

    def start(self):
        self.process = subprocess.Popen([LITEFS, self.front_end, "-config", self._config], stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True, errors="replace")
        _running.add(self)
        threading.Thread(target=self._pass_on, args=[self.process.stdout], daemon=True).start()
        return self

    def _pass_on(self, log):
        with log:
            for line in log:
                say(f"{self.name}: {line.rstrip()}")

    def end(self, ending):
        """Sends that signal, and returns the exit status."""
        _running.remove(self)
        process, self.process = self.process, None
        process.send_signal(ending)
        return process.wait()

    def status(self):
        """What `litefs status --json` prints; empty until that command would exit with 0."""
        try:
            with socket.socket(socket.AF_UNIX) as asker:
                asker.connect(f"{self._data}/status.sock")
                asker.sendall(b"json\n")
                with asker.makefile() as answer:
                    return json.load(answer)
        except (OSError, ValueError):
            return {}

    def is_ready(self):
        status = self.status()
        states = {database["state"] for database in status.get("databases", [])}
        assert "stopped" not in states, f"a database has stopped on {self.name}"
        return status.get("role") in ("primary", "replica") and states <= {"ready"}

    def positions(self):
        return {database["name"]: database["position"] for database in self.status().get("databases", [])}

    def litefs(self, command, *words):
        """Returns subprocess's result, with the errors in `stdout`."""
        return subprocess.run([LITEFS, command, "-config", self._config, *words], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True)

    def state_of(self, database):
        """As workload.state_of(), on a new connection. A missing database has no commits."""
        if not os.path.exists(f"{self.files}/{database}"):
            return workload.state_after(0)
        with contextlib.closing(workload.connect(f"{self.files}/{database}")) as connection:
            return workload.state_of(connection)
