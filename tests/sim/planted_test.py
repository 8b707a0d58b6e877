"""planted_test.py BUILD [BUG...]: the simulator finds each planted bug, at a seed that passes without it."""

import os
import re
import subprocess
import sys
import time
from pathlib import Path

RUN = Path(__file__).with_name("run")
SEEDS = os.environ.get("LITEFS_SIM_SEEDS", "1..5000")
GROUP_SEEDS = os.environ.get("LITEFS_SIM_SEEDS", "1..500")  # each takes ten times as long to draw
WAITS = "lease=(raft|bucket) durability=(quorum|response)"
# Each bug, and the stories that can show it. The others are left out only to save time.
BUGS = {
    "early-acknowledgement": "durability=quorum.*(disturb_links|cut_power)",
    "minority-quorum": WAITS + ".*(disturb_links|cut_power)",
    "no-lost-state": "durability=(async|response).*,.*(disturb_links|stray_write|pause)",
    "rename-before-sync": "cut_power",
    "unsynced-directory": "cut_power",
    "unsynced-role": "^[^,]*cut_power",
    "unsynced-vote": "lease=raft.*cut_power",
    "torn-record-accepted": "cut_power",
    "ignored-write-error": "eio|enospc",
    "early-backup-sync": "store=(directory|encrypted)",
    "short-retention": "pass_days",
    "unsynced-replica-log": WAITS + ".*,.*,.*cut_power . all",
    "no-fetch-at-election": WAITS + ".*,.*,.*depose",
    "skipped-majority": "leave_stale_node_alone",
    "skipped-voter": "confirm_without_store . empty",
    "ignored-epoch": "lease=raft durability=response.*,.*,.*depose",
    "unsynced-lost-state": "durability=(async|response).*depose_primaries . power",
    "unsynced-upload": "lease=bucket[^,]*nodes=serve[^,]*cut_power",
    "unsynced-checkpoint": "nodes=serve[^,]*cut_power",
    "early-group-return": "nodes=vfs,vfs,vfs at=group.*depose",
}


def run(*words):
    return subprocess.run([RUN, "--build", sys.argv[1], *words], stdout=subprocess.PIPE, text=True)


def finds(bug):
    began = time.monotonic()
    stories = BUGS[bug]
    drawn, seeds = (["--with-groups"], GROUP_SEEDS) if "at=group" in stories else ([], SEEDS)
    jobs = ["--jobs", "1"] if sys.argv[2:] else []  # CI names bugs that the first stories find
    said = run("--plant", bug, "--first", *jobs, *drawn, "--seeds", seeds, "--matching", f"(?s){stories}").stdout
    if said.startswith("skipped"):
        print(said, end="")
        sys.exit(77)
    seconds, played = time.monotonic() - began, len(re.findall(r"^\[\d+/", said, re.MULTILINE))
    failure = re.search(r"^seed (\d+): FAILED: (.*)", said, re.MULTILINE)
    if not failure or run(*drawn, "--seed", failure[1]).returncode != 0:
        return print(f"{bug}: FAILED:", f"seed {failure[1]} fails without it too" if failure else "not found")
    print(f"{bug}: seed {failure[1]}, after {played} stories and {seconds:.0f} s: {failure[2]}")
    return True


sys.stdout.reconfigure(line_buffering=True)
results = [bool(finds(bug)) for bug in sys.argv[2:] or BUGS]
print(f"[unittest] test cases: {len(results)} | {sum(results)} passed | {results.count(False)} failed | 0 skipped")
sys.exit(not all(results))
