"""A GET that changes files.dir on a replica or across a handoff: the change lasts, or the request fails."""

import http.client
import os
import signal
import sys
from pathlib import Path

from support.case import main
from support.cluster import make_primary
from support.files import FilesCase, files_of, keeper_of
from support.node import CREATE, ROWS, WAL, insert, new_port, until
from support.proxied import PATIENT, Browser, later, listens, url

APP = Path(__file__).with_name("files_app.py")
LOG_OUT = "rm sessions/a"


def wait_for(path):
    return f"until test -e {path}; do sleep 0.05; done"


class Reads:
    """The cases for both ways to run a node."""

    def site(self, has_files=True, **proxy):
        self.primary, self.replica = nodes = self.nodes(start=False, shares=self.way == "serve")
        for node in nodes:
            node.proxy_port, node.app_port = new_port(), new_port()
            node.database = (node.files if self.way == "serve" else node.mount) / "app.db"
            node.configure(exec=f"{sys.executable} {APP} {node.app_port} {node.name} {node.files} {node.database}",
                           proxy={"addr": f":{node.proxy_port}", "target": f"127.0.0.1:{node.app_port}",
                                  "db": "app.db", **PATIENT, **proxy}, **{"replica-writes": "forward"})
        if has_files:
            (self.primary.files / "sessions").mkdir()
            for name in "abc":
                (self.primary.files / "sessions" / name).write_text("in")
        self.started(nodes)
        self.primary.sql(self.primary.database, WAL, CREATE)
        self.sync(self.primary)
        self.replica.reach(self.primary, "app.db")
        for node in nodes:
            until(lambda node=node: listens(node.app_port))
        until(lambda: not has_files or self.content(self.replica, "sessions/c"))
        self.until_local()

    def get(self, path="/", browser=None, **query):
        return (browser or Browser()).ask(self.replica, url(path, **query))

    def until_local(self):
        until(lambda: self.get().node == self.replica.name)

    def until_everywhere(self, name, content):
        self.assertEqual(self.content(self.primary, name), content)
        until(lambda: self.content(self.replica, name) == content)

    def lose_primary(self):
        self.primary.stop()
        until(lambda: not self.replica.status()["primary"]["connected"])

    def count_rows(self):
        return len(self.primary.sql(self.primary.database, ROWS))

    def begin(self, node, **query):
        """A response of which only the head has come."""
        client = http.client.HTTPConnection("127.0.0.1", node.proxy_port)
        self.addCleanup(client.close)
        client.request("GET", url("/", **query))
        return client.getresponse()

    def hand_off(self):
        make_primary(self.replica)
        self.primary, self.replica = self.replica, self.primary
        until(lambda: self.replica.status()["primary"]["connected"])

    def test_a_response_outlasts_a_handoff(self):
        self.site()
        for number, framing in enumerate([{}, {"stream": 1}]):
            end = self.top / f"end{number}"
            response = self.begin(self.primary, late=wait_for(end), **framing)
            self.primary.sql(self.primary.database, insert(number))  # no response has confirmed it
            self.hand_off()
            end.touch()
            self.assertEqual(len(response.read()), 100)

    def test_one_that_has_committed_before_a_handoff_runs_once(self):
        self.site()
        end, former = self.top / "end", self.primary
        response = later(Browser().ask, former, url("/", commit=1, do=wait_for(end)))
        until(self.count_rows)
        self.hand_off()
        end.touch()
        self.assertEqual((response.result().status, response.result().node, self.count_rows()), (200, former.name, 1))

    def test_a_change_after_a_handoff_lasts_or_fails(self):
        self.site()
        began, end = self.top / "began", self.top / "end"
        unanswered = later(Browser().ask, self.primary, url("/", do=f"touch {began}; {wait_for(end)}; {LOG_OUT}"))
        answered = self.begin(self.primary, late=f"{wait_for(end)}; rm sessions/b")
        until(began.exists)
        self.hand_off()
        end.touch()
        self.assertRaises((http.client.IncompleteRead, ConnectionResetError), answered.read)
        self.assertEqual(unanswered.result().node, self.primary.name)
        self.until_everywhere("sessions/a", None)

    def test_its_changes_last(self):
        self.site()
        for query, name, content in (
            ({"do": LOG_OUT}, "sessions/a", None),
            ({"do": "printf no > sessions/b"}, "sessions/b", b"no"),
            ({"late": "printf late > sessions/c"}, "sessions/c", b"late"),
            ({"do": "mkdir -p new/deep; printf 1 > new/deep/d"}, "new/deep/d", b"1"),
            ({"do": "mv new/deep new/moved"}, "new/moved/d", b"1"),
            ({"do": "exec 3> open; printf 2 >&3; tail --pid=$PPID -f /dev/null > /dev/null &"}, "open", b"2"),
        ):
            browser = Browser()
            self.assertEqual(self.get(browser=browser, **query).node, self.primary.name, query)
            self.assertIn("__litefs", browser.cookies)
            if "late" in query:  # the cookie has left with the head, before that change
                self.until_everywhere(name, content)
            self.assertEqual(self.get(browser=browser, do=f"cat {name}").body.strip(), content or b"")
            self.until_everywhere(name, content)
            self.until_local()
        self.replica.until_logged("a file has changed on this replica")
        self.replica.until_logged("the reads under way get 502")

    def test_the_first_file_of_a_cluster_lasts(self):
        self.site(has_files=False)
        self.assertEqual(self.get(do="printf 1 > first").node, self.primary.name)
        self.until_everywhere("first", b"1")

    def test_one_that_has_also_committed_fails_and_is_forwarded_from_then_on(self):
        self.site()
        self.assertEqual(self.get("/count", commit=1).node, self.replica.name)
        response = self.get("/out", commit=1, do=LOG_OUT)
        self.assertEqual((response.status, self.count_rows()), (502, 2))
        self.assertIn("proxy.always-forward", response.text)
        response = self.get("/out", commit=1, do=LOG_OUT)
        self.assertEqual((response.node, self.count_rows()), (self.primary.name, 3))
        self.until_everywhere("sessions/a", None)
        self.assertEqual(self.get().node, self.replica.name)

    def test_without_a_primary_only_a_change_that_matters_fails(self):
        self.site(**{"primary-redirect-timeout": "100ms"})
        until(lambda: self.get(do="date +%N > visit") and "visit" in files_of(self.replica)["warning"])
        self.lose_primary()
        for script in "", "echo >> app.log", "touch page.cache", "date +%N > visit":
            self.assertEqual(self.get(do=script).node, self.replica.name, script)
        for script in [LOG_OUT] + ["printf no > sessions/b"] * 5:
            self.assertEqual(self.get(do=script).status, 503, script)
            until(lambda: self.content(self.replica, "sessions/a") == self.content(self.replica, "sessions/b") == b"in")


class OnPlainFiles(Reads, FilesCase):
    way = "serve"

    def test_a_log_keeps_reads_local_and_is_named(self):
        self.site()
        for _ in range(10):
            self.assertEqual(self.get(do="echo >> app.log", commit=1).node, self.replica.name)
        until(lambda: f'files.exclude: ["{self.replica.files}/app.log"]' in files_of(self.replica)["warning"])
        self.assertFalse(self.replica.logged("get 502"))

    def test_a_cache_fails_no_read_that_commits(self):
        self.site()
        for number in range(5):
            response = self.get(f"/{number}", do="touch page.cache", commit=1)
            self.assertEqual((response.status, self.count_rows()), (200, number + 1))

    def test_a_session_that_is_often_rewritten_is_no_cache(self):
        self.site()
        for number in range(5):
            self.get(do=f"printf {number} > sessions/a")
            self.until_everywhere("sessions/a", b"%d" % number)
            self.until_local()
        self.assertEqual(self.get("/out", do="printf out > sessions/a", commit=1).status, 502)

    def test_a_change_on_the_primary_is_seen_by_the_next_read_on_a_replica(self):
        self.site()
        os.kill(keeper := keeper_of(self.replica), signal.SIGSTOP)
        self.addCleanup(os.kill, keeper, signal.SIGCONT)
        browser = Browser()
        browser.ask(self.primary, url("/", do="printf out > sessions/a"))
        self.assertIn("__litefs_read", browser.cookies)
        self.assertEqual(self.get(browser=browser, do="cat sessions/a").body.strip(), b"out")

    def test_files_from_the_primary_keep_reads_local(self):
        self.site()
        for script in ("mkdir -p d/e; seq 1000000 > d/e/large", "echo >> d/e/large", "echo >> d/e/large", "mv d f",
                       "ln -s f link; chmod 600 sessions/a", "rm -r f link sessions/b; echo > f"):
            self.primary.spawn(["sh", "-ec", f"{script}; echo '{script}' > z"], cwd=self.primary.files).wait()
            while self.content(self.replica, "z") != self.content(self.primary, "z"):
                self.assertEqual(self.get().node, self.replica.name, script)
        self.assertFalse(self.replica.logged("a file has changed on this replica"))

    def test_no_read_waits_for_a_large_file(self):
        self.site()
        files = self.replica.files

        def is_answered_meanwhile():
            """On a busy machine the file may be placed before the request is sent."""
            with open(self.top / "large", "wb") as large:
                for _ in range(256):
                    large.write(bytes([1]) * (1 << 20))
            stamp = (self.top / "large").stat().st_mtime_ns
            (self.top / "large").rename(self.primary.files / str(stamp))
            until(lambda: any(files.glob(".litefs-*.tmp")) or (files / str(stamp)).exists())
            self.assertEqual(self.get().node, self.replica.name)
            was_placing = not (files / str(stamp)).exists()
            (self.primary.files / str(stamp)).unlink()
            return was_placing

        until(is_answered_meanwhile)

    def test_a_stream_begins_before_its_end_and_outlasts_the_changes_of_others(self):
        self.site()
        for script, node in ("", self.replica), ("rm sessions/b", self.primary):
            end = node.directory / "end"
            stream = self.begin(self.replica, stream=1, do=script, late=wait_for(end))
            self.assertEqual(self.get(do=f"echo > {node.name}").node, self.primary.name)
            end.touch()
            self.assertEqual((stream.headers["X-Node"], len(stream.read())), (node.name, 100))

    def test_each_of_many_log_outs_lasts(self):
        self.site()
        names = [f"sessions/{number}" for number in range(60)]
        for name in names:
            (self.primary.files / name).write_text("in")
        until(lambda: all(self.content(self.replica, name) for name in names))

        def log_out(some):
            for name in some:
                (self.primary.files / f"{name}.upload").write_text("new")
                self.assertEqual(self.get(do=f"rm {name}").node, self.primary.name)

        for user in [later(log_out, names[first::4]) for first in range(4)]:
            user.result()
        for name in names:
            self.until_everywhere(name, None)

    def test_a_removal_lasts_that_meets_a_new_version_from_the_primary(self):
        self.site()
        os.kill(keeper := keeper_of(self.replica), signal.SIGSTOP)
        self.put([self.primary], "sessions/a", b"renewed")
        log_out = later(lambda: self.get(do=LOG_OUT))
        until(lambda: self.content(self.replica, "sessions/a") is None)
        os.kill(keeper, signal.SIGCONT)
        self.assertEqual(log_out.result().node, self.primary.name)
        self.until_everywhere("sessions/a", None)

    def test_a_keeper_that_hangs_lets_no_change_pass(self):
        self.site()
        os.kill(keeper := keeper_of(self.replica), signal.SIGSTOP)
        self.assertEqual(self.get(do=LOG_OUT).node, self.primary.name)
        os.kill(keeper, signal.SIGKILL)
        self.until_everywhere("sessions/a", None)
        self.until_local()

    def test_no_application_hears_the_header_of_nodes(self):
        self.site()
        for node, script in (self.replica, ""), (self.primary, ""), (self.replica, LOG_OUT):
            response = Browser().ask(node, url("/", do=script), headers={"Litefs-Writes": "1"})
            self.assertEqual((response.headers["X-Heard"], "Set-Cookie" in response.headers), ("False", bool(script)))


class OnMounts(Reads, FilesCase):
    way = "mount"


main()
