"""A failover with more idle databases than a new primary promotes before it takes writes."""

import os
import shutil
import time

from support.case import ServeCase, main
from support.cluster import QUORUM, patient, primary_of, start_all
from support.node import CREATE, ROWS, WAL, insert, open_files, until
from writer import Writer

NAMES = [f"{number:03}.db" for number in range(400)]


class Idle(ServeCase):
    def fail_over(self, **durability):
        """Returns the two nodes that are left, of which one is becoming the primary."""
        nodes = patient(self.cluster(3, "raft", start=False, durability={**QUORUM, "durable": True, "timeout": "1h",
                                                                         **durability}))
        for node in nodes:
            node.prefix = ["prlimit", "--nofile=512"]  # so that few databases stay open
        first, template = primary_of(start_all(nodes)), self.plain_file(WAL, CREATE, insert(1))
        for name in NAMES:
            os.rename(shutil.copy(template, first.directory / "next"), first.mount / name)
        for node in nodes:
            until(lambda: set(node.names()) >= set(NAMES) and all(node.read(name, ROWS) for name in NAMES[-3:]))
        self.succeeds(first, "sync")
        rest = [node for node in nodes if node is not first]
        self.writers = {node: Writer(self, node, NAMES[-1], busy_s=0) for node in rest}
        self.evicted = {node: set(NAMES[:-1]) - open_files(node) for node in rest}
        first.kill()
        primary = until(lambda: next((node for node in rest if node.text(".role") == "primary\n"), None))
        return primary, next(node for node in rest if node is not primary)

    def check(self, primary, replica):
        began = time.monotonic()
        if self.writers[primary].run(insert(2)):  # without a busy timeout
            self.assertGreater(time.monotonic() - began, 0.1, "only a node that stalls may refuse the write")
            until(lambda: not self.writers[primary].run(insert(2)))
        self.succeeds(primary, "sync")
        for node in primary, replica:
            self.assertEqual(self.evicted[node] & open_files(node), set())
        replica.until_rows([1, 2], NAMES[-1])
        primary.sql(NAMES[-2], insert(3))  # without the library
        replica.until_rows([1, 3], NAMES[-2])
        self.assertEqual((primary.lost(), replica.lost()), ([], []))

    def test_a_commit_that_waits_succeeds_at_once_and_a_sync_opens_no_idle_database(self):
        self.check(*self.fail_over())

    def test_so_does_one_that_does_not_wait(self):
        self.check(*self.fail_over(at="response"))

    def test_an_idle_database_can_be_removed_replaced_or_overwritten_at_once(self):
        """The last names are promoted last, so these changes mostly come before that. Either order must work."""
        other = self.plain_file(WAL, CREATE, insert(7))
        primary, replica = self.fail_over(at="response")
        (primary.mount / NAMES[-2]).unlink()
        shutil.copyfile(other, primary.mount / NAMES[-4])
        other.rename(primary.mount / NAMES[-3])
        self.succeeds(primary, "sync")
        for name in NAMES[-4:-2]:
            replica.until_rows([7], name)
        until(lambda: not (replica.mount / NAMES[-2]).exists())
        self.assertEqual((primary.lost(), replica.lost()), ([], []))

    def test_one_that_is_promoted_while_idle_syncs_the_folder_of_its_control_file(self):
        """Else a power cut can take the file, and the node's commits then pass for those of a replica."""
        primary, replica = self.cluster(2)
        primary.sql("app.db", WAL, CREATE, insert(1))
        replica.until_rows([1])
        replica.stop()
        calls = self.top / "calls"
        replica.prefix = ["strace", "-D", "-f", "--seccomp-bpf", "-o", calls, "--trace=fsync",
                          f"--trace-path={replica.data}/meta/app.db"]
        replica.start()
        before = calls.read_text().count("fsync(")
        until(lambda: replica.litefs("promote").returncode == 0)
        replica.sql("app.db", insert(2))
        primary.until_rows([1, 2])
        self.assertGreater(calls.read_text().count("fsync("), before)
        replica.stop()

    def test_among_very_many_none_stays_open_for_a_failover_to_promote(self):
        node, template = self.node().start(), self.plain_file(WAL, CREATE)
        names = {f"{number}.db" for number in range(1250)}
        for name in names:
            os.rename(shutil.copy(template, node.directory / "next"), node.mount / name)
        until(lambda: set(node.names()) >= names and not names & open_files(node))


main()
