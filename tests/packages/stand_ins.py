"""What a container engine would provide for the deployment guides: builds, volumes and a network.

All of it is for use inside the sandbox of tests/support.
"""

import contextlib
import copy
import json
import os
import re
import shutil
import socket
import subprocess
import threading
from pathlib import Path

from support.node import TOP, watched
from support.sandbox import command

VERSION = re.search(r"^ *version: '(.*)'", (TOP / "meson.build").read_text(), re.MULTILINE)[1]


def find_compose():
    program = Path(os.environ.get("LITEFS_COMPOSE", TOP / "build/compose/bin/docker-compose"))
    if not program.exists() and shutil.which("micromamba"):
        subprocess.run(["micromamba", "create", "-q", "-y", "-p", TOP / "build/compose", "--override-channels",
                        "-c", "conda-forge", "docker-compose"])
    return program if program.exists() else None


def volume(path, owner=65532):
    """A new, empty one."""
    path.mkdir(parents=True)
    os.chown(path, owner, owner)
    return path


def run_by(case, container):
    """Starts it. The fixture's waits fail if it ends unasked, and a failed case shows its log."""
    watched.append(container)
    case.addCleanup(container.kill)
    return container.start()


def build(image, directory, *contexts):
    """Applies the last stage of each context's Dockerfile to a copy of `image`.

    RUN is left out: containers of the result need `debian=True` and the packages on the machine.
    """
    built = copy.copy(image)
    built.root, built.config = directory, {**image.config, "Entrypoint": [], "Env": list(image.config["Env"])}
    command("cp", "-a", image.root, built.root)
    for context in contexts:
        text = (context / "Dockerfile").read_text().replace("\\\n", " ")
        stage = re.split(r"^FROM .*", text, flags=re.MULTILINE)[-1]
        for instruction, rest in re.findall(r"^([A-Z]+) +(.*)", stage, re.MULTILINE):
            if instruction == "COPY" and rest.startswith("--from="):
                assert rest.split()[1:] == image.config["Entrypoint"] * 2, rest
            elif instruction == "COPY":
                *sources, target = rest.split()
                target = built.root / os.path.join(built.config["WorkingDir"], target).lstrip("/")
                for source in sources:
                    (shutil.copytree if (context / source).is_dir() else shutil.copy)(context / source, target)
            elif instruction == "WORKDIR":
                built.config["WorkingDir"] = rest
                (built.root / rest.lstrip("/")).mkdir(exist_ok=True)
            elif instruction == "ENV":
                built.config["Env"] += rest.split()
            elif instruction == "USER":
                built.config["User"] = rest
            elif instruction in ("CMD", "ENTRYPOINT"):
                built.config[instruction.title()] = json.loads(rest)
            else:
                assert instruction in ("RUN", "EXPOSE"), f"{context}: {instruction} is unknown here"
    command("chmod", "-R", "a+rX", built.root)
    return built


class Network:
    """A bridge. Host N has a namespace with the addresses 10.0.0.N and fdaa::N, and the test is host 1."""

    def __init__(self):
        self._holders = {}
        for line in ("link add bridge0 type bridge", "address add 10.0.0.1/24 dev bridge0",
                     "link set bridge0 address 02:00:00:00:00:01 up"):
            command("ip", *line.split())

    def namespace(self, number):
        """Its file."""
        if number not in self._holders:
            holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"],
                                      stdout=subprocess.PIPE)
            holder.stdout.readline()
            self._holders[number] = holder
            for line in (f"link add name host{number} type veth peer name eth0 netns {holder.pid}",
                         f"link set host{number} master bridge0 up"):
                command("ip", *line.split())
            for line in ("link set lo up", f"address add 10.0.0.{number}/24 dev eth0",
                         f"address add fdaa::{number}/64 dev eth0 nodad", "link set eth0 up"):
                command("nsenter", f"--net=/proc/{holder.pid}/ns/net", "ip", *line.split())
        return f"/proc/{self._holders[number].pid}/ns/net"

    def publish(self, port):
        """Lets the hosts reach a server on the test's loopback. Returns HOST:PORT."""
        def pump(source, sink):
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    sink.sendall(data)
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_WR)

        def relay(near):
            with near, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as far:
                back = threading.Thread(target=pump, args=(far, near), daemon=True)
                back.start()
                pump(near, far)
                back.join()

        def accept(listener):
            while True:
                threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()

        threading.Thread(target=accept, args=(socket.create_server(("10.0.0.1", port)),), daemon=True).start()
        return f"10.0.0.1:{port}"
