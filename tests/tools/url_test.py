"""Commands that do the same with -url as on the node's machine, and the link of `litefs page`."""

import json
import subprocess
import urllib.parse

from support.case import main
from support.cluster import primary_of
from support.node import CREATE, LITEFS, insert, until
from support.secured import SecureCase


class Remote(SecureCase):
    def remote(self, node, command, *words, code=0):
        """Runs where no configuration is found."""
        done = subprocess.run([LITEFS, command, "-url", node.url, *words], cwd=self.top, capture_output=True, text=True)
        self.assertEqual(done.returncode, code, done.stderr)
        return (done.stdout or done.stderr).strip()

    def test_a_database_is_verified_deleted_and_undeleted(self):
        name = "-force a&b+%.db"
        for way in "mount", "serve":
            node = self.node().use(way).start()
            connection = self.connection(node, CREATE, insert(1), database=name)
            self.succeeds(node, "position", "--", name)
            self.assertIn(f"{name}: ok", self.remote(node, "verify"))
            self.assertIn("no database 'none'", self.remote(node, "verify", "none", code=1))
            connection.execute("SELECT * FROM t").fetchall()
            self.assertIn("open", self.remote(node, "delete", "--", name, code=1))
            connection.close()
            self.assertEqual(node.request(f"/delete?name={urllib.parse.quote(name)}%00x", "POST").status, 400)
            for words in ("--", name), ("-all",):
                self.assertEqual(self.remote(node, "delete", "--", name), f"deleted {name}")
                self.assertFalse((node.mount / name).exists())
                self.assertEqual(self.remote(node, "deleted"), node.output("deleted"))
                brought, = json.loads(self.remote(node, "undelete", "-json", *words))["databases"]
                self.assertEqual(brought["name"], name)
                node.until_rows([1], name)

    def test_a_node_that_will_not_run_a_command_says_why(self):
        node = self.node(http={"control": "none", "addr": "127.0.0.1:20202"}).start()
        node.url = "http://127.0.0.1:20202"
        for line in "verify", "delete a", "undelete a", "kept remove a", "cluster init":
            self.assertIn("http.control forbids", self.remote(node, *line.split(), code=1))
        guess = subprocess.run([LITEFS, "delete", "a"], cwd=self.top, capture_output=True, text=True)
        self.assertIn("no configuration file", guess.stderr)

    def test_members_are_listed_and_changed(self):
        nodes = self.cluster(3, "raft")
        leaving = next(node for node in nodes if node is not primary_of(nodes))
        nodes = [node for node in nodes if node is not leaving]
        self.assertIn(leaving.url, self.remote(nodes[0], "cluster", "list"))
        self.assertIn("not taken over HTTP", self.remote(nodes[0], "cluster", "recover", "-force", code=2))
        self.assertEqual(nodes[0].request("/cluster/change?action=recover", "POST").status, 400)
        leaving.stop()

        def is_removed():
            leaving.litefs("cluster", "remove", "-url", primary_of(nodes).url, leaving.url)
            members = json.loads(self.remote(nodes[0], "cluster", "list", "-json"))["lease"]["members"]
            return {member["url"] for member in members} == {node.url for node in nodes}
        until(is_removed)

    def test_the_link_to_the_page_shows_the_status_for_a_while_and_reaches_no_data(self):
        plain = self.node().start()
        self.assertEqual({plain.output("page"), self.remote(plain, "page")}, {plain.url + "/"})
        node, = self.secure_cluster(1)

        def token(*flags):
            address, _, text = node.output("page", *flags).partition("#token=")
            self.assertEqual(address, f"https://127.0.0.1:{node.port}/")
            return urllib.parse.unquote(text)

        for flags in (), ("-data", node.data), ("-url", node.url):
            self.assertEqual(node.https("/overview", token(*flags)).status, 200)
        self.assertEqual(node.https("/promote", token(), "POST").status, 403)
        for path in "/export?name=app.db", "/kept/export?id=1", "/databases/app.db/changes":
            self.assertEqual(node.https(path, token()).status, 403, path)
        self.assertTrue(json.loads(node.output("page", "-json"))["expires"])
        brief = token("-expires", "1ms")
        until(lambda: node.https("/overview", brief).status == 401)
        self.assertIn("needs a token", self.remote(node, "page", code=1))
        self.assertEqual([node.litefs("page", "-expires", life).returncode for life in ("0s", "25h")], [2, 2])


main()
