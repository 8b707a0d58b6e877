"""Gathers what running nodes offer: files, routes, JSON, metrics. interface.py says what a gatherer is."""

import contextlib
import http.client
import json
import re

from interface_program import command_names
from releases import RELEASES
from stored_data import SECRET, StoredCluster
from support.cluster import primary_of, start_all
from support.node import new_port, request, until

LAG_UNKNOWN = 2**31 - 1


def has_http(node):
    """The first release has no HTTP API, proxy or raft. They came together with the command `list`."""
    return "list" in command_names(node)


def has_backup(node):
    """It came together with `serve` and TLS."""
    return "backup" in command_names(node)


def has_feed(node):
    """It came together with `files.dir`, `history` and `undo`."""
    return "changes" in command_names(node)


def static_pair(case):
    """A primary and a replica that has a lost state, both with a recent transaction."""
    primary, replica = StoredCluster(RELEASES[0].commit, "static", "stopped").restore(case)
    if has_http(primary):
        primary.configure(fuse={"other-files": "local"}, proxy={
            "addr": f"127.0.0.1:{new_port()}", "target": f"127.0.0.1:{replica.port}", "db": "wal.db"})
    primary.start()
    replica.start()
    primary.sql("wal.db", "INSERT INTO t(text) VALUES('today')")
    replica.reach(primary, "wal.db")
    if "timeline" in primary.status():
        until(lambda: (status := primary.status())["timeline"] and any(node["proxy"] for node in status["nodes"]))
    return primary, replica


def ask_proxy(node, path):
    return request(int(node.config["proxy"]["addr"].rpartition(":")[2]), path)


def mount_files(case, product):
    """Each with the form of its content."""
    forms = ((r"[0-9a-f]{16}/[0-9a-f]{16}", "TXID/CHECKSUM"), (r"node\d", "HOST"), (r"\d", "9"))
    for role, node in zip(("primary", "replica"), static_pair(case)):
        until(lambda: int((node.mount / ".lag").read_text()) != LAG_UNKNOWN)
        for name in {path.name for path in node.mount.glob(".*")} | {".primary", "wal.db-pos", "wal.db-lock"}:
            item = f"on a {role}: {name.replace('wal.db', 'NAME')}"
            try:
                content = (node.mount / name).read_text()
            except FileNotFoundError:
                yield from [f"{item} is absent"] * (name == ".primary")
                continue
            for pattern, form in forms:
                content = re.sub(pattern, form, content)
            yield item
            yield f"{item} holds {content!r}"


@contextlib.contextmanager
def opened(node, method, path):
    """The response, of which only the head has been read."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.port)) as connection:
        connection.request(method, path)
        yield connection.getresponse()


def has_route(node, method, path):
    with opened(node, method, path) as response:
        return response.status not in (404, 405)


def routes(case, product):
    """Those that the node describes and does not answer with 404 or 405, with their parameters and statuses."""
    primary, _ = static_pair(case)
    if not has_http(primary):
        return
    nodes = [primary] + ([backed_up_node(case)] if has_backup(primary) else [])
    for path, operations in primary.json("/openapi.json")["paths"].items():
        for method, operation in operations.items():
            route = f"{method.upper()} {path}"
            if not any(has_route(node, method.upper(), path.replace("{name}", "wal.db")) for node in nodes):
                continue
            yield route
            yield from (f"{route} takes {parameter['name']}" for parameter in operation.get("parameters", ()))
            yield from (f"{route} may answer {status}" for status in operation["responses"])
    if primary.request("/export?name=wal.db").getheader("Litefs-Position"):
        yield "GET /export answers with the header Litefs-Position"
    if ask_proxy(primary, "/litefs/health").status == 200:
        yield "proxy: GET /litefs/health"


def key_paths(value, path=""):
    if isinstance(value, list):
        for item in value:
            yield from key_paths(item, path + "[]")
    elif isinstance(value, dict):
        for key, item in value.items():
            yield f"{path}.{key}"
            yield from key_paths(item, f"{path}.{key}")


def described_paths(schema, path):
    """Also the keys that only a rare state shows. tests/web holds the answers against the same schemas."""
    for key, inner in schema.get("properties", {}).items():
        yield f"{path}.{key}"
        yield from described_paths(inner, f"{path}.{key}")
    if "items" in schema:
        yield from described_paths(schema["items"], path + "[]")
    for inner in (*schema.get("oneOf", ()), *schema.get("anyOf", ()), *schema.get("allOf", ())):
        yield from described_paths(inner, path)


def keys_of_commands(node, *lines):
    known = command_names(node)
    for words in map(str.split, lines):
        if words[0] in known and "-json" in node.litefs("help", words[0]).stdout:
            name = " ".join(word for word in words if word.isalpha())
            done = node.litefs(*words, "--json")
            assert done.stdout, f"litefs {name}: {done.stderr}"
            yield from key_paths(json.loads(done.stdout), f"litefs {name} --json: ")


def keys_of_routes(node):
    for path in ("/info", "/status", "/overview", "/databases", "/databases/wal.db", "/databases/wal.db/wait?txid=1"):
        yield from key_paths(node.json(path), f"GET {path.partition('?')[0].replace('wal.db', '{name}')}: ")
    with opened(node, "GET", "/events?since=wal.db:1") as events:
        for _ in range(2):
            event = json.loads(events.readline())
            yield from key_paths(event, f"GET /events, {event['type']}: ")


def raft_cluster(case):
    nodes = start_all(case.cluster(3, "raft", start=False))
    return primary_of(nodes)


def backed_up_node(case):
    """A node of `serve` with a backup and a secret, which still answers without TLS.

    If the release can, the node also has files, a feed and an application."""
    node = case.node(backup={"url": f"file://{case.top}/store"}, security={"secret": SECRET, "accept-plain": True})
    if has_feed(node):
        files = node.directory / "files"
        files.mkdir()
        (files / "upload").write_text("text")
        node.configure(files={"dir": str(files)}, changes={"databases": ["wal.db"]}, exec="sleep infinity")
    node.use("serve").start().sql("wal.db", "PRAGMA journal_mode=WAL", "CREATE TABLE t(x)")
    node.output("backup", "sync", "-timeout", "10m")
    if "changes" in node.config:
        until(lambda: [feed["state"] for feed in node.json("/changes")["feeds"]] == ["following"])
        until(lambda: any(run["pid"] for each in node.status()["nodes"] for run in each["applications"]))
    return node


def keys_of_rows(node):
    """Of the commands that print changed rows, as a line of JSON for each event."""
    def keys(*words):
        for event in map(json.loads, node.output(*words).splitlines()):
            name = f"litefs {words[0]}" + (f", {event['op']}" if "op" in event else "")
            yield from key_paths(event, f"{name}: ")
    node.sql("wal.db", "INSERT INTO t VALUES(1), (2)")
    node.output("backup", "sync", "-timeout", "10m")
    since = node.position("wal.db")
    node.sql("wal.db", "BEGIN", "INSERT INTO t VALUES(3)", "UPDATE t SET x = 0 WHERE x = 1",
             "DELETE FROM t WHERE x = 2", "COMMIT")
    node.output("backup", "sync", "-timeout", "10m")
    for command in ("history", "diff"):
        yield from keys(command, "wal.db", "-since", since, "-json")
    yield from keys_of_commands(node, "undo wal.db " + node.position("wal.db").partition("/")[0])
    for form in ("json", "debezium"):
        for start in (f"-since={since}", "-snapshot"):
            yield from keys("changes", "wal.db", "-no-follow", "-format", form, start)


def json_keys(case, product):
    primary, replica = static_pair(case)
    for node in (primary, replica):
        yield from keys_of_commands(node, "status", "lost", "list", "kept list")
    (primary.directory / "wrong.yml").write_text("wrong: 1")
    yield from keys_of_commands(
        primary, "version", "position wal.db", "wait", "wait wal.db 1", "log list wal.db", "log show wal.db 1",
        f"doctor -url {primary.url}", "config check wrong.yml", "config convert wrong.yml", "export wal.db copy.db",
        "import copy.db new.db", "delete new.db", "deleted", "undelete new.db")
    if not has_http(primary):
        return
    for node in (primary, replica):
        yield from keys_of_routes(node)
    for name, schema in primary.json("/openapi.json")["components"]["schemas"].items():
        yield from described_paths(schema, f"schema {name}: ")
    yield from keys_of_commands(raft_cluster(case), "status", "cluster list")
    if has_backup(primary):
        node = backed_up_node(case)
        yield from keys_of_commands(
            node, "status", "verify", "backup status", "backup list", "backup sync wal.db",
            "sync", "backup verify", "restore -time=now wal.db copy.db", "token new -role=read", "init -dir=new")
        if has_feed(node):
            yield from keys_of_commands(node, "files list", "page", "config keys")
            yield from keys_of_rows(node)


def metrics(case, product):
    primary, replica = static_pair(case)
    if not has_http(primary):
        return
    ask_proxy(primary, "/healthz")
    for node in [primary, replica, raft_cluster(case)] + ([backed_up_node(case)] if has_backup(primary) else []):
        for line in node.request("/metrics").text.splitlines():
            if line.startswith("# TYPE "):
                yield "{}: {}".format(*line.split()[2:])
            elif not line.startswith("#"):
                name = re.match(r"\w+", line)[0]
                yield from (f"{name} has the label {label}" for label in re.findall(r'[{,](\w+)="', line))
