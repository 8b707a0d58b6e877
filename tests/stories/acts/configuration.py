"""Changes of the configuration, the front end and the release."""

import os
import shutil
import signal

from model import Violation
from support.node import LITEFS
from support.secured import new_secret

from .processes import promote, stop, stop_all
from .table import act, with_backup, with_key, with_lease, with_own_files, with_peers, without_uploads


def restart_each(site, **sections):
    for node in site.nodes:
        node.configure(**sections)
        if node.runs():
            stop(site, node)
            site.start(node)


@act(with_own_files, words=("serve", "mount", "vfs"), weight=3)
def change_front_end(site, node, front_end):
    if front_end == "vfs" and node.files:  # an embedded node refuses files.dir
        return
    node.close_pool()
    stop(site, node)
    site.start(node.use(front_end))


@act(with_peers, with_lease("raft", "bucket", "etcd", "consul"))
def change_durability(site):
    if site.lease != "static" and site.durability in ("async", "quorum"):
        site.settle()
        site.durability = "async" if site.durability == "quorum" else "quorum"
        for node in site.nodes:
            node.config["durability"] = site.durability_of(node)
        restart_each(site)
        site.settle()


@act(weight=2)
def shorten_retention(site):
    """The change logs are kept for a second, so nodes and the backup catch up by snapshots."""
    for node in site.nodes:
        node.configure(data={"retention": "1s", "retention-monitor-interval": "1s"}).write_config()
        if node.way != "vfs" and node.says_ready():
            node.process.send_signal(signal.SIGHUP)


@act(with_backup, weight=3)
def unset_restore_if_empty(site):
    for node in site.nodes if site.lease != "bucket" else ():
        node.configure(backup={"restore-if-empty": False})


@act(with_backup)
def change_prefix(site):
    site.settle()
    stop_all(site, site.nodes[0])
    site.begin_new_backup()


@act(with_key, weight=2)
def change_key(site):
    """Afterwards the new key alone opens the backup."""
    site.settle()
    key = new_secret()
    restart_each(site, backup={"key": [key, site.store.key]})
    site.settle()
    site.store.key = key
    restart_each(site, backup={"key": key})
    site.check_restored(site.model.stored)


@act()
def turn_on_tls(site):
    """Or changes the secret. A story with this act begins without TLS, and its nodes go on accepting that."""
    secrets = [new_secret(), *site.nodes[0].config.get("security", {}).get("secret", [])[:1]]
    restart_each(site, security={"secret": secrets, "accept-plain": True})


@act()
def revoke_token(site, node):
    """The node is down meanwhile, and must refuse the token later."""
    if not {"secret", "secret-file"} & node.config.get("security", {}).keys():
        turn_on_tls(site)
    site.settle()
    token = node.litefs("token", "new", "-role", "read").stdout.strip()
    question = ("list", "-url", f"https://{node.host}:{node.port}", "-token", token)
    if not node.does(*question):
        raise Violation("a token opens a node", f"not {node.name}")
    stop(site, node)
    site.start(other := site.nodes[node.number - 1])
    site.until("'token revoke' works", lambda: other.does("token", "revoke", token))
    site.settle()
    site.until("a revoked token stays out", lambda: not node.does(*question))


@act(with_own_files, without_uploads, words=("stop", "kill"), weight=2)
def run_last_release(site, node, ending):
    """The node goes back a release, takes a write as the primary, and is upgraded again."""
    is_new = node.preload() or site.durability not in ("async", "quorum") or site.lease == "bucket"
    if node.way == "vfs" or is_new or site.groups_commits:  # the release refuses those
        return
    site.settle()
    stop(site, node)
    node.program = os.environ["LITEFS_LAST_RELEASE"] + "/litefs"
    newer = {"changes": node.config.pop("changes")} if site.followers else {}
    if site.geography:
        newer["lease"] = {key: node.config["lease"].pop(key) for key in ("region", "home-region", "home-delay")}
    site.start(node)
    site.write()
    promote(site, node)
    site.write()
    node.halt(signal.SIGKILL if ending == "kill" else signal.SIGTERM)
    node.configure(**newer).program = LITEFS


@act(with_own_files)
def migrate_out_and_in(site, node):
    """The databases go to a directory of LiteFS, and from there into a new cluster."""
    site.settle()
    directory = site.top / "litefs"
    site.until("'migrate' works", lambda: node.does("migrate", "--to-litefs", directory))
    stop_all(site, node)
    site.begin_new_cluster()
    for each in site.nodes[:1] if site.lease == "static" else site.nodes:
        each.write_config()
        site.until("'migrate' works", lambda: each.does("migrate", directory))
    shutil.rmtree(directory)
    site.settle()
