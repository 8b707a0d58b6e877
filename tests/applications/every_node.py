"""An application that runs on all three machines at once, with `replica-writes: forward`.

Clients write all the time, each straight to its node's application, in one session that has to outlast the next fault.
During each failover and after it they pause, and a new user logs in and edits on each node that is up.
"""

import collections
import itertools
import signal

import recipe
import trial
from browser import Browser, until_done
from support import sandbox
from support.cluster import primary_of
from support.node import LITEFS, until
from watchers import Clients

APPLICATION_PORT = 3000


def forwarded(node):
    """The number of commits that the node has made as a replica; None if it is not one."""
    status = node.status()
    return status["lease"]["forwarding"]["commits"] if status.get("role") == "replica" else None


class EveryNodeTrial(trial.Machines):
    """A subclass has log_in(browser) and edit(browser, key), which return a status, and show(browser, key), which
    returns the response for a page with that edit."""

    page = "docs/develop/forwarding-recipes.md"
    faults = max(1, trial.FAULTS // 5)

    def make_account(self, node):
        """Makes what log_in() and edit() need, unless the installation has."""

    def after_install(self, node):
        """Hands on to the other machines what `install` has written on this one."""

    def write_files(self):
        return super().write_files() + recipe.write_files(self.page, "The nodes", self.app)

    def install(self):
        for node in self.nodes:
            node.start(wait=False, flags=["-config", node.config_file, "--", "sleep", "infinity"])
        self.settle()
        replica = until(lambda: next((node for node in self.nodes if forwarded(node) is not None), None))
        installer = replica.spawn([*replica.prefix, *sandbox.without_capabilities(self.serve_user),
                                   LITEFS, "run", "-config", replica.config_file, "--", "sh", "install"])
        self.assertEqual(installer.wait(), 0)
        commits = replica.status()["lease"]["forwarding"]["commits"]
        print(f"installed on {replica.name}, with {commits} forwarded commits")
        self.assertGreater(commits, 0)
        self.after_install(replica)
        for node in self.nodes:
            node.end(signal.SIGTERM)

    def write(self, node, key, timeout_s):
        return self.edit(self.session.at(node, timeout_s), key)

    def do(self, browser, action):
        """Repeats the action until it succeeds. Past the proxy, a replica must have committed it itself."""
        before = forwarded(browser.node)
        self.failures_alone.update(until_done(action))
        after = forwarded(browser.node)
        if browser.port == APPLICATION_PORT and None not in (before, after):
            self.assertGreater(after, before, browser.node.name)
            self.done_on_replicas += 1

    def edit_anew(self, browser):
        """Each attempt has a key of its own, because one that has failed may yet take effect."""
        key = f"alone{next(self.numbers)}z"
        if 200 <= (status := self.edit(browser, key)) < 300:
            self.confirmed_alone.append(key)
        return status

    def assert_shown(self, browser, key):
        def look():
            response = self.show(browser, key)
            if response.status < 500:
                self.assertEqual((response.status, key in response.text), (200, True), f"{key} on {browser.node.name}")
            return response.status
        self.failures_alone.update(until_done(look))

    def use(self, nodes):
        """A user reads an edit at once on the node that took it; behind the proxy, on any node."""
        with self.clients.paused():
            for node, neighbour in zip(nodes, nodes[1:] + nodes):
                for port, reader in ((APPLICATION_PORT, node), (trial.PROXY_PORT, neighbour)):
                    browser = Browser(node, port)
                    self.do(browser, lambda: self.log_in(browser))
                    self.do(browser, lambda: self.edit_anew(browser))
                    self.assert_shown(browser.at(reader), self.confirmed_alone[-1])
            # Redmine keeps only a user's last ten sessions.
            self.session = browser.at(node)
            self.session.port = APPLICATION_PORT

    def until_taken_over(self, primary):
        super().until_taken_over(primary)
        self.use([node for node in self.nodes if node is not primary])

    def until_recovered(self):
        super().until_recovered()
        self.use(self.nodes)

    def test_logins_and_edits_work_on_each_node_through_failovers(self):
        self.numbers, self.confirmed_alone = itertools.count(), []
        self.failures_alone, self.done_on_replicas = collections.Counter(), 0
        self.make_machines()
        if (self.app / "install").exists():
            self.install()
        self.start()
        self.make_account(self.nodes[0])
        self.session = Browser(primary_of(self.nodes), APPLICATION_PORT)
        until_done(lambda: self.log_in(self.session))
        self.clients = Clients(self.nodes, self.write)
        self.suffer_faults()

        confirmed = self.clients.stop()
        print(f"while the clients paused: {len(self.confirmed_alone)} logins with an edit each,",
              f"{self.done_on_replicas} logins and edits committed by a replica;",
              f"failed attempts: {dict(self.failures_alone)}")
        self.assertGreater(self.done_on_replicas, 0)
        self.assert_none_is_lost(confirmed | set(self.confirmed_alone))
        self.assertEqual([node.lost() for node in self.nodes], [[]] * len(self.nodes))
