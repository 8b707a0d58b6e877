"""A story as data: a deployment, and what happens to it. Its text has the deployment in the first line:

    lease=raft durability=async backup=yes nodes=serve,mount,vfs
    stop 2
    write
    wipe 0

An act that is impossible in its state does nothing, so a story stays valid if any of its lines is left out.
"""

import random
from typing import NamedTuple

from acts import ACTS, EVERYDAY


class Story(NamedTuple):
    lease: str
    durability: str
    backup: bool
    nodes: tuple  # the front ends
    steps: tuple  # (act, node's number or None)

    def __str__(self):
        head = (f"lease={self.lease} durability={self.durability} backup={'yes' if self.backup else 'no'} "
                f"nodes={','.join(self.nodes)}")
        return "\n".join([head, *(act if node is None else f"{act} {node}" for act, node in self.steps)])


def parse(text):
    head, *lines = (line.split() for line in text.splitlines() if line.strip() and not line.startswith("#"))
    keys = dict(word.split("=") for word in head)
    steps = tuple((act, int(node[0]) if node else None) for act, *node in lines)
    return Story(keys["lease"], keys["durability"], keys["backup"] == "yes", tuple(keys["nodes"].split(",")), steps)


def draw(seed):
    """Each story has only a few kinds of act beside the everyday ones, so that rare acts meet."""
    dice = random.Random(seed)
    lease = dice.choice(["static", "static", "raft", "raft", "raft", "etcd"])
    count = dice.choice({"static": [1, 1, 2, 3], "raft": [1, 3, 3, 3, 3, 5], "etcd": [2, 3]}[lease])
    durability = dice.choice(["async", "async", "quorum"]) if lease != "static" else "async"
    ways = ["mount", "vfs"] if durability == "quorum" else dice.choice([["serve"], ["serve", "mount", "vfs"]])
    backup = dice.random() < 0.65
    possible = [name for name, act in ACTS.items() if backup or not act.needs_backup]
    kinds = [name for name in EVERYDAY if name in possible]
    kinds += 2 * dice.sample([name for name in possible if name not in EVERYDAY], 3)
    names = dice.choices(kinds, k=dice.randint(8, 20))
    steps = tuple((name, dice.randrange(count) if ACTS[name].takes_node else None) for name in names)
    return Story(lease, durability, backup, tuple(dice.choices(ways, k=count)), steps)


def shrink(story, fails):
    """Leaves out steps for as long as fails(story) holds: first several at once, then single ones."""
    for size in 4, 2, 1:
        for start in reversed(range(0, len(story.steps), size)):
            shorter = story._replace(steps=story.steps[:start] + story.steps[start + size:])
            if fails(shorter):
                story = shorter
    return story
