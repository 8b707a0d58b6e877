"""Each lease's configuration, and its real server. LITEFS_ETCD and LITEFS_CONSUL name programs that are elsewhere."""

import os
import shutil
import subprocess

from support.network import COORDINATOR, COORDINATOR_PORT, node_url

URL = f"http://127.0.0.1:{COORDINATOR_PORT}"
# Shorter than the default, so that a test does not wait long for a frozen node to be replaced.
RAFT_TIMES = {"election-timeout": "500ms"}
# About how long after its holder's death a lease passes on. Consul doubles the time to live.
EXPIRY_S = {"raft": 1.0, "etcd": 2.5, "consul": 3.0}


def server_program(lease):
    """None where there is none."""
    return shutil.which(os.environ.get(f"LITEFS_{lease.upper()}", lease))


def start_server(lease, top):
    """Does not wait for the server: the nodes have to."""
    arguments = {
        "etcd": [f"--data-dir={top}/etcd", f"--listen-client-urls={URL}", f"--advertise-client-urls={URL}",
                 "--heartbeat-interval=20", "--election-timeout=100", "--unsafe-no-fsync"],
        "consul": ["agent", "-dev", "-node=test", "-log-level=warn", f"-http-port={COORDINATOR_PORT}",
                   "-hcl=disable_update_check = true\nconnect { enabled = false }"]}
    with open(top / "coordinator.log", "wb") as log:
        return subprocess.Popen([server_program(lease), *arguments[lease]], stdout=log, stderr=log)


def coordinator_keys(lease, url=URL):
    times = {"etcd": {"ttl": "2s"}, "consul": {"ttl": "1s", "lock-delay": "1s"}}
    return {"url": url, "key": "litefs/test", **times[lease]}


def configuration(lease, number, node_count):
    """The section `lease` of a node in a Network."""
    keys = ({"peers": [node_url(peer) for peer in range(node_count)], **RAFT_TIMES} if lease == "raft"
            else coordinator_keys(lease, node_url(COORDINATOR)))
    return {"type": lease, "advertise-url": node_url(number), "demote-delay": "1s", lease: keys}
