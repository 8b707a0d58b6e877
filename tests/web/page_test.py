"""The page at /, in Chromium, against real nodes. LITEFS_DATABASES says how many make a long list."""

import base64
import contextlib
import hashlib
import json
import os
import random
import re
import shlex
import signal
import sqlite3
import subprocess
import tempfile
import time
from pathlib import Path

from browser import SHOTS, Browser
from support import openapi
from support.case import Case, main
from support.cluster import patient, primary_of, start_all
from support.node import until
from support.secured import Authority, SecureCase, new_secret

DATABASES = int(os.environ.get("LITEFS_DATABASES", 100))
TABLE, ROW = "CREATE TABLE IF NOT EXISTS t(x)", "INSERT INTO t VALUES(randomblob(500))"
NAMES = "#rows [data-part=name]"


def write(nodes):
    """Some commits, unless the primary changes just now."""
    name = random.choice(["orders.db", "sessions.db", "users.db"])
    with contextlib.suppress(sqlite3.OperationalError):
        primary_of(nodes).sql(name, TABLE, *[ROW] * random.randint(1, 9))


def fill_graphs(nodes):
    """For screenshots only."""
    for _ in range(50 if SHOTS else 0):
        write(nodes)
        time.sleep(0.2)


class Page(Case):
    @classmethod
    def setUpClass(cls):
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def open(self, node):
        self.browser.emulate()
        self.browser.open(node.url)
        self.addCleanup(self.browser.open, "about:blank")
        self.browser.shows("#link", "Live")
        return self.browser

    def check_fits_a_phone(self, name, scheme="light"):
        self.browser.emulate(360, scheme)
        until(lambda: self.browser.value("document.documentElement.clientWidth") == 360)
        self.assertEqual(self.browser.value("document.body.scrollWidth"), 360)
        self.browser.shot(name)
        self.browser.emulate()

    def test_commits_are_shown_and_so_is_a_replica_that_is_down(self):
        primary, _, replica = nodes = self.cluster(3)
        page = self.open(primary)
        page.shows("#no-rows", "No databases yet")
        page.shows("#nodes li", "node2 replica Up to date")
        page.shot("empty")
        until(lambda: write(nodes) or (page.texts("#commits li") and page.texts("figure strong")[0] not in "–0"))
        primary.sql("orders.db", TABLE, ROW)
        page.shows("#rows tr", "orders.db ready " + primary.position("orders.db")[10:])
        fill_graphs(nodes)
        page.shot("primary")
        replica.kill()
        page.shows("#nodes li", "node2 down node2 is not connected: it is down, or cut off")
        page.shows("#notices li", "On node0, node2 is not connected")
        page.shows("#events li", "node2 is not connected")
        fill_graphs(nodes)
        page.shot("replica-down")
        self.check_fits_a_phone("phone-dark", "dark")
        self.assertEqual([url for url in page.urls if not url.startswith(("http://127.0.0.1:", "data:", "about:"))], [])
        self.open(primary).shows("#nodes li", f":{replica.port} replica Not connected any more")
        replica.start()
        page.shows("#events li", "node2 has connected")
        until(lambda: len(page.texts("#nodes li")) == 3 and not page.texts("#notices li"))

    def test_the_graphs_begin_with_what_came_before_the_page(self):
        primary, replica = nodes = self.cluster(2)

        def has_commits_in_history(node, key):
            counts = [past[key]["count"] for past in json.loads(node.request("/overview?history=1").body)["history"]]
            return len(set(counts)) > 2

        until(lambda: write(nodes) or (has_commits_in_history(primary, "commit")
                                       and has_commits_in_history(replica, "visible")))
        for node in nodes:
            openapi.check("GET", "/overview", node.request("/overview?history=1"))
            page = self.open(node)
            self.assertNotIn("at most 0 in", page.value("document.querySelector('figure svg').ariaLabel"))
            self.assertIn("L", page.value("document.querySelectorAll('[data-part=line]')[1].getAttribute('d')"))
            page.shot("history-" + node.name)

    def test_nodes_are_grouped_by_region_and_a_read_replica_may_leave(self):
        voters = patient(self.cluster(1, "raft", start=False))
        primary, = start_all([node.configure(lease={"region": "ams"}) for node in voters])
        lease = {"type": "raft", "raft": primary.config["lease"]["raft"], "candidate": False, "region": "syd"}
        relay, fed = self.node(lease=lease).start(), self.node(lease={**lease, "databases": ["a.db"]}).start()
        page = self.open(primary)
        page.shows("#nodes li", f"{fed.name} read replica Follows the primary from {relay.name} · round trip")
        self.assertEqual(page.texts("#nodes h3"), ["ams", "syd"])
        page.shot("regions")
        fed.kill()
        relay.kill()
        until(lambda: len(page.texts("#nodes li")) == 1 and not page.texts("#notices li"))

    def test_a_failover_is_followed(self):
        nodes = self.cluster(3, "raft")
        old = primary_of(nodes)
        watched, third = [node for node in nodes if node is not old]
        page = self.open(watched)
        page.emulate(scheme="dark")
        fill_graphs(nodes)
        until(lambda: all(any(text.startswith(node.name) for text in page.texts("#nodes li")) for node in nodes))
        # Without a majority the failover lasts until the page has shown it.
        third.kill()
        old.kill()
        until(lambda: watched.status().get("role") == "replica")
        page.shows("#notices li:first-child", "Outage: clients are not served")
        page.shows("#notices li:nth-child(2)", "this node reaches no primary")
        for dead in old, third:
            page.shows("#nodes li", f"{dead.name} Not reached")
        self.assertEqual((watched.litefs("status").returncode, page.value("document.title")[:8]), (4, "⚠ Outage"))
        page.shot("failover-during")
        third.start(wait=False)
        old.start(wait=False)
        until(lambda: any(text.startswith(primary_of(nodes).name + " primary") for text in page.texts("#nodes li")))
        until(lambda: page.value("document.querySelector('[data-part=marks]').getAttribute('d')"))
        self.assertRegex(" ".join(page.texts("#events li")), "is the primary.*No primary is reached")
        until(lambda: len(page.texts("#nodes li")) == 3)
        until(lambda: all(node.is_ready() for node in nodes) and "Outage" not in page.value("document.title"))
        fill_graphs(nodes)
        page.shot("failover-after")

    def test_a_crash_loop_and_a_failover_are_explained_on_another_node(self):
        broken = self.top / "broken"
        script = f"test -e {broken} || exec sleep 1h; echo 'cannot read <img src=x>' >&2; exit 7"
        nodes = self.cluster(3, "raft", exec=[{"cmd": shlex.join(["sh", "-c", script]), "if-primary": True,
                                               "restart": "always", "restart-delay": "10ms"}], start=False)
        for node in nodes:
            node.config["lease"]["raft"]["election-timeout"] = "10s"  # the witness tells of the kill
        start_all(nodes)
        watched = self.node(lease={**nodes[0].config["lease"], "hostname": "watched", "candidate": False})
        page = self.open(watched.configure(lease={"advertise-url": watched.url}).start())
        old = until(lambda: f"{(node := primary_of(nodes)).name}: running" in str(page.texts("#runs li")) and node)
        until(lambda: all(len(node.status()["nodes"]) == 4 for node in nodes))
        old.kill()
        page.shows("#timeline li", f"in place of {old.name}")
        until(lambda: [run for run in page.texts("#runs li") if ": running" in run and not run.startswith(old.name)])
        page.shows("#nodes li", f"{old.name} down")
        broken.touch()
        nodes.remove(old)
        until(lambda: "exited with code 7" in primary_of(nodes).litefs("app", "restart").stderr)
        until(lambda: re.match("Outage.*keeps failing.*is not connected", " ".join(page.texts("#notices li"))))
        page.shows("#runs li", "the application exited with code 7")
        page.shows("#runs pre", "cannot read <img src=x>")
        self.assertEqual(page.value("document.images.length"), 0)
        page.shot("crash-loop")
        self.check_fits_a_phone("phone-crash-loop")
        for node in nodes:
            node.end(signal.SIGTERM)

    def test_a_node_that_hangs_or_has_gone_is_said_to_be_unreachable(self):
        node = self.node().start()
        node.sql("app.db", TABLE)
        page = self.open(node)
        node.process.send_signal(signal.SIGSTOP)
        page.shows("#notices li", "This node cannot be reached. It does not answer in time.")
        node.kill()
        page.shows("#notices li", "The connection fails.")
        self.assertEqual((page.texts("#link"), page.texts(NAMES)), (["Offline"], ["app.db"]))
        page.shot("unreachable")
        node.start()
        page.shows("#events li", "node0 answers again")
        until(lambda: node.sql("app.db", ROW) or page.texts("#commits li"))

    def test_the_keyboard_finds_one_of_many_databases(self):
        node = self.node().start()
        names = [f"tenant-{i:05}.db" for i in range(DATABASES)]
        for name in names:
            node.sql(name, "PRAGMA synchronous=off", TABLE)
        node.sql(names[42], *[ROW] * 20)
        self.assertLess(len(node.request("/overview").body), 10_000)
        page = self.open(node)
        self.assertEqual(page.texts("#range"), [f"1–15 of {DATABASES:,}"])
        page.tab_to("#next")
        page.press("Enter")
        until(lambda: page.texts(NAMES) == names[15:30])
        page.tab_to("[data-sort=-size]")
        page.press("Enter")
        until(lambda: page.texts(NAMES) == [names[42], *names[:14]])
        page.shot("many")
        page.tab_to(NAMES)
        node.sql(names[42], ROW)
        page.shows("#rows tr", node.position(names[42])[10:])
        self.assertEqual(page.value("document.activeElement.textContent"), names[42])
        page.press(*"/00077")
        until(lambda: page.texts(NAMES) == [names[77]])
        page.press("x")
        page.shows("#no-rows", "No database has such a name")

    def test_the_keyboard_pauses_and_chooses_dark_or_light(self):
        page = self.open(self.node().start())

        def is_dark():
            return page.value(r"getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 128")

        self.assertFalse(is_dark())
        page.emulate(scheme="dark")
        until(is_dark)
        page.tab_to("#pause")
        page.press("Enter")
        page.shows("#link", "Paused")
        page.press("Enter")
        page.shows("#link", "Live")
        page.press("Tab", "Enter")
        until(lambda: not is_dark())
        page.press("Tab", "ArrowLeft")
        page.shows("[data-part=to]", ":")

    def test_the_chosen_moment_of_a_graph_outlasts_a_pause(self):
        page = self.open(self.node().start())

        def await_answers(count):
            """The page asks again only after it has shown an answer."""
            asked = len(page.urls)
            until(lambda: page.value("true") and sum("/overview" in url for url in page.urls[asked:]) > count)
        await_answers(2)
        page.tab_to("#charts *")
        page.press("ArrowLeft")
        page.value("document.querySelector('#pause').click();" * 2)  # the focus stays on the graph
        await_answers(1)
        self.assertIn(":", page.texts("[data-part=to]")[0])

    def test_a_lost_state_is_shown_and_names_are_never_markup(self):
        name, host = "<img src=x onerror=alert('1')>" + "w" * 60 + ".db", "<i>new"
        old, new = self.cluster(2)
        old.sql(name, TABLE)
        new.reach(old, name)
        new.stop()
        old.sql(name, ROW)
        old.stop()
        new.configure(lease={"primary-wait": "0", "hostname": host}).start()
        self.assertEqual(new.litefs("promote", "--force", "-data", new.data).stderr, "")
        new.sql(name, ROW)
        page = self.open(old.start())
        page.shows("#notices li", "1 lost state")
        for selector, words in (("#lost li", name), (NAMES, name), ("#nodes li", host)):
            page.shows(selector, words)
        self.assertEqual(page.value("document.querySelectorAll('img, i').length"), 0)
        page.shot("lost")
        self.check_fits_a_phone("phone-light")
        *command, file = shlex.split(page.texts("#lost code")[0])
        self.assertEqual(old.litefs(*command[1:], self.top / file, "-data", old.data).returncode, 0)
        openapi.check("GET", "/overview", old.request("/overview"))
        self.assertIn("\nlitefs_lost_states 1\n", old.request("/metrics").text)
        self.assertIn("default-src 'none'", old.request("/").getheader("Content-Security-Policy"))

    def test_the_backup_is_shown_and_its_error_is_never_markup(self):
        self.open(self.node().start()).shows("#backup", "No backup is configured.")
        store = self.top / "<img src=x>"
        store.touch()
        node = self.node(backup={"url": f"file://{store}"}).start()
        node.sql("orders.db", TABLE)
        page = self.open(node)
        page.shows("#notices li", "The backup fails:")
        page.shows("#backup-state", str(store))
        self.assertEqual(page.value("document.images.length"), 0)
        self.check_fits_a_phone("phone-backup")
        store.unlink()
        page.shows("#backup", "Up to date Lag 0 ms Last upload")
        self.assertEqual(page.texts("#notices li"), [])
        page.shot("backup")

    def test_recent_transactions_are_shown_and_tables_are_never_markup(self):
        self.open(self.node().start()).shows("#changes", "Name one in changes.databases")
        node = self.node(changes={"databases": ["*.db"]}).start()
        other, table = "z <i>&  #.db", "<img src=x>" + "w" * 60
        for name in ("orders.db", other):
            node.sql(name, TABLE, ROW, ROW)
            until(lambda: node.litefs("changes", name, "-no-follow").returncode == 0)
        node.sql("orders.db", "BEGIN", ROW, "UPDATE t SET x = 1 WHERE rowid = 1", "DELETE FROM t WHERE rowid = 2",
                 f"CREATE TABLE [{table}] AS SELECT * FROM t", "COMMIT")
        node.sql(other, "BEGIN", *[f"CREATE TABLE t{i} AS SELECT 1" for i in range(15)], "COMMIT")
        page = self.open(node)
        page.shows("#feed-state", "following")
        for words in (node.position("orders.db")[10:16], "t 1 inserted, 1 updated, 1 deleted", f"{table} 2 inserted"):
            page.shows("#transactions li:first-child", words)
        self.assertEqual(page.value("document.querySelectorAll('img, i').length"), 0)
        page.shot("changes")
        self.check_fits_a_phone("phone-changes", "dark")
        page.tab_to("#feeds")
        page.press("z")
        page.shows("#transactions li", "and 3 more tables")
        node.sql(other, "DELETE FROM t")
        page.shows("#transactions li:first-child", "t 2 deleted")
        node.sql(other, "BEGIN", "CREATE TABLE bad(x)", "CREATE INDEX i ON bad(x)", "PRAGMA writable_schema=ON",
                 "UPDATE sqlite_schema SET rootpage = rootpage + iif(name = 'i', -1, 1) WHERE tbl_name = 'bad'",
                 "COMMIT")
        page.shows("#feed-state", "stopped")
        page.shows("#notices li", "has stopped")

    def test_a_port_that_still_accepts_plain_connections_is_a_warning(self):
        node = self.node(security={"secret": new_secret(), "accept-plain": True})
        page = self.open(node.configure(http={"addr": f":{node.port}"}).start())
        page.shows("#notices li", "This node is not protected: anyone who reaches")

    def test_an_insecure_node_needs_no_signing_in(self):
        page = self.open(self.node(security={"insecure": True}).start())
        page.shows("#summary", "no TLS")
        self.assertEqual(page.texts("#sign-out, #sign-in"), [])
        page.shot("unprotected")


class SignIn(SecureCase):
    """The nodes share one certificate, whose key the browser is told to trust."""

    @classmethod
    def setUpClass(cls):
        cls.certificate = Authority(Path(tempfile.mkdtemp(), "authority")).issue("node", days=10)
        key = subprocess.check_output(["openssl", "pkey", "-pubout", "-outform", "DER", "-in",
                                       cls.certificate["key-file"]])
        key_hash = base64.b64encode(hashlib.sha256(key).digest()).decode()
        cls.page = Browser(f"--ignore-certificate-errors-spki-list={key_hash}")
        cls.addClassCleanup(cls.page.close)

    def secure_nodes(self, count):
        nodes = self.cluster(count, security={**self.certificate, "secret": self.secret}, changes={"databases": ["*"]})
        nodes[0].sql("orders.db", TABLE)
        self.page.emulate()
        self.addCleanup(self.page.open, "about:blank")
        return nodes

    def open(self, node):
        self.page.open(f"https://127.0.0.1:{node.port}/")

    def sign_in(self, token):
        until(lambda: self.page.value("document.activeElement.id") == "token")
        self.page.call("Input.insertText", text=token)
        self.page.press("Enter")

    def stored(self):
        return self.page.value("[Object.values(sessionStorage), localStorage.length, document.cookie]")

    def test_the_link_of_the_command_signs_in_and_leaves_no_token_in_the_address(self):
        node, = self.secure_nodes(1)
        self.page.open(node.output("page"))
        self.page.shows("#summary", "TLS with certificates")
        self.assertEqual(self.page.value("location.href"), f"https://127.0.0.1:{node.port}/")

    def test_a_token_opens_the_page_until_it_is_signed_out(self):
        primary, replica = self.secure_nodes(2)
        page, token = self.page, primary.token("read")
        self.open(primary)
        page.shows("#sign-in", "This node needs a token")
        page.shot("sign-in")
        self.sign_in(f" {token} ")
        page.shows("#summary", "TLS with certificates")
        page.shows("#notices li", "certificate expires in 10 d")
        until(lambda: primary.sql("orders.db", ROW) or page.texts("#commits li"))
        self.assertEqual(page.value("[...document.querySelectorAll('#nodes [href]')].map(link => link.href)"),
                         [f"https://127.0.0.1:{replica.port}/"])
        self.assertEqual(self.stored(), [[token], 0, ""])
        replica.stop()
        replica.config["security"] = {"secret": new_secret()}
        replica.start(wait=False)
        self.open(primary)
        page.shows("#notices li", "TLS fails: no TLS with 127.0.0.1")
        page.shows("#feeds", "orders.db")
        page.shot("signed-in")
        page.tab_to(NAMES)
        page.press("Enter")
        page.shows("#answer", primary.position("orders.db"))
        page.shot("answer")
        page.press("Enter")
        page.tab_to("#sign-out")
        page.press("Enter")
        page.shows("#link", "Signed out")
        self.assertEqual(self.stored(), [[], 0, ""])
        self.assertNotRegex(page.value("document.title + document.body.textContent"), "orders|node0")
        self.assertEqual([url for url in page.urls if token in url], [])

    def test_a_refused_token_is_explained_and_tried_only_once(self):
        node, = self.secure_nodes(1)
        page, token, metrics = self.page, node.token("read"), node.token("metrics")
        self.open(node)
        for refused, why in (("guess", "no token"), (metrics, "needs the role status"), ("\u2603", "That is no token"),
                             (node.token("read", "-expires", "1ms"), "has expired")):
            self.sign_in(refused)
            page.shows("#refusal", why)
        self.sign_in(token)
        page.shows(NAMES, "orders.db")
        node.output("token", "revoke", token)
        page.shows("#refusal", "has been revoked")
        page.shot("revoked")
        self.assertEqual((self.stored(), page.texts(NAMES)), ([[], 0, ""], []))
        asked = len(page.urls)
        # Timers fire in order, so a poll that was still planned would come first.
        page.value("document.dispatchEvent(new Event('visibilitychange'))")
        page.value("setTimeout(() => window.isLater = true, 1500)")
        until(lambda: page.value("window.isLater"))
        self.assertEqual(page.urls[asked:], [])

    def test_without_https_no_token_is_asked_for_or_sent(self):
        node, = self.secure_nodes(1)
        page, token = self.page, node.token("read")
        for _ in range(2):
            page.open(node.url)
            page.shows("#use-https", f"https://127.0.0.1:{node.port}/")
            self.assertEqual(page.texts("#sign-in"), [])
            page.value(f"sessionStorage.setItem('litefs token /', '{token}')")
        page.shot("use-https")
        self.assertIn("\nlitefs_login_failures_total 0\n", node.https("/metrics", token).text)


main()
