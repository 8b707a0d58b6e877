"""The acts that need the simulator, and its stories. Importing this adds them to the acts of tests/stories."""

import datetime
import random
import signal
import threading
import time

import story as stories
from acts import ACTS
from acts.table import act, with_backup, with_lease, with_peers, with_regions, with_standby_level
from load import load
from machine import MOMENT_S, Machine, within
from model import Violation
from simulated import control

LEASES = {"static": 5, "raft": 10, "bucket": 4}
STORES = {"none": 6, "directory": 6, "encrypted": 2}
FRONT_ENDS = ["serve", "vfs"]
HOUR_S, DAY_S = 3600, 86400

del ACTS["run_last_release"], ACTS["wipe_coordinator"], ACTS["freeze_with_guard"]  # the tracer has no timers
ACTS["change_front_end"] = ACTS["change_front_end"]._replace(words=tuple(FRONT_ENDS))
ACTS["change_lease"] = ACTS["change_lease"]._replace(words=tuple(LEASES))
for name in "fail_primary", "fail_replica":
    ACTS[name] = ACTS[name]._replace(words=(*ACTS[name].words, "read-only"))


def keep_busy(site, node):
    """Something that an operator may do to the node at any time."""
    def restart(ending):
        node.halt(ending)
        site.start(node)

    def hand_off(command):
        # The static lease has nobody but the operator to finish one that is cut off.
        node.does(command)
        node.needs_operator = node.needs_operator or (site.lease == "static" and len(site.nodes) > 1)

    deeds = [lambda: None, lambda: None, lambda: restart(signal.SIGTERM), lambda: restart(signal.SIGKILL),
             lambda: hand_off("promote"), lambda: hand_off("handoff"), lambda: site.store and site.sync()]
    site.dice.choice(deeds)() if node.runs() else site.start(node)


def strike(site, node, kind, times=1):
    """Makes one of the machine's next calls fail. Returns whether that has happened."""
    before = node.control("fault", kind, int(2 ** site.dice.uniform(2, 11)), times)
    keep_busy(site, node)
    has_struck = within(2, lambda: node.control("strikes") > before)
    time.sleep(site.dice.choice([0, 0.2, 2.5]))
    node.control("fault", "none", 0, 0)
    print(f"  {kind} has", "struck" if has_struck else "missed", node.name)
    return has_struck


def cut_off(site, node, peers):
    """Returns the function that heals the links."""
    links = [(node.number, peer.number) for peer in peers]
    return site.links.hinder(links + [link[::-1] for link in links])


def with_quorum_of_three(story):
    return story.durability in ("quorum", "response") and len(story.nodes) >= 3


@act(words=("kill", "eio", "enospc"), weight=0)
def fail_call(site, node, kind):
    """A process of the machine is killed in some system call, or calls on its disk fail. Also during the recovery."""
    with load(site, node) as writers:
        node.may_be_killed, writers.may_misread = kind == "kill", kind == "eio"
        node.needs_operator = kind == "eio"
        for _ in range(site.dice.randint(1, 3)):
            strike(site, node, kind, times=1 if kind == "kill" else site.dice.choice([1, 1, 3, 50]))


@act(words=("one", "all"), weight=0)
def cut_power(site, node, extent):
    """The machine, or all of them, lose power in some system call. Also during the recovery."""
    with load(site, node) as writers:
        victims = site.nodes if extent == "all" else [node]
        writers.may_lose_commits = len(victims) > 1 and not site.is_durable
        for each in victims + (site.geography.present if site.geography and extent == "all" else []):
            each.may_be_killed = True
        for _ in range(site.dice.randint(1, 3)):
            if not strike(site, node, "blackout" if extent == "all" else "power"):
                for each in victims:
                    each.control("power")
            for each in site.dice.sample(victims, len(victims)):
                if each is not node and not each.runs():
                    each.start(wait=False)
            if len(victims) > 2 and site.dice.random() < 0.5:
                site.primary()  # the others may go on without this one


@act(with_peers, with_lease("raft", "bucket"), words=("kill", "power"), weight=0)
def depose_primaries(site, node, ending):
    """Each primary in turn is cut off from some nodes, writes on, and dies. Then the one before it comes back."""
    def end(victim):
        victim.control("power") if ending == "power" else victim.halt(signal.SIGKILL)

    with load(site, node) as writers:
        for each in site.nodes:
            each.may_be_killed = True
        last = None
        for _ in range(site.dice.randint(1, 3)):
            if not (primary := site.primary() or site.primary()):
                break
            others = [other for other in site.nodes if other is not primary]
            behind = site.dice.sample(others, site.dice.choice([1, len(others)]))
            time.sleep(site.dice.uniform(0, 0.4))
            heal = cut_off(site, primary, behind)
            if not last and not site.commit_confirms():  # so that the longest log is not the newest
                writers.commit_in_burst(primary)
            time.sleep(site.dice.uniform(0.1, site.dice.choice([0.4, 2])))
            end(primary)
            heal()
            if last:
                site.start(last)
            last, heir = primary, last or behind[0]
            # The node that lacks most is to stand for the election, perhaps without an answer from the others.
            heal = cut_off(site, heir, [other for other in others if other is not heir and site.dice.random() < 0.3])
            if heir.runs() and site.dice.random() < 0.6:
                heir.does("promote")
            within(site.dice.uniform(0, 3), lambda: any(map(Machine.is_primary, site.nodes)))
            heal()
        if last and site.dice.random() < 0.5:
            site.start(last)
            within(MOMENT_S, last.says_ready)
            end(last)


@act(with_peers, with_standby_level, words=("kill", "power"), weight=0)
def strike_in_outage(site, node, ending):
    """The store is away. Nodes die under load and come back, and the store may do so at any moment."""
    with load(site, node):
        for each in site.nodes:
            each.may_be_killed = True
        site.store.reach(False)
        time.sleep(site.dice.uniform(0, 3))
        for _ in range(site.dice.randint(1, 3)):
            victims = site.dice.sample(site.nodes, site.dice.randint(1, len(site.nodes)))
            for each in victims:
                each.control("power") if ending == "power" else each.halt(signal.SIGKILL)
            time.sleep(site.dice.uniform(0, 4))
            for each in victims:
                site.start(each)
            site.store.reach(site.dice.random() < 0.2)
            time.sleep(site.dice.uniform(0, 4))
            site.store.reach(False)


@act(with_peers, with_standby_level, weight=0)
def black_out(site, node):
    """All nodes and the store lose their power under load. The nodes are back first, and go on without the store."""
    with load(site, node):
        primary = site.until("there is a primary", site.primary)
        pledge = primary.data / "last-holder"
        site.until("the primary has a pledge", lambda: pledge.exists() and "stays" in pledge.read_text())
        time.sleep(site.dice.uniform(1, 3))
        site.store.reach(False)
        for each in site.nodes:
            each.may_be_killed = True
            each.control("power")
        for each in site.nodes:
            site.start(each)
        site.until("the primary resumes", primary.is_primary)
        time.sleep(site.dice.uniform(0, 3))
        site.store.reach(True)


@act(with_peers, with_standby_level, words=("kill", "power"), weight=0)
def resume_under_load(site, node, ending):
    """The store is away. The primary dies under load, and leads again without the store."""
    with load(site, node) as writers:
        primary = site.until("there is a primary", site.primary)
        site.until("all nodes vote", lambda: "\nstays " in (primary.data / "roster").read_text())
        site.store.reach(False)
        site.until("the primary outlasts its lease", lambda: "goes on without its lease" in str(primary.status()))
        primary.may_be_killed = True
        burst = threading.Thread(target=writers.commit_in_burst, args=(primary, "PRAGMA synchronous=NORMAL;"))
        before = primary.status().get("databases")
        burst.start()
        within(MOMENT_S, lambda: primary.status().get("databases") != before)
        time.sleep(site.dice.uniform(0, 0.02))
        primary.control("power") if ending == "power" else primary.halt(signal.SIGKILL)
        burst.join()
        site.start(primary)
        site.until("the primary resumes", primary.is_primary)
        time.sleep(site.dice.uniform(0, 3))
        site.store.reach(True)


@act(with_lease("bucket"), with_quorum_of_three, weight=0)
def leave_stale_node_alone(site, node):
    """A replica is cut off while the others confirm commits. They die, and the lease is free for it to take."""
    with load(site, node):
        if not (primary := site.primary()):
            return
        stale = site.nodes[node.number - 1] if node is primary else node
        others = [other for other in site.nodes if other is not stale]
        heal = cut_off(site, stale, others)
        time.sleep(site.dice.uniform(0.3, 1.5))  # the backup lags by up to 2 s
        for other in others:
            other.may_be_killed = True
            other.halt(signal.SIGKILL)
        within(3 * MOMENT_S, stale.is_primary)  # several times the lease's ttl
        heal()


@act(with_peers, words=("from", "to", "both", "slow", "reset"), weight=0)
def disturb_links(site, node, how):
    """The links from or to the node are cut or slow, or its connections are reset."""
    others = [other.number for other in site.nodes if other is not node]
    with load(site, node):
        for _ in range(site.dice.randint(1, 3)):
            time.sleep(site.dice.uniform(0, 0.5))
            peers = site.dice.choice([others, others, site.dice.sample(others, 1)])
            links = [(node.number, peer) for peer in peers if how != "to"]
            links += [(peer, node.number) for peer in peers if how != "from"]
            heal = site.links.hinder(links, site.dice.uniform(0.02, 0.7) if how in ("slow", "reset") else None)
            if site.dice.random() < 0.5:
                keep_busy(site, site.dice.choice(site.nodes))
            time.sleep(site.dice.uniform(0.2, 4))
            if how == "reset":
                node.control("reset")
            heal()


@act(words=("drift", "jump", "pause"), weight=0)
def disturb_time(site, node, how):
    """The machine's clocks are off by up to a tenth, its wall clock jumps by hours, or its node stands still."""
    with load(site, node):
        for _ in range(site.dice.randint(1, 3)):
            time.sleep(site.dice.uniform(0, 0.5))
            if how == "drift":
                node.control("drift", site.dice.randint(-100_000, 100_000))
            elif how == "jump":
                node.shift_clock(site.dice.randint(-5 * HOUR_S, 5 * HOUR_S))
            elif node.runs():
                node.freeze()
                time.sleep(site.dice.uniform(0.1, 5))
                node.process.send_signal(signal.SIGCONT)
            keep_busy(site, site.dice.choice(site.nodes))
        node.control("drift", 0)
        node.shift_clock(0)
    site.has_true_clocks = site.has_true_clocks and how == "pause"


@act(with_regions, words=("kill", "power"), weight=2)
def strike_read_replicas(site, node, kind):
    """Read replicas, relays among them, die in some system call and come back, while a voter is kept busy."""
    with load(site, node):
        for replica in site.geography.present:
            replica.may_be_killed = True
            replica.control("fault", kind, int(2 ** site.dice.uniform(2, 11)), 1)
            keep_busy(site, node)
            time.sleep(site.dice.uniform(0.2, 2))
            replica.control("fault", "none", 0, 0)
            site.start(replica)


@act(with_backup, weight=0)
def pass_days(site):
    """Weeks go by, with a write now and then. Each moment within backup.retention can still be restored."""
    moments = {}
    for _ in range(site.dice.randint(3, 7)):
        site.settle()
        time.sleep(0.1)
        moments[datetime.datetime.now()] = site.model.stored
        time.sleep(0.1)
        control("leap", "-", site.dice.choice([HOUR_S, DAY_S, 8 * DAY_S, 20 * DAY_S]) + 60)
        time.sleep(2)
    site.settle()
    for moment, rows in moments.items():
        if site.has_true_clocks and datetime.datetime.now() - moment < datetime.timedelta(days=30):
            restored = site.store.restored_rows("-time", moment.isoformat(timespec="milliseconds"))
            if not rows <= (restored or set()):
                raise Violation("the past is kept", f"{moment} had {rows}, and a restore gives {restored}")


@act(with_lease("raft"), weight=0)
def shorten_lease(site):
    """The nodes restart with an election timeout of half a second, under which they take slowness for death."""
    for node in site.nodes:
        node.config["lease"]["raft"]["election-timeout"] = "500ms"
        node.halt()


WEIGHTS = {"fail_call": 5, "cut_power": 6, "depose_primaries": 5, "disturb_links": 3, "disturb_time": 2, "pass_days": 1,
           "leave_stale_node_alone": 10}


def draw(seed):
    """The beginning of an ordinary story, with a fault or two of the simulator's in it; or a bad day."""
    story = stories.draw(seed, LEASES, STORES, FRONT_ENDS)
    if story.timeouts != "short":
        return story._replace(timeouts="default")
    dice = random.Random(f"faults {seed}")
    steps = list(story.steps[:dice.choice([0, 0, 2, 4, 8])])
    names = [name for name in WEIGHTS if ACTS[name].fits(story)]
    for name in dice.choices(names, [WEIGHTS[name] for name in names], k=dice.choice([1, 1, 2])):
        steps.insert(dice.randint(0, len(steps)), [name, *map(dice.choice, ACTS[name].choices(story))])
    return story._replace(steps=tuple(steps))
