"""availability_test.py BUILD: with the default timeouts, slowness costs no election, and writes resume in time after a
failure. With a short lease, the simulator notices that this does not hold."""

import concurrent.futures
import os
import subprocess
import sys
import tempfile
from pathlib import Path

RUN = Path(__file__).with_name("run")
SEED = os.environ.get("LITEFS_TEST_SEED", "1")
# The lease and the durability of `litefs init`.
CLUSTER = "lease=raft durability=response store=directory nodes=serve,serve,serve timeouts=default"
# The acts of each story, and the rule that it must violate.
STORIES = [
    (["limit_cpu all", "pause_briefly primary", "slow_disks all", "slow_store", "fail_replica hung"], None),
    ([f"fail_primary {how}" for how in ("kill", "crash", "silence", "hung", "full", "read-only")], None),
    (["shorten_lease", *3 * ["pause_briefly primary"]], "a primary that works stays"),
]


def passes(acts, rule):
    with tempfile.NamedTemporaryFile("w", suffix=".txt") as story:
        print(CLUSTER, *acts, sep="\n", file=story, flush=True)
        done = subprocess.run([RUN, "--build", sys.argv[1], "--seed", SEED, story.name], stdout=subprocess.PIPE,
                              text=True)
    if done.stdout.startswith("skipped"):
        print(done.stdout, end="")
        sys.exit(77)
    if f"FAILED: {rule}" in done.stdout if rule else done.returncode == 0:
        return True
    print(done.stdout, f"FAILED: {', '.join(acts)} must violate {rule or 'nothing'}", sep="\n", flush=True)
    return False


with concurrent.futures.ThreadPoolExecutor(len(STORIES)) as pool:
    results = list(pool.map(passes, *zip(*STORIES)))
print(f"[unittest] test cases: {len(results)} | {sum(results)} passed | {results.count(False)} failed | 0 skipped")
sys.exit(not all(results))
