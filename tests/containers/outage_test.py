"""The bucket that has the lease is away: who goes on, who waits, and what becomes of the writes."""

import contextlib
import shlex
import shutil
import signal
import sqlite3
import sys
import time

from container import ContainerCase
from support.backed_up import BackupCase
from support.case import main
from support.cluster import primary_of
from support.node import CREATE, ROWS, WAL, insert, new_port, until
from support.proxied import APPS, ProxyCase, ask

GOES_ON = "goes on without its lease"
ENDS = "not the primary any more"
REFUSES = "does not lead without the store, as "
LEASE = {"type": "bucket", "bucket": {"ttl": "3s", "poll-interval": "100ms"}}
STAYS_S = 3  # for so long a primary without the store may go on after it has last asked its standby
# A copy of the application keeps a lock while it lives. One that finds it taken leaves `overlap`.
ALONE = """exec 9>> "$0/lock"; flock -n 9 || touch "$0/overlap"; echo >> "$0/starts"; exec "$@" """


def answers(node):
    """A node that starts answers its peers before its proxy listens."""
    with contextlib.suppress(ConnectionRefusedError):
        return ask(node, "/").status == 200


class OutageCase(BackupCase):
    """Each node reaches the store's directory by a link of its own."""

    def connected(self, node, **keys):
        self.store.mkdir(exist_ok=True)
        self.url = f"file://{self.store}/app"
        self.reconnect(node)
        self.addCleanup(lambda: node.process and node.kill())
        return self.back_up(node, url=f"file://{self.link(node)}/app", stop_timeout="1s", **keys)

    def link(self, node):
        return self.top / f"{node.name}.store"

    def point(self, nodes, target):
        for node in nodes:
            (self.top / "link").symlink_to(target)
            (self.top / "link").rename(self.link(node))

    def cut_off(self, *nodes):
        self.point(nodes, "no/where")

    def reconnect(self, *nodes):
        self.point(nodes, self.store)

    def until_told(self, node, text):
        until(lambda: text in node.litefs("status").stdout)

    def assert_stored(self, node, rows):
        until(lambda: node.litefs("backup", "sync").returncode == 0)
        self.assertEqual(self.rows_in(self.restore("app.db")), rows)


class Asynchronous(OutageCase):
    def member(self, way="serve", is_reached=False, **bucket):
        node = self.connected(self.node().use(way))
        node.configure(lease={**LEASE, "bucket": {**LEASE["bucket"], **bucket}, "primary-wait": "100ms"})
        return node if is_reached else node.configure(http={"addr": "none"})

    def first(self, **keys):
        node = self.member(**keys).start()
        node.write("app.db", WAL, CREATE, insert(1))
        node.write("deleted.db", CREATE)
        self.succeeds(node, "delete", "deleted.db")
        self.succeeds(node, "backup", "sync")
        return node

    def assert_stays_replica(self, node, why):
        self.until_told(node, REFUSES + why)
        self.assertEqual(node.status()["role"], "replica")

    def test_each_front_end_writes_on_and_starts_without_the_store(self):
        for way in "serve", "mount", "vfs":
            with self.subTest(way=way):
                self.store = self.top / f"store-{way}"
                node = self.first(way=way)
                self.cut_off(node)
                node.until_logged(GOES_ON)
                self.until_told(node, GOES_ON)
                node.sql("app.db", insert(2))
                node.kill()
                primary_of([node.start()]).sql("app.db", insert(3))
                self.reconnect(node)
                self.assert_stored(node, [1, 2, 3])
                self.assertEqual(node.lost(), [])
                node.kill()

    def test_a_handoff_is_refused_and_the_lease_is_renewed_afterwards(self):
        primary, replica = self.first(is_reached=True), self.member(is_reached=True).start()
        until(lambda: (primary.data / "roster").read_text().count("voter") == 2)
        self.cut_off(primary, replica)
        primary.until_logged(GOES_ON)
        self.assertIn("the lease cannot pass", primary.litefs("handoff").stderr)
        primary.sql("app.db", insert(2))
        replica.until_rows([1, 2])
        self.reconnect(primary, replica)
        self.assert_stored(primary_of([primary, replica]), [1, 2])

    def test_a_primary_stops_if_another_candidate_is_silent(self):
        primary, replica = self.first(is_reached=True), self.member(is_reached=True).start()
        until(lambda: (primary.data / "roster").read_text().count("voter") == 2)
        self.cut_off(primary)
        replica.kill()
        primary.until_logged(ENDS)
        self.assert_stays_replica(primary, "its replicas may have more")

    def test_writes_become_a_lost_state_if_another_node_has_written(self):
        for restarts in False, True:
            with self.subTest(restarts=restarts):
                self.store = self.top / f"store-{restarts}"
                old = self.first()
                self.cut_off(old)
                new = primary_of([self.member().start()])
                new.write("app.db", insert(3))
                self.assert_stored(new, [1, 3])
                if restarts:
                    old.kill()
                    old.start()
                primary_of([old]).write("app.db", insert(2), insert(4))
                self.reconnect(old)
                old.until_rows([1, 3])
                self.assertIn([1, 2, 4], self.lost_rows(old))
                self.assert_stored(primary_of([old, new]), [1, 3])
                new.kill()
                old.kill()

    def test_a_node_that_has_handed_off_does_not_write_on(self):
        self.variables["LITEFS_ENVIRONMENT"] = "production"
        old, new = self.first(), self.member().start()
        self.succeeds(new, "promote")
        self.cut_off(old)
        self.assert_stays_replica(old, "it is not the last primary")
        old.kill()
        self.assert_stays_replica(old.start(wait=False), "it is not the last primary")

    def test_a_copied_disk_and_one_that_lacks_a_file_wait(self):
        node, copy = self.first(), self.member()
        node.stop()
        shutil.copytree(node.data, copy.data, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock"))
        self.cut_off(node, copy)
        self.assert_stays_replica(copy.start(wait=False), "it is not the last primary")
        copy.kill()
        (node.data / "db/app.db").unlink()
        self.assert_stays_replica(node.start(wait=False), "the state of 'app.db' is unknown")
        self.reconnect(node)
        node.until_rows([1])

    def test_a_disk_that_has_gone_back_to_a_snapshot_waits_once_it_has_seen_the_lease(self):
        node = self.first()
        node.stop()
        files = {name: (node.data / name).read_bytes() for name in ("node", "roster", "last-holder")}
        primary_of([node.start()])
        self.assert_stored(node, [1])
        node.stop()
        for name, content in files.items():
            (node.data / name).write_bytes(content)
        node.configure(lease={"candidate": False}).start(wait=False)
        until(lambda: not (node.data / "last-holder").exists())

    def test_a_node_with_a_garbled_last_holder_says_so_and_leads_once_it_has_the_store(self):
        node = self.first()
        for count, content in enumerate((b"", b"1", b"\xff\n", b"1\n\0\0\n", b"1\n" * 4096), 1):
            node.stop()
            (node.data / "last-holder").write_bytes(content)
            self.cut_off(node)
            self.assert_stays_replica(node.start(wait=False), "it is not the last primary")
            self.assertEqual(node.logged("a file is damaged"), count)
            self.reconnect(node)
            self.assert_stored(node, [1])

    def test_the_key_stops_writes_with_the_lease(self):
        node = self.first(**{"on-outage": "stop"})
        self.cut_off(node)
        node.until_logged(ENDS)
        self.assert_stays_replica(node, "lease.bucket.on-outage is 'stop'")
        self.assertEqual(node.sql("app.db", ROWS), [(1,)])
        node.kill()
        self.assertEqual(node.start().sql("app.db", ROWS), [(1,)])


class Containers(OutageCase, ContainerCase):
    def test_an_application_starts_and_writes_whatever_is_wrong_with_the_store(self):
        self.use_s3()
        container = self.container()
        self.addCleanup(self.relay.heal)
        self.assertTrue(container.run().add(0))
        for row, fault in enumerate([self.relay.down, self.relay.hold, lambda: self.relay.answer(403, times=None)], 1):
            container.stop()
            fault()
            self.assertTrue(container.run().add(row))
            self.until_told(container, GOES_ON)
            self.relay.heal()
            self.assert_stored(container, list(range(row + 1)))

    def after_a_loss_of_the_store(self, **lease):
        """A node without an application that has a commit, and waits for the lease of a store that has been emptied."""
        container = self.configured(lease=lease)
        container.words[3:] = []
        container.start().sql("app.db", WAL, CREATE, insert(1))
        container.stop()
        shutil.rmtree(self.store)
        container.start(wait=False)
        until(lambda: container.logged("serving plain files") == 2)
        return container

    def test_a_stop_takes_the_lease_of_a_new_store_to_upload(self):
        container = self.after_a_loss_of_the_store()
        container.sql("app.db", insert(2))
        self.assertEqual(container.end(signal.SIGTERM), 0)
        self.assertEqual(self.stored_rows(), [1, 2])

    def test_a_stop_before_the_election_fails_if_a_new_store_lacks_the_data(self):
        container = self.after_a_loss_of_the_store(promote=False)
        status = container.end(signal.SIGTERM)
        self.assertEqual(status == 0, self.try_restore("app.db")[0].returncode == 0)

    def test_a_stop_during_the_start_fails_if_there_is_a_database(self):
        self.use_s3()
        self.addCleanup(self.relay.heal)
        self.relay.down()
        for statements, status in ([], 0), ([CREATE], 1):
            container = self.container()
            container.volume.mkdir()
            if statements:
                container.sql("app.db", *statements)
            container.start(wait=False).until_logged("this node waits for its bucket")
            self.assertEqual(container.end(signal.SIGTERM), status)

    def test_a_lease_that_comes_during_a_stop_does_not_keep_the_node_from_the_next_outage(self):
        self.use_s3()
        container = self.container()
        self.addCleanup(self.relay.heal)
        self.assertTrue(container.run().add(0))
        self.assert_stored(container, [0])
        container.stop()
        self.relay.down()
        self.assertTrue(container.run().add(1))
        self.relay.clear()
        self.relay.delay(0, key="lease-probe")  # passes the next line's hold
        # The stop lasts for as long as the upload is held.
        upload, taking = self.relay.hold("PUT", "log/"), self.relay.hold("PUT", "lease")
        self.relay.up()
        until(lambda: upload.hits and taking.hits)
        container.process.terminate()
        until(lambda: container.log.read_text().count("exec ended") == 2)
        self.relay.clear()
        taking.release()
        # The node gives the lease back, and then reads it: free, in an epoch in which the node has not led.
        until(lambda: container.process.poll() is not None
              or "PUT GET" in " ".join(each.method for each in self.relay.seen(key="lease") if each.status))
        upload.release()
        container.end()
        self.relay.down()
        self.assertTrue(container.run().add(2))
        self.relay.up()
        self.assert_stored(container, [0, 1, 2])

    def test_an_empty_disk_waits_and_then_gets_the_writes_of_the_outage(self):
        self.use_s3()
        old, new = self.configured().run(), self.configured()
        self.addCleanup(self.relay.heal)
        self.assert_stored(old, [])
        self.relay.down()
        new.start(wait=False).until_logged("this node waits for its bucket")
        old.until_logged(GOES_ON)
        self.assertTrue(old.add(1))
        self.assertIsNone(new.rows())
        self.relay.up()
        until(lambda: new.rows() == [1])

    def test_writes_are_uploaded_if_the_next_holder_has_written_nothing(self):
        old = self.connected(self.configured()).run()
        self.assertTrue(old.add(1))
        self.assert_stored(old, [1])
        self.cut_off(old)
        idle = primary_of([self.connected(self.configured()).run()])
        self.assertTrue(old.add(2))
        self.reconnect(old)
        until(lambda: idle.rows() == [1, 2])
        self.assertEqual(old.lost(), [])

    def test_at_the_level_backup_a_write_fails_and_reads_go_on(self):
        container = self.connected(self.configured(is_confirmed=True)).run()
        self.assertTrue(container.add(1))
        self.cut_off(container)
        container.until_logged(ENDS)
        self.until_told(container, REFUSES + "its commits are not asynchronous")
        # Each of the busy handler's dozens of tries would wait for 40 seconds, if the node let it.
        write = container.litefs("run", "--", "sqlite3", container.file, ".timeout 2000", insert(2))
        self.assertIn("database is locked", write.stderr)
        self.assertEqual(container.ask("POST", "/3").status, 503)
        self.assertEqual(container.rows(), [1])
        self.reconnect(container)
        until(lambda: container.add(4))
        self.assert_stored(container, [1, 4])


class Standby(OutageCase, ProxyCase):
    def member(self, level):
        node, = self.proxied(1, {"standby": True}, app=None, start=False, lease=None)
        application = ["sh", "-c", ALONE, str(self.top), sys.executable, str(APPS / "rows_app.py"), str(node.app_port),
                       node.name, str(node.mount)]
        return self.connected(node).configure(
            lease={**LEASE, "bucket": {**LEASE["bucket"], "ttl": "6s"}, "advertise-url": node.url},
            durability={"level": level}, exec=[{"cmd": shlex.join(application), "if-primary": True}])

    def pair_at(self, level):
        active = self.member(level).start()
        active.write("app.db", WAL, CREATE)
        standby = self.member(level).start()
        until(lambda: ask(standby, "/1", "POST").status == 200)
        until(lambda: all("stays" in (node.data / "roster").read_text() for node in (active, standby)))
        self.addCleanup(lambda: self.assertFalse((self.top / "overlap").exists()))
        return active, standby

    def test_the_application_runs_on_and_answers_reads(self):
        active, standby = nodes = self.pair_at("backup")
        self.cut_off(*nodes)
        active.until_logged(GOES_ON)
        with contextlib.closing(sqlite3.connect(active.mount / "app.db", timeout=0.1)) as connection:
            self.assertRaisesRegex(sqlite3.OperationalError, "locked", connection.execute, insert(2))
        self.assertEqual([ask(node, "/").text for node in nodes], ["[1]\n"] * 2)
        self.reconnect(*nodes)
        self.assertEqual(ask(standby, "/3", "POST").text, "[1, 3]\n")
        self.assertEqual((self.top / "starts").read_text(), "\n")
        self.assert_stored(active, [1, 3])

    def test_a_standby_that_reaches_only_the_store_is_unhealthy(self):
        active = self.member("backup").configure(lease={"advertise-url": f"http://127.0.0.1:{new_port()}"}).start()
        active.write("app.db", WAL, CREATE)
        standby = self.member("backup").start(wait=False)
        standby.until_logged("proxy listening")
        until(lambda: ask(standby, "/litefs/health").text == "Primary unreachable\n")
        self.assertEqual(ask(active, "/litefs/health").status, 200)

    def confirming_pair(self):
        """The store is away, and lacks the confirmed row 2."""
        nodes = self.pair_at("standby-or-backup")
        self.assert_stored(nodes[0], [1])
        self.cut_off(*nodes)
        nodes[0].until_logged(GOES_ON)
        self.assertEqual(ask(nodes[1], "/2", "POST").text, "[1, 2]\n")
        return nodes

    def test_a_standby_confirms_in_the_place_of_the_store(self):
        active, standby = nodes = self.confirming_pair()
        self.assertEqual([ask(node, "/").text for node in nodes], ["[1, 2]\n"] * 2)
        self.assertNotIn("writes fail", active.litefs("status").stdout)
        active.kill()
        self.reconnect(standby)
        primary_of([standby])
        self.assertEqual(ask(standby, "/3", "POST").text, "[1, 2, 3]\n")
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2, 3])

    def assert_confirms(self, nodes, rows):
        """The last row is new, and is written through the standby."""
        self.assertIs(primary_of(nodes), nodes[0])
        until(lambda: answers(nodes[1]))
        self.assertEqual(ask(nodes[1], f"/{rows[-1]}", "POST").text, f"{rows}\n")

    def until_elected(self, nodes):
        epoch = nodes[0].status()["epoch"]
        self.reconnect(nodes[0])
        until(lambda: (status := nodes[0].status())["role"] == "primary" and status["epoch"] != epoch)
        self.reconnect(*nodes)

    def lose_standby(self, nodes):
        ends = nodes[0].log.read_text().count(ENDS)
        nodes[1].kill()
        until(lambda: nodes[0].log.read_text().count(ENDS) > ends)
        self.until_told(nodes[0], REFUSES + f"'{nodes[1].name}' may have taken over")

    def test_the_primary_resumes_each_time_that_its_standby_returns(self):
        active, standby = nodes = self.confirming_pair()
        for rows in [1, 2, 3], [1, 2, 3, 4]:
            self.lose_standby(nodes)
            standby.start(wait=False)
            self.assert_confirms(nodes, rows)
        self.until_elected(nodes)
        self.assert_confirms(nodes, [1, 2, 3, 4, 5])
        self.assert_stored(active, [1, 2, 3, 4, 5])
        self.succeeds(active, "handoff")

    def test_it_does_so_if_the_standby_has_left_while_the_lease_lasted(self):
        active, standby = nodes = self.pair_at("standby-or-backup")
        self.assert_stored(active, [1])
        self.cut_off(*nodes)
        self.lose_standby(nodes)
        standby.start(wait=False)
        self.assert_confirms(nodes, [1, 2])
        active.kill()
        self.reconnect(standby)
        primary_of([standby]).until_rows([1, 2])

    def test_the_primary_resumes_after_its_own_restart(self):
        active, standby = nodes = self.confirming_pair()
        for ends, rows in ([active.kill], [1, 2, 3]), ([active.kill, standby.kill], [1, 2, 3, 4]):
            for end in ends:
                end()
            for node in nodes[:len(ends)]:
                node.start(wait=False)
            self.assert_confirms(nodes, rows)
        active.end(signal.SIGTERM)
        active.start(wait=False)
        self.assert_confirms(nodes, [1, 2, 3, 4, 5])
        self.until_elected(nodes)
        self.assert_stored(active, [1, 2, 3, 4, 5])

    def test_a_resumed_primary_stays_while_it_waits_for_the_lease(self):
        active, standby = nodes = self.confirming_pair()
        active.kill()
        active.start(wait=False)
        self.assert_confirms(nodes, [1, 2, 3])
        # The lease looks lost, so the node waits for longer than its standby's answer lasts.
        (self.store / "app/lease").unlink()
        ends = active.log.read_text().count(ENDS)
        self.until_elected(nodes)
        self.assertEqual(active.log.read_text().count(ENDS), ends)

    def test_it_does_not_resume_if_the_standby_has_led_meanwhile(self):
        active, standby = nodes = self.confirming_pair()
        active.kill()
        self.reconnect(standby)
        self.assertEqual(ask(primary_of([standby]), "/3", "POST").text, "[1, 2, 3]\n")
        self.cut_off(standby)
        standby.kill()
        self.until_told(active.start(wait=False), REFUSES + f"'{standby.name}' may have taken over")
        standby.start(wait=False)
        self.until_told(standby, REFUSES)
        self.assertEqual(active.status()["role"], "replica")
        self.reconnect(*nodes)
        until(lambda: ask(active, "/").text == "[1, 2, 3]\n")
        self.assertEqual(active.log.read_text().count("knows of no later primary"), 0)

    def test_a_primary_first_takes_back_what_only_the_standby_still_has(self):
        active, standby = nodes = self.confirming_pair()
        active.kill()
        for name in "db", "meta":
            shutil.copytree(active.data / name, self.top / name, ignore=shutil.ignore_patterns("*.sock"))
        active.start(wait=False)
        self.assert_confirms(nodes, [1, 2, 3])
        active.kill()
        for name in "db", "meta":
            shutil.rmtree(active.data / name)
            (self.top / name).rename(active.data / name)
        active.start(wait=False)
        self.assert_confirms(nodes, [1, 2, 3, 4])
        self.until_elected(nodes)
        self.assert_stored(active, [1, 2, 3, 4])

    def until_pledged(self, node):
        pledge, epoch = node.data / "last-holder", node.status()["epoch"]
        until(lambda: pledge.exists() and f"epoch {epoch} " in pledge.read_text())

    def outlive(self, leader, absent, rows):
        """The store confirms the last row while `absent` is away, and then goes away itself."""
        until(lambda: f" 0 {absent.url} " in (leader.data / "roster").read_text())
        self.assertEqual(ask(leader, f"/{rows[-1]}", "POST").text, f"{rows}\n")
        self.until_pledged(leader)
        ends = leader.log.read_text().count(ENDS)
        self.cut_off(leader, absent)
        until(lambda: leader.log.read_text().count(ENDS) > ends)
        self.until_told(leader, REFUSES + f"'{absent.name}' may have taken over")

    def test_it_resumes_beside_a_standby_that_was_away_long_before_the_outage(self):
        active, standby = nodes = self.pair_at("standby-or-backup")
        standby.kill()
        self.outlive(active, standby, [1, 2])
        standby.start(wait=False)
        self.assert_confirms(nodes, [1, 2, 3])
        active.kill()
        self.reconnect(standby)
        primary_of([standby]).until_rows([1, 2, 3])

    def test_a_successor_resumes_beside_the_former_primary(self):
        former, active = self.pair_at("standby-or-backup")
        former.kill()
        self.outlive(primary_of([active]), former, [1, 2])
        former.start(wait=False)
        self.assert_confirms((active, former), [1, 2, 3])
        self.until_elected((active, former))
        self.assert_stored(active, [1, 2, 3])

    def test_a_removed_standby_is_not_waited_for(self):
        active, standby = self.pair_at("standby-or-backup")
        self.until_pledged(active)
        standby.kill()
        until(lambda: active.litefs("cluster", "remove", standby.name).returncode == 0)
        until(lambda: "all-voters" not in (active.data / "roster").read_text())
        self.assertFalse((active.data / "last-holder").exists())
        active.kill()
        self.assertEqual(ask(primary_of([self.member("standby-or-backup").start()]), "/2", "POST").text, "[1, 2]\n")

    def test_nodes_that_have_died_with_the_store_resume_without_it(self):
        active, standby = nodes = self.pair_at("standby-or-backup")
        self.until_pledged(active)
        standby.kill()
        active.kill()
        self.cut_off(*nodes)
        for node in nodes:
            node.start(wait=False)
        self.assert_confirms(nodes, [1, 2])

    def resume_after_release(self):
        """Returns the primary, which is frozen, and the standby, which is killed."""
        active, standby = nodes = self.pair_at("standby-or-backup")
        self.until_pledged(active)
        standby.end(signal.SIGTERM)
        active.end(signal.SIGTERM)
        self.cut_off(*nodes)
        for node in nodes:
            node.start(wait=False)
        self.assert_confirms(nodes, [1, 2])
        active.freeze()
        standby.kill()
        self.assertIn("asked", (standby.data / "last-holder").read_text())
        return nodes

    def assert_outwaits(self, active, standby):
        self.reconnect(standby)
        began = time.monotonic()
        primary_of([standby.start(wait=False)])
        self.assertGreater(time.monotonic() - began, STAYS_S)
        until(lambda: answers(standby))
        self.assertEqual(ask(standby, "/").text, "[1, 2]\n")
        active.process.send_signal(signal.SIGCONT)

    def test_a_primary_resumes_after_its_release_and_its_successor_outwaits_it(self):
        self.assert_outwaits(*self.resume_after_release())

    def test_a_successor_with_a_garbled_last_holder_outwaits_it_too(self):
        active, standby = self.resume_after_release()
        file = standby.data / "last-holder"
        file.write_text(file.read_text().replace("asked", "asjed"))
        self.assert_outwaits(active, standby)
        self.assertNotIn("asjed", file.read_text())

    def test_the_application_stops_and_starts_without_the_store(self):
        active, standby = nodes = self.confirming_pair()
        self.assertIn("a failover before it is back would undo that", active.output("app", "stop"))
        starts = (self.top / "starts").read_text()
        self.lose_standby(nodes)
        active.kill()
        for node in nodes:
            node.start(wait=False)
        self.until_told(primary_of([active]), "an operator has stopped the application")
        self.assertEqual((self.top / "starts").read_text(), starts)
        self.succeeds(active, "app", "start")
        self.assert_confirms(nodes, [1, 2, 3])
        self.succeeds(active, "app", "stop")
        self.until_elected(nodes)
        until(lambda: "held 1" in (standby.data / "roster").read_text())
        self.assertEqual((self.top / "starts").read_text(), starts + "\n")

    def test_an_emptied_standby_does_not_go_on_from_the_store_alone(self):
        self.waits_for_the_primary(lambda standby: shutil.rmtree(standby.data))

    def test_nor_does_one_that_has_repaired_its_database_from_the_store(self):
        def harm(standby):
            (standby.mount / "app.db-wal").unlink(missing_ok=True)
            (standby.mount / "app.db").write_bytes(b"damaged!" * 512)
        self.waits_for_the_primary(harm)

    def waits_for_the_primary(self, harm):
        active, standby = nodes = self.confirming_pair()
        active.kill()
        standby.kill()
        harm(standby)
        self.reconnect(*nodes)
        standby.start(wait=False)
        until(lambda: standby.logged("INFO primary") or standby.logged("may lack the last confirmed"))
        active.start(wait=False)
        until(lambda: ask(primary_of(nodes), "/3", "POST").status == 200)
        self.assertEqual(ask(standby, "/").text, "[1, 2, 3]\n")

    def test_two_emptied_nodes_go_on_from_the_store(self):
        nodes = self.pair_at("standby-or-backup")
        self.assert_stored(nodes[0], [1])
        self.cut_off(*nodes)
        for node in nodes:
            node.kill()
            shutil.rmtree(node.data)
        self.reconnect(*nodes)
        for node in nodes:
            node.start(wait=False)
        primary_of(nodes).until_rows([1])

    def test_nodes_without_an_application_confirm_forwarded_writes_without_the_store(self):
        nodes = [self.connected(self.node().use("mount")) for _ in range(2)]
        for node in nodes:
            node.configure(lease={**LEASE, "bucket": {**LEASE["bucket"], "ttl": "12s"}, "advertise-url": node.url},
                           durability={"level": "standby-or-backup"}, **{"replica-writes": "forward"})
            node.start(wait=False)  # so the second node joins in the first moment of the term
            until((self.store / "app/lease").exists)
        primary_of(nodes[:1]).write("app.db", WAL, CREATE)
        roster = nodes[0].data / "roster"
        until(lambda: roster.exists() and "all-voters" in roster.read_text())
        self.assertIn("stays", roster.read_text())
        nodes[1].until_rows([])
        self.cut_off(*nodes)
        nodes[0].until_logged(GOES_ON)
        self.succeeds(nodes[1], "run", "--", "sqlite3", nodes[1].mount / "app.db", ".timeout 60000", insert(1))
        nodes[0].until_rows([1])

    def test_a_standby_that_has_the_store_takes_over_from_a_frozen_primary(self):
        active, standby = nodes = self.pair_at("async")
        self.cut_off(*nodes)
        active.until_logged(GOES_ON)
        self.assertEqual(ask(standby, "/2", "POST").status, 200)
        standby.until_rows([1, 2])
        active.freeze()
        self.reconnect(standby)
        primary_of([standby])
        self.assertEqual(ask(standby, "/3", "POST").text, "[1, 2, 3]\n")
        active.process.send_signal(signal.SIGCONT)

    def test_a_new_node_that_reaches_no_voter_does_not_start_a_second_copy(self):
        for node in (nodes := self.pair_at("async")):
            self.cut_off(node)
            node.kill()
        stranger = self.member("async").start(wait=False)
        self.until_told(stranger, "the last primary may still run its application")
        nodes[1].start(wait=False)
        primary_of([stranger])


main()
