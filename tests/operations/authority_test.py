"""Who leads and whose data wins (lib/node/authority/decide.h), with whole nodes."""

import re
import shutil
import signal
import sqlite3

from support.backed_up import BackupCase, sync
from support.case import main
from support.cluster import Cluster, make_primary, primary_of, start_all, write
from support.node import CREATE, ROWS, WAL, insert, new_port, until

ID = "5c0d17e2a9b34f68"
QUORUM = {"level": "quorum", "at": "response"}
BUCKET = {"type": "bucket", "bucket": {"ttl": "3s", "poll-interval": "100ms"}}
LATE = "has databases of its own"


class AuthorityCase(BackupCase):
    way = "serve"

    def bring(self, node, row):
        (node.data / "db").mkdir(parents=True)
        self.plain_file(CREATE, insert(row)).rename(node.data / "db/app.db")

    def node(self, **sections):
        """Each is on a machine of its own, which remembers that its cluster has begun."""
        node = super().node(**sections)
        node.environment["XDG_STATE_HOME"] = str(node.directory / "state")
        return node

    def launch(self, *nodes):
        for node in nodes:
            node.start(wait=False)

    def until_told(self, nodes, text):
        until(lambda: any(text in node.status().get("detail", "") for node in nodes))

    def wipe(self, node):
        node.kill()
        shutil.rmtree(node.data)


class FirstStart(AuthorityCase):
    def three(self, first_data=None):
        nodes = self.cluster(3, "raft", start=False, durability=QUORUM)
        for node in nodes if first_data else ():
            node.configure(cluster={"id": ID, "first-data": first_data if first_data == "any" else nodes[0].url})
        return nodes

    def test_empty_nodes_wait_for_the_one_with_the_data(self):
        nodes = self.three("any")
        self.bring(nodes[0], 1)
        self.launch(*nodes[1:])
        self.until_told(nodes[1:], nodes[0].url + " alone")
        self.launch(nodes[0])
        for node in nodes:
            node.until_rows([1])
        self.assertEqual(primary_of(nodes).status()["cluster_id"][:8], ID[:8])
        self.assertIn("leads because it has", primary_of(nodes).litefs("status").stdout)

    def until_beginning_is_noted(self, node):
        until((node.directory / f"state/litefs-clusters/{ID}/begun").exists)

    def test_machines_without_their_volumes_do_not_begin_again(self):
        nodes = self.three("any")
        self.launch(*nodes)
        write(nodes, "app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
            self.until_beginning_is_noted(node)
        for node in nodes:
            node.kill()
        volumes = [node.data.rename(node.directory / "volume") for node in nodes]
        self.launch(*nodes)
        self.until_told(nodes, "this cluster has run before")
        for node in nodes:
            self.assertNotEqual(node.status()["role"], "primary")
        for node, volume in zip(nodes, volumes):
            self.wipe(node)
            volume.rename(node.data)
        self.launch(*nodes)
        self.assertEqual(write(nodes, "app.db", insert(2)).sql("app.db", ROWS), [(1,), (2,)])

    def test_a_lone_node_begins_once_and_only_if_it_can_remember_that(self):
        node = self.node(cluster={"id": ID, "first-data": "any"})
        node.data.mkdir(exist_ok=True)
        # The state directories are files, or read-only.
        (node.directory / "state").touch(), (node.data.parent / "litefs-clusters").touch()
        node.environment |= {"HOME": "", "STATE_DIRECTORY": str(node.data)}
        node.prefix = ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs -o ro none /var/lib; exec "$@"', "sh"]
        self.assertEqual((node.start(wait=False).end(), node.logged("could not remember") > 0), (1, True))
        node.environment["STATE_DIRECTORY"] += f":{node.directory}/state"
        (node.directory / "state").unlink()
        node.environment["XDG_STATE_HOME"] = ""
        self.until_beginning_is_noted(node.start())
        self.wipe(node)
        self.assertEqual((node.start(wait=False).end(), node.logged("has run before") > 0), (1, True))

    def test_the_files_of_the_named_node_win(self):
        nodes = self.three("the first")
        self.bring(nodes[0], 1)
        self.bring(nodes[1], 2)
        self.launch(*nodes)
        for node in nodes:
            node.until_rows([1])
        self.assertEqual(self.lost_rows(nodes[1]), [[2]])

    def test_the_first_data_does_not_come_back_while_one_node_has_the_history(self):
        first, second, survivor = nodes = self.three("the first")
        self.bring(first, 1)
        self.launch(*nodes)
        write(nodes, "app.db", insert(2))
        survivor.until_rows([1, 2])
        survivor.stop()
        for node in first, second:
            self.wipe(node)
            shutil.rmtree(node.directory / "state", ignore_errors=True)  # as on a new machine
        self.bring(first, 1)
        self.launch(first, second)
        self.until_told([first, second], survivor.url + " alone")
        self.launch(survivor)
        first.until_rows([1, 2])
        # The survivor has to leave the former raft cluster, or the other two could not do without each other.
        survivor.until_logged("leaves its raft cluster")
        until(nodes.has_all_voters)
        first.kill()
        write([second, survivor], "app.db", insert(3)).until_rows([1, 2, 3])

    def test_a_cluster_that_has_begun_without_the_volumes_does_not_overwrite_them(self):
        nodes = self.three("any")
        for row in 1, 2:
            start_all(nodes)
            write(nodes, "app.db", CREATE, insert(row))
            for node in nodes:
                node.until_rows([row])
            for node in nodes if row == 1 else ():
                node.stop()
                node.data.rename(self.top / f"{node.name}.volume")
                shutil.rmtree(node.directory / "state", ignore_errors=True)  # as on a new machine
        for node in *nodes, *nodes:
            make_primary(node)
        for node in nodes:
            node.stop()
            shutil.rmtree(node.data)
            (self.top / f"{node.name}.volume").rename(node.data)
            self.launch(node)
            until(lambda: node.status().get("role") in ("replica", "primary"))
        write(nodes, "app.db", insert(3))
        for node in nodes:
            node.until_rows([1, 3])
            self.assertEqual(self.lost_rows(node), [])

    def test_different_files_are_refused_until_the_owner_chooses(self):
        nodes = self.three()
        for node, row in zip(nodes, (1, 2, 1)):
            self.bring(node, row)
        self.launch(*nodes)
        self.until_told(nodes, "'app.db' differs on")
        until(lambda: nodes[1].litefs("promote", "--force").returncode == 0)
        for node in nodes:
            node.until_rows([2])
        self.assertEqual(self.lost_rows(nodes[0]), [[1]])

    def test_a_node_that_comes_late_keeps_its_files_and_every_node_says_so(self):
        late, *early = nodes = self.three()
        self.bring(late, 1)
        self.launch(*early)
        write(early, "app.db", CREATE, insert(2))
        self.launch(late)
        for node in nodes:
            self.until_told([node], LATE)
        write(early, "app.db", insert(3))
        self.assertEqual(late.sql("app.db", ROWS), [(1,)])
        self.wipe(late)
        late.start().until_rows([2, 3])
        until(lambda: all(LATE not in node.status()["detail"] for node in nodes))

    def test_with_a_coordinator_a_late_node_keeps_its_files_too_but_a_former_member_joins(self):
        early, late = self.cluster(2, "etcd", start=False)
        self.bring(late, 1)
        write([early.start()], "app.db", CREATE, insert(2))
        self.launch(late)
        for node in early, late:
            self.until_told([node], LATE)
        self.assertEqual(late.sql("app.db", ROWS), [(1,)])
        self.wipe(late)
        late.start().until_rows([2])
        until(lambda: LATE not in early.status()["detail"])
        self.wipe(late)
        self.bring(late, 3)
        late.start().until_rows([2])

    def test_a_node_that_comes_late_with_the_same_files_joins(self):
        late, *early = self.three()
        self.bring(late, 1)
        shutil.copytree(late.data, early[0].data)
        self.launch(*early)
        write(early, "app.db", insert(2))
        late.start().until_rows([1, 2])

    def test_an_id_without_first_data_lets_no_empty_node_begin(self):
        alone = self.node(cluster={"id": ID})
        self.assertEqual(alone.start(wait=False).end(), 1)
        self.assertIn("cluster.id says that the cluster exists", alone.log.read_text())
        elected = self.back_up(self.node(cluster={"id": ID})).configure(lease=BUCKET).start(wait=False)
        self.until_told([elected], "cluster.id says that the cluster exists")
        until(lambda: elected.litefs("promote", "--force").returncode == 0)
        self.assertEqual(elected.status()["cluster_id"], ID)


class ForgetfulDisks(AuthorityCase):
    def test_a_node_that_has_lost_its_databases_has_no_vote(self):
        first, second, behind = nodes = self.cluster(3, "raft", durability=QUORUM)
        write(nodes, "app.db", WAL, CREATE, insert(1))
        behind.until_rows([1])
        make_primary(first)
        behind.stop()
        until(lambda: write(nodes, "app.db", insert(2)).litefs("sync").returncode == 0)
        former_id = first.status()["node_id"]
        second.kill()
        first.kill()
        for folder in "meta", "db":
            shutil.rmtree(first.data / folder)
        self.launch(first, behind)
        self.assertNotEqual(until(first.status)["node_id"], former_id)
        self.launch(second)
        write(nodes, "app.db", insert(3))
        for node in nodes:
            node.until_rows([1, 2, 3])

    def three_with_a_row(self):
        nodes = self.cluster(3, "raft", durability=QUORUM)
        make_primary(nodes[0])
        write(nodes, "app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
        return nodes

    def test_a_voter_without_a_file_counts_if_another_has_all_that_it_had(self):
        first, bereft, whole = self.three_with_a_row()
        bereft.stop()
        for path in (bereft.data / "db").glob("app.db*"):
            path.unlink()
        first.kill()
        whole.kill()
        self.launch(bereft)
        until(lambda: bereft.status().get("role") == "replica")
        bereft.kill()
        self.launch(bereft, whole)
        write([bereft, whole], "app.db", insert(2))
        bereft.until_rows([1, 2])

    def test_a_disk_that_was_put_back_to_a_snapshot_makes_no_majority(self):
        first, reverted, behind = nodes = self.three_with_a_row()
        former_id, snapshot = reverted.status()["node_id"], self.top / "snapshot"

        def stamp_in(path, key="stamp"):
            found = re.search(rf"{key} (\d+)", path.read_text())
            return int(found[1]) if found else 0

        until(lambda: stamp_in(reverted.data / "node"))
        reverted.stop()
        # As on a block device, DATA/node comes back as the very same file.
        shutil.copytree(reverted.data, snapshot, ignore=shutil.ignore_patterns("*.sock", "node"))
        (snapshot / "node").hardlink_to(reverted.data / "node")
        reverted.start()
        until(lambda: stamp_in(behind.data / "roster", f"stamp {former_id}") > stamp_in(snapshot / "node"))
        behind.stop()
        until(lambda: write(nodes, "app.db", insert(2)).litefs("sync").returncode == 0)
        first.kill()
        self.wipe(reverted)
        snapshot.rename(reverted.data)
        self.launch(reverted, behind)
        self.until_told([reverted, behind], "newest transactions may be on")
        self.assertEqual(reverted.status()["node_id"], former_id)
        self.launch(first)
        write(nodes, "app.db", insert(3))
        for node in nodes:
            node.until_rows([1, 2, 3])

    def test_a_changed_epoch_in_the_node_file_is_refused_with_advice_that_works(self):
        _, replica = self.pair()
        replica.stop()
        file = replica.data / "node"
        file.write_text(file.read_text().replace("\nepoch ", "\nepoch 4"))
        self.assertEqual(replica.start(wait=False).end(), 1)
        self.assertIn("does not fit its checksum. Without the file", replica.log.read_text())
        file.unlink()
        replica.start().until_rows([1])


class ForgetfulLease(AuthorityCase):
    def test_a_node_waits_for_the_other_voters_when_the_lease_has_lost_its_list(self):
        stale, newer = nodes = self.cluster(2, "etcd")
        write(nodes, "app.db", WAL, CREATE, insert(1))
        make_primary(stale)
        newer.until_rows([1])
        until(nodes.has_all_voters)
        stale.kill()
        write([newer], "app.db", insert(2)).kill()
        for node in nodes:
            node.configure(lease={"etcd": node.config["lease"]["etcd"] | {"key": "litefs/emptied"}})
        self.launch(stale)
        self.until_told([stale], "the lease has lost its list of nodes")
        self.launch(newer)
        stale.until_rows([1, 2])


class StaticLease(AuthorityCase):
    def backed_up_cluster(self, count, **sections):
        nodes = Cluster([self.back_up(self.node(**sections), restore_if_empty=True) for _ in range(count)])
        start_all(nodes)[0].write("app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
        for node in nodes:
            until(lambda: all(other is node or other.url in (node.data / "node").read_text() for other in nodes[1:]))
        sync(nodes[0])
        return nodes

    def test_a_primary_on_a_new_disk_follows_the_promoted_node_while_that_is_down(self):
        first, promoted, _ = nodes = self.backed_up_cluster(3, durability={"replicas": 1, "at": "response"})
        self.wipe(first)
        self.succeeds(promoted, "promote", "--force")
        promoted.write("app.db", insert(2))
        self.succeeds(promoted, "sync")
        promoted.kill()
        first.start(wait=False).until_logged("another node has been made the primary")
        promoted.start().write("app.db", insert(3))
        for node in nodes:
            node.until_rows([1, 2, 3])

    def test_a_former_primary_learns_of_its_successor_from_a_replica(self):
        first, promoted, other = self.backed_up_cluster(3)
        first.kill()
        self.succeeds(promoted, "promote", "--force")
        promoted.write("app.db", insert(2))
        other.until_rows([1, 2])
        promoted.kill()
        first.start(wait=False).until_logged("another node has been made the primary")
        self.assertNotEqual(until(first.status)["role"], "primary")
        promoted.start()
        first.until_rows([1, 2])

    def test_a_primary_that_was_promoted_back_restores_on_a_new_disk(self):
        first, second = nodes = Cluster([self.back_up(self.node(), restore_if_empty=True) for _ in range(2)])
        for node in nodes:
            node.configure(lease={"advertise-url": f"http://localhost:{first.port}"})
        first.configure(http={"addr": f"0.0.0.0:{first.port}"}, security={"insecure": True})
        start_all(nodes)[0].write("app.db", WAL, CREATE, insert(1))
        second.until_rows([1])
        for node in second, first:
            make_primary(node)
        sync(first)
        self.wipe(first)
        first.start().write("app.db", insert(2))
        second.until_rows([1, 2])

    def test_a_primary_takes_back_what_its_disk_has_lost(self):
        first, second = self.backed_up_cluster(2)
        first.stop()
        shutil.copytree(first.data, self.top / "older", ignore=shutil.ignore_patterns("*.sock"))
        first.start()
        for node in second, first:
            make_primary(node)
        first.write("app.db", insert(2))
        second.until_rows([1, 2])
        self.wipe(first)
        (self.top / "older").rename(first.data)
        first.start().write("app.db", insert(3))
        second.until_rows([1, 2, 3])
        first.kill()
        for folder in first.data / "meta", first.data / "db", self.store:
            shutil.rmtree(folder)
        first.configure(backup={"restore-if-empty": False}).start().until_rows([1, 2, 3])

    def test_a_forced_promotion_takes_what_the_backup_has_confirmed(self):
        first, second = self.backed_up_cluster(2, durability={"level": "backup"})
        second.stop()
        first.write("app.db", insert(2))
        self.succeeds(first, "sync")
        first.kill()
        until(second.start(wait=False).status)
        until(lambda: second.litefs("promote", "--force").returncode == 0)
        self.assertEqual(second.sql("app.db", ROWS), [(1,), (2,)])


class StaticReturn(AuthorityCase):
    def noted_pair(self, wait="1h"):
        first, second = self.pair()
        first.configure(lease={"replica-wait": wait})
        until(lambda: "\nfollower " in (first.data / "node").read_text())
        return first, second

    def start_waiting(self, node):
        self.launch(node)
        until(lambda: node.status().get("role") == "replica")
        self.until_told([node], "may have been promoted")
        self.assertFalse(node.is_ready())

    def test_a_replaced_primary_that_boots_first_takes_no_write(self):
        first, second = self.noted_pair()
        first.kill()
        self.succeeds(second, "promote", "--force")
        second.write("app.db", insert(2))
        second.kill()
        self.start_waiting(first)
        first.stop()
        self.start_waiting(first)
        self.assertRaises(sqlite3.OperationalError, first.sql, "app.db", "PRAGMA busy_timeout=0", insert(3))
        second.start()
        until(first.is_ready)
        first.until_rows([1, 2])
        self.assertEqual(first.lost(), [])

    def test_after_a_power_cut_the_primary_leads_when_its_replica_calls_from_any_address(self):
        first, second = self.noted_pair()
        first.kill()
        second.kill()
        first.sql("app.db", insert(2))
        shutil.copy(self.plain_file(CREATE, insert(7)), first.mount / "new.db")
        self.start_waiting(first)
        self.launch(second.configure(http={"addr": f"127.0.0.1:{new_port()}"}))
        until(first.is_ready)
        first.write("app.db", insert(3))
        second.until_rows([1, 2, 3])
        until(lambda: second.read("new.db", ROWS) == [(7,)])

    def test_a_mount_and_a_library_lead_at_once_and_keep_the_journal_mode(self):
        for way in "mount", "vfs":
            first, second = self.noted_pair()
            first.kill()
            second.kill()
            shutil.copy(self.plain_file(CREATE), first.mount / "new.db")
            first.use(way).start().write("app.db", insert(2))
            self.assertEqual(first.sql("new.db", "PRAGMA journal_mode"), [("delete",)])

    def test_the_owner_or_the_limit_ends_the_wait(self):
        for wait in "1h", "100ms":
            first, second = self.noted_pair(wait)
            first.kill()
            second.kill()
            if wait == "1h":
                self.start_waiting(first)
                self.assertIn("may have been promoted", first.litefs("promote").stderr)
                self.succeeds(first, "promote", "--force")
            else:
                first.start().until_logged("lease.replica-wait is over")
            first.write("app.db", insert(2))
            second.start().until_rows([1, 2])

    def test_neither_a_restart_in_order_nor_a_replica_that_had_left_causes_a_wait(self):
        first, second = self.noted_pair()
        first.stop()
        second.stop()
        first.start().write("app.db", insert(2))
        second.start().until_rows([1, 2])
        until(lambda: re.search("follower .*\n(?!stopped)", (first.data / "node").read_text()))
        second.kill()
        until(lambda: "follower" not in (first.data / "node").read_text())
        first.kill()
        first.start().write("app.db", insert(3))

    def is_stuck_in_handoff(self, node):
        """False if the handoff has ended sooner, as it does when the successor is slow."""
        def is_stuck():
            return "cannot take its lease back" in node.status().get("detail", "")

        handoff = node.spawn([node.program, "handoff", "-data", node.data])
        until(lambda: is_stuck() or handoff.poll() is not None)
        handoff.kill()
        handoff.wait()
        return is_stuck()

    def test_a_handoff_that_cannot_be_stored_is_taken_back_unless_a_successor_was_forced(self):
        for is_forced in False, True:
            first, second = self.noted_pair()
            until(lambda: "\nreplica " in (first.data / "node").read_text())
            epoch = first.status()["epoch"]
            (first.data / "node").unlink()
            (first.data / "node").mkdir()
            until(lambda node=first: self.is_stuck_in_handoff(node))
            if is_forced:
                self.succeeds(second, "promote", "--force")
            (first.data / "node").rmdir()
            write([second if is_forced else first], "app.db", insert(2))
            for node in first, second:
                node.until_rows([1, 2])
            self.assertEqual(first.status()["role"], "replica" if is_forced else "primary")
            if not is_forced:
                self.assertEqual(first.status()["epoch"], epoch + 1)


class Backups(AuthorityCase):
    def member(self):
        node = self.node(durability={"level": "backup"}, cluster={"id": ID, "first-data": "any"})
        return self.back_up(node).configure(lease=BUCKET)

    def test_a_cluster_without_databases_gives_way_to_one_with_data(self):
        holder, empty = self.member().start(), self.member()
        holder.write("app.db", WAL, CREATE, insert(1))
        cluster = holder.status()["cluster_id"]
        holder.stop()
        shutil.rmtree(self.store)
        empty.start()
        self.launch(holder)
        empty.until_rows([1])
        self.assertEqual(empty.status()["cluster_id"], cluster)
        until(lambda: write([holder, empty], "app.db", insert(2)).litefs("sync").returncode == 0)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])

    def test_nodes_that_force_has_passed_over_learn_it_from_the_backup_and_take_no_writes(self):
        forced, *old = nodes = Cluster([self.back_up(self.node(durability=QUORUM)) for _ in range(3)], "raft")
        start_all(nodes)
        write(nodes, "app.db", WAL, CREATE, insert(1))
        for node in nodes:
            node.until_rows([1])
        until(nodes.has_all_voters)
        for node in old:
            node.kill()
        until(lambda: forced.litefs("cluster", "recover", "--force").returncode == 0)
        sync(forced)
        forced.kill()
        for _ in "first", "restarted":
            self.launch(*old)
            self.until_told(old, "a later primary has taken this node's backup over")
            until(lambda: all(node.status().get("role") != "primary" for node in old))
            for node in old:
                node.kill()
        self.launch(*old)
        until(lambda: old[0].litefs("promote", "--force").returncode == 0)
        until(lambda: write(old, "app.db", "DELETE FROM t").litefs("backup", "sync").returncode == 0)

    def cloned(self):
        original, clone = self.back_up(self.node()).start(), self.back_up(self.node())
        original.write("app.db", WAL, CREATE, insert(1))
        sync(original)
        original.process.send_signal(signal.SIGSTOP)
        shutil.copytree(original.data, clone.data, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock"))
        original.process.send_signal(signal.SIGCONT)
        return original, clone

    def test_a_clone_that_only_starts_does_not_stop_its_original(self):
        original, clone = self.cloned()
        clone.start().until_logged("backing up")
        clone.stop()
        for row in 2, 3:
            original.write("app.db", insert(row))
            until(lambda: original.litefs("backup", "sync").returncode == 0)
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2, 3])

    def test_an_original_gives_way_to_a_clone_that_has_committed(self):
        original, clone = self.cloned()
        clone.start().write("app.db", insert(2))
        sync(clone)
        original.write("app.db", insert(3))
        until(lambda: original.status().get("role") == "replica")
        original.kill()
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])

    def test_empty_elected_nodes_begin_no_cluster_beside_a_backup(self):
        old = self.back_up(self.node()).start()
        old.write("app.db", CREATE, insert(1))
        old.stop()
        nodes = Cluster([self.back_up(self.node()) for _ in range(3)], "raft")
        self.launch(*nodes)
        self.until_told(nodes, "start this one again with backup.restore-if-empty")
        for node in nodes:
            node.stop()
        for node in nodes:
            self.launch(node.configure(backup={"restore-if-empty": True}))
        write(nodes, "app.db", insert(2)).until_rows([1, 2])


if __name__ == "__main__":
    main()
