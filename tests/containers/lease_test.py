"""lease.type: bucket among nodes that run for long: failover, following the bucket, and stores that fail."""

import json
import shutil
import signal

from support.backed_up import BackupCase
from support.case import main
from support.cluster import primary_of
from support.node import CREATE, ROWS, WAL, insert, until

LEASE = {"type": "bucket", "bucket": {"ttl": "3s", "poll-interval": "100ms"}}


class LeaseCase(BackupCase):
    def member(self, way="serve", is_reached=False, **lease):
        node = self.back_up(self.node().use(way)).configure(lease={**LEASE, **lease})
        return node if is_reached else node.configure(http={"addr": "none"})

    def first(self, **keys):
        node = self.member(**keys).start()
        node.write("app.db", WAL, CREATE, insert(1))
        self.succeeds(node, "backup", "sync")
        return node

    def follower(self, **keys):
        node = self.member(candidate=False, **keys).start()
        node.until_rows([1])
        return node


class TwoNodes(LeaseCase):
    def test_each_front_end_takes_over_with_or_without_a_network(self):
        for way, is_reached in ("serve", False), ("serve", True), ("mount", False), ("vfs", False):
            with self.subTest(way=way, is_reached=is_reached):
                self.url = f"file://{self.top}/{way}{is_reached}"
                first = self.first(is_reached=is_reached)
                second = self.member(way, is_reached).start()
                second.until_rows([1])
                first.write("app.db", insert(2))
                second.until_rows([1, 2])
                first.kill()
                primary_of([second]).write("app.db", insert(3))
                first.start().until_rows([1, 2, 3])
                first.stop()
                second.stop()

    def test_an_import_that_no_quorum_confirms_fails(self):
        alone = self.member(is_reached=True).configure(durability={"level": "quorum", "at": "response"}).start()
        alone.sql(self.top / "source.db", CREATE)
        self.assertIn("committed, but not confirmed", alone.litefs("import", self.top / "source.db", "app.db").stderr)

    def test_promote_hands_off_through_the_bucket_what_was_not_uploaded_yet(self):
        self.variables["LITEFS_ENVIRONMENT"] = "production"
        first = self.member().configure(backup={"interval": "1h"}).start()
        first.write("app.db", WAL, CREATE, insert(1))
        second = self.member().start()
        first.write("app.db", insert(2))
        self.succeeds(second, "promote")
        self.assertEqual(second.sql("app.db", insert(3), ROWS), [(1,), (2,), (3,)])
        first.until_rows([1, 2, 3])

    def test_a_replica_that_reaches_the_primary_keeps_what_the_bucket_lacks(self):
        first = self.member(is_reached=True).configure(backup={"interval": "1h"}).start()
        first.write("app.db", WAL, CREATE, insert(1))
        self.succeeds(first, "backup", "sync")
        second = self.member(is_reached=True).start()
        first.write("app.db", insert(2))
        second.until_rows([1, 2])
        first.kill()
        self.succeeds(primary_of([second]), "backup", "sync")
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])

    def test_commits_that_a_failover_has_overruled_are_kept_aside(self):
        first = self.member().configure(backup={"interval": "1h"}).start()
        first.write("app.db", WAL, CREATE, insert(1))
        self.succeeds(first, "backup", "sync")
        first.write("app.db", insert(2))
        first.kill()
        second = self.member().start()
        primary_of([second]).write("app.db", insert(3))
        first.start().until_rows([1, 3])
        self.assertIn([1, 2], self.lost_rows(first))

    def test_a_damaged_backup_needs_the_last_primary_or_force(self):
        first = self.first()
        second = self.member().configure(durability={"level": "backup"}).start()
        second.freeze()
        for row in 2, 3:
            first.write("app.db", insert(row))
            self.succeeds(first, "backup", "sync")
        first.kill()
        (self.store / list(self.objects("log"))[-2]).unlink()
        second.process.send_signal(signal.SIGCONT)
        second.until_logged("Start the last primary")
        second.stop()
        self.succeeds(primary_of([first.start()]), "backup", "sync")
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2, 3])

    def stopped_pair(self):
        """Gives the node that is behind, and the last primary. Their store is new."""
        behind = self.first(is_reached=True)
        ahead = self.member(is_reached=True).start()
        until(lambda: (behind.data / "roster").read_text().count("voter") == 2)
        behind.kill()
        primary_of([ahead]).write("app.db", insert(2))
        self.succeeds(ahead, "backup", "sync")
        ahead.stop()
        self.url = f"file://{self.top}/new-store"
        return self.back_up(behind), self.back_up(ahead)

    def test_without_a_backup_a_node_waits_for_those_that_may_have_been_the_primary(self):
        behind, ahead = self.stopped_pair()
        behind.start(wait=False).until_logged(f"no backup, and the newest transactions may be on node1 ({ahead.url})")
        ahead.start(wait=False)
        primary = primary_of([behind, ahead])
        self.assertEqual(primary.sql("app.db", ROWS), [(1,), (2,)])
        self.succeeds(primary, "backup", "sync")
        self.assertEqual(self.rows_in(self.restore("app.db")), [1, 2])

    def test_empty_nodes_leave_the_lease_of_a_new_store_to_the_node_with_data(self):
        old = self.first(is_reached=True)
        cluster = {"id": old.status()["cluster_id"]}  # so the empty nodes begin no cluster, however late this one calls
        old.stop()
        # As after a long life: the attempts of the empty nodes will never reach this epoch.
        lease = json.loads((self.store / "lease").read_text())
        record = json.loads(lease["record"]) | {"epoch": f"{5000:016x}"}
        (self.store / "lease").write_text(json.dumps(lease | {"record": json.dumps(record)}))
        primary_of([old.start()]).stop()
        self.url = f"file://{self.top}/new-store"
        empty = [self.member(is_reached=True).configure(cluster=cluster).start(wait=False) for _ in range(2)]
        until((self.top / "new-store/lease").exists)
        self.back_up(old).start(wait=False)
        for node in empty:
            node.until_rows([1])
        self.assertEqual(old.lost(), [])

    def test_the_lease_of_a_new_store_is_free_at_once_and_that_of_an_emptied_one_is_not(self):
        node = self.first(bucket={"ttl": "1h"})
        node.stop()
        self.url = f"file://{self.top}/new-store"
        self.succeeds(primary_of([self.back_up(node).start()]), "backup", "sync")
        self.assertEqual(self.rows_in(self.restore("app.db")), [1])
        node.stop()
        shutil.rmtree(self.top / "new-store")
        node.start(wait=False)
        until(lambda: "waits until no other can count on it" in node.status().get("detail", ""))
        node.kill()

    def test_without_a_backup_force_goes_on_alone(self):
        behind, _ = self.stopped_pair()
        behind.start(wait=False).until_logged("promote -force")
        self.succeeds(behind, "promote", "--force")
        self.succeeds(behind, "backup", "sync")
        self.assertEqual(self.rows_in(self.restore("app.db")), [1])


class Following(LeaseCase):
    def test_it_follows_new_large_and_deleted_databases_under_a_reader(self):
        primary, follower = self.first(), self.follower()
        reader = self.connection(follower, ROWS)
        primary.write("app.db", "CREATE TABLE large AS SELECT randomblob(9000000)", insert(2))
        primary.write("other.db", WAL, CREATE, insert(5))
        until(lambda: reader.execute(ROWS).fetchall() == [(1,), (2,)])
        follower.until_rows([5], "other.db")
        self.succeeds(primary, "delete", "other.db")
        until(lambda: follower.names() == ["app.db"])
        primary.write("other.db", WAL, CREATE, insert(6))
        follower.until_rows([6], "other.db")
        self.assert_same([primary, follower])
        self.assert_write_fails(reader)
        self.assertEqual(follower.lost(), [])
        self.assertIsNotNone(until(lambda: follower.status()["lag_ms"]))

    def test_it_needs_no_right_to_write(self):
        self.use_s3()
        self.first().stop()
        self.relay.clear()
        self.follower()
        self.assertEqual({request.method for request in self.relay.requests}, {"GET", "LIST"})

    def test_it_serves_what_it_has_while_the_bucket_is_away(self):
        self.use_s3()
        primary, follower = self.first(), self.follower(**{"primary-wait": "100ms"})
        self.relay.down()
        primary.until_logged("goes on without its lease")
        follower.stop()
        self.assertEqual(follower.start().sql("app.db", ROWS), [(1,)])
        self.relay.up()
        primary_of([primary]).write("app.db", insert(2))
        follower.until_rows([1, 2])


class Stores(LeaseCase):
    def setUp(self):
        super().setUp()
        self.use_s3()

    def test_one_without_conditions_is_refused(self):
        for fault, why in (self.relay.strip_condition, "ignores"), (self.relay.refuse_condition, "no conditional"):
            fault()
            node = self.member().start(wait=False)
            self.assertEqual(node.end(), 1)
            self.assertRegex(node.log.read_text().splitlines()[-1], f"cannot hold a lease: it .*{why}")
            self.relay.heal()

    def test_a_node_that_runs_alone_may_do_without(self):
        self.relay.refuse_condition()
        node = self.first(bucket={"required": False})
        self.assertEqual((node.status()["lease"]["type"], node.logged("without a lease")), ("static", 1))
        self.assertIn("its store cannot hold a lease", node.output("status"))
        self.assertEqual(self.rows_in(self.restore("app.db")), [1])

    def test_lost_answers_and_refusals_for_load_do_not_cost_the_lease_its_holder(self):
        node = self.first(bucket={"ttl": "1m"})
        node.stop()
        self.relay.lose_answer("PUT", key="/lease", times=3)
        self.relay.answer(429, "GET", key="/lease", times=3)
        primary_of([node.start()]).write("app.db", insert(2))
        # If the failures last for two seconds, the node takes them for an outage, and leads before it has the lease.
        lock = until(lambda: json.loads(self.minio.get(f"{self.prefix}/lease"))["lock"])
        self.assertEqual(json.loads(lock)["hostname"], node.name)

    def test_a_store_that_takes_one_write_a_second_passes_the_lease_to_the_successor(self):
        self.variables["LITEFS_ENVIRONMENT"] = "production"
        limit = self.relay.limit_writes(counts_refused=True)
        old = self.first(bucket={"ttl": "1m"})
        limit.counts_refused = False
        new = self.member(bucket={"ttl": "1m"}).start()
        self.succeeds(new, "promote")
        new.write("app.db", insert(2))
        old.until_rows([1, 2])
        self.assertIn(429, [each.status for each in self.relay.seen("PUT", "/lease")])

    def test_a_store_whose_connections_are_slow_to_open_holds_the_lease(self):
        self.first().stop()
        self.relay.connect_delay_s = 3.2  # more than the TTL
        node = self.member().start()
        until(lambda: node.status()["role"] == "primary")

    def test_a_stalled_upload_and_a_stalled_renewal_are_sent_again(self):
        node = self.first(bucket={"ttl": "1m"})
        self.relay.takes_copies = True
        self.relay.clear()
        stalls = [self.relay.hold("PUT", key=key, times=1) for key in ("/log/", "/lease")]
        node.write("app.db", insert(2))
        self.succeeds(node, "backup", "sync")
        node.stop()
        self.assertEqual([stall.hits for stall in stalls], [1, 1])
        self.assertEqual((node.logged("has failed"), self.rows_in(self.restore("app.db"))), (0, [1, 2]))

    def test_a_write_of_the_lease_counts_if_its_copy_is_refused_because_of_that_write(self):
        self.relay.takes_copies = True
        self.relay.hold_answer("PUT", key="/lease$")
        node = self.first(bucket={"ttl": "1m"})
        self.assertIn(412, [each.status for each in self.relay.seen("PUT") if each.key.endswith("/lease")])
        self.assertEqual((node.status()["epoch"], node.logged("another node has written")), (1, 0))

    def test_a_global_bucket_of_tigris_is_warned_of(self):
        """The relay stands in for Tigris, as the proxy."""
        self.variables.update(AWS_ENDPOINT_URL_S3="http://t3.storage.dev", http_proxy=self.relay.endpoint, no_proxy="")
        for location, warns in ("usa", False), ("global", True), ("fra,lhr", True):
            self.url += "x"
            self.relay.heal()
            body = f"<LocationConstraint xmlns='x'>{location}</LocationConstraint>"
            self.relay.answer(200, "LOCATION", times=None, body=body.encode())
            node = self.first()
            node.stop()
            self.assertEqual(node.logged("two regions") > 0, warns)

    def test_a_stop_keeps_the_lease_while_the_bucket_lacks_commits(self):
        node = self.member().configure(backup={"stop-timeout": "1s"}).start()
        self.relay.answer(503, "PUT", key="/log/", times=None)
        node.write("app.db", WAL, CREATE, insert(1))
        self.assertEqual(node.end(signal.SIGTERM), 1)
        self.assertNotIn("successor", self.minio.get(f"{self.prefix}/lease").decode())

    def test_a_stop_with_nothing_to_upload_gives_up_early_on_a_failing_store(self):
        node = self.member().configure(backup={"stop-timeout": "4s"}).start()
        node.write("app.db", WAL, CREATE, insert(1))
        self.succeeds(node, "backup", "sync")
        self.relay.answer(503, "GET", key="/format", times=None)
        self.assertEqual(node.end(signal.SIGTERM), 1)
        self.assertTrue(node.logged("has not confirmed that it has the backup after 1000 ms"))

    def test_it_gives_up_early_on_a_silent_store_too(self):
        node = self.member().configure(backup={"stop-timeout": "24s"}).start()
        node.write("app.db", WAL, CREATE, insert(1))
        self.succeeds(node, "backup", "sync")
        self.relay.hold("GET", key="/format")
        self.assertEqual(node.end(signal.SIGTERM), 1)
        self.assertTrue(node.logged("has not confirmed that it has the backup after 6000 ms: the store is silent"))


main()
