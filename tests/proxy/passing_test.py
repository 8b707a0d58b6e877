"""What passes through the proxy, and what does not: HTTP's forms, tunnels, broken applications, limits of time."""

import contextlib
import hashlib
import http.client
import json
import random
import re
import socket

from support.case import main
from support.node import until
from support.proxied import APPS, ProxyCase, WebSocket, ask, later, read_to_end, response_of, seen, url


class Passing(ProxyCase):
    def test_bodies_and_headers_arrive_whole_directly_and_forwarded(self):
        for node in self.proxied(2):
            for size in 0, 1, 65536, 65537, 3_000_000:
                body = random.Random(size).randbytes(size)
                for sent in body, iter([body[:7], body[7:]]):
                    got = json.loads(ask(node, "/a%20b?c=d", "PUT", sent).body)
                    self.assertEqual((got["method"], got["url"], got["md5"]),
                                     ("PUT", "/a%20b?c=d", hashlib.md5(body).hexdigest()))
            sent = {"Host": "shop", "X-Forwarded-For": "10.0.0.1", "X-Forwarded-Proto": "https", "Cookie": "a=b",
                    "Connection": "secret, content-length, host", "Secret": "1", "Keep-Alive": "5"}
            self.assertEqual(json.loads(ask(node, "/", "POST", b"abc", sent).body)["headers"], {
                "host": "shop", "cookie": "a=b", "accept-encoding": "identity", "content-length": "3",
                "connection": "close",
                "x-forwarded-for": "10.0.0.1, 127.0.0.1", "x-forwarded-host": "shop", "x-forwarded-proto": "https"})

    def test_a_client_that_expects_100_gets_it_and_an_early_answer_comes_before_the_body(self):
        for node in self.proxied(2):
            for size in 5, 100_000:
                client = self.connect(node)
                client.sendall(b"POST / HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: %d\r\n\r\n" % size)
                self.assertEqual(client.recv(25, socket.MSG_WAITALL), b"HTTP/1.1 100 Continue\r\n\r\n")
                client.sendall(bytes(size))
                self.assertEqual(json.load(response_of(client))["bytes"], size)
            answer = read_to_end(self.connect(node, b"POST /refuse HTTP/1.1\r\nContent-Length: 9999999\r\n\r\nabc"))
            self.assertRegex(answer, b"(?s)^HTTP/1.1 413 .*Connection: close.*too large")

    def test_the_application_decides_whether_a_client_that_asks_first_sends_its_body(self):
        for node in self.proxied(2):
            head = b"POST %s HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n"
            # An application that is slow to refuse is taken for one that knows no Expect.
            until(lambda: self.connect(node, head % b"/refuse").recv(12, socket.MSG_WAITALL) == b"HTTP/1.1 413")
            client = self.connect(node, head % b"/mute")
            self.assertEqual(client.recv(25, socket.MSG_WAITALL), b"HTTP/1.1 100 Continue\r\n\r\n")
            client.sendall(bytes(5))
            got = json.load(response_of(client))
            self.assertEqual((got["bytes"], [name for name in got["headers"] if "litefs" in name]), (5, []))

    def test_rare_forms_of_http_pass(self):
        _, replica = self.proxied(2)
        got = json.load(response_of(self.connect(replica, "PUT http://u:p@b/?q=café HTTP/1.1\r\n\r\n".encode())))
        self.assertEqual((got["url"], got["headers"]["host"]), ("/?q=caf%C3%A9", "b"))
        for lengths in "Content-Length: 2\t", "Content-Length: 2\r\ncontent-length:2":
            self.assertEqual(ask(replica, url("/raw", text=f"HTTP/1.1 200 OK\r\n{lengths}\r\n\r\nabc")).text, "ab")
        text = "HTTP/1.1 426 No\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nContent-Length: 0\r\n\r\n"
        response = ask(replica, url("/raw", text=text), "POST")
        self.assertEqual((response.headers["Upgrade"], response.headers["Connection"]), ("websocket", "Upgrade"))

    def test_requests_that_are_sent_ahead_are_answered_in_order(self):
        _, replica = self.proxied(2)
        four = (b"GET /%d HTTP/1.1\r\n\r\nHEAD / HTTP/1.1\r\n\r\nPOST /%d HTTP/1.1\r\nContent-Length: 500\r\n\r\n" +
                bytes(500) + b"GET /litefs/health HTTP/1.0\r\nConnection: keep-alive\r\n\r\n")
        client = self.connect(replica)
        requests = b"".join(four % (i, i + 1) for i in range(0, 100, 2))
        later(client.sendall, requests + b"GET /download?mib=1 HTTP/1.0\r\n\r\n")
        answers = read_to_end(client)
        self.assertEqual([int(number) for number in re.findall(rb'"url":"/(\d+)', answers)], list(range(100)))
        self.assertEqual(answers.count(b"HTTP/1.1 "), 201)
        self.assertTrue(answers.endswith(b"Connection: close\r\n\r\n" + bytes(1 << 20)))

    def test_websockets_and_events_pass_at_once_and_end_with_either_side(self):
        primary, replica = self.proxied(2, {"always-forward": ["/chat"]})
        for node, path, method in (replica, "/socket", b"GET"), (primary, "/chat", b"POST"):
            tunnel = WebSocket(self.connect(replica), path)
            self.assertEqual((tunnel.node, tunnel.echo("hello")), (node.name, "hello"))
            tunnel.connection.close()
            with self.connect(replica, method + b" /events HTTP/1.1\r\n\r\n") as client, response_of(client) as events:
                for text in "one", "two":
                    ask(node, url("/tell", text=text))
                    self.assertEqual(events.read(11).decode(), f"data: {text}\n\n")
            until(lambda: seen(node, "closed") == 2)
        h2c = ask(replica, "/", headers={"Connection": "Upgrade", "Upgrade": "h2c"})
        self.assertNotIn("upgrade", json.loads(h2c.body)["headers"])
        tunnel = WebSocket(self.connect(replica), "/chat")
        primary.app.kill()
        self.assertEqual(read_to_end(tunnel.connection), b"")

    def test_a_broken_answer_is_never_passed_on_as_a_whole_one(self):
        primary, replica = self.proxied(2)
        for method in "GET", "POST":
            def answer(text):
                return ask(replica, url("/raw", text=text), method)

            self.assertEqual(answer("HTTP/1.0 200 OK\r\n\r\nuntil the end").text, "until the end")
            self.assertEqual(answer("HTTP/1.0 421 No\r\nLitefs-Not-Primary: 1\r\n\r\n").status, 421)
            for text in "", "nonsense", "HTTP/1.1 101 Up\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\n":
                self.assertEqual(answer(text).status, 502)
            for rest in "Content-Length: 9\r\n\r\nabc", "Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n":
                # The proxy may see the break before it has begun to answer.
                with contextlib.suppress(http.client.HTTPException, ConnectionError):
                    self.assertEqual(answer("HTTP/1.1 200 OK\r\n" + rest).status, 502)
            self.assertEqual(answer("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\naHTTP/1.1 500 Extra\r\n").text, "a")
            self.assertEqual(ask(replica, "/cached", method).text, "cached\n")
        self.assertEqual(seen(primary, "/raw"), 8)

    def test_on_a_connection_that_the_application_closes_only_a_read_is_repeated(self):
        node, = self.proxied(1)
        while not seen(node, "dropped"):
            self.assertEqual(ask(node, "/stale").status, 200)
        while seen(node, "dropped") == 1:
            before, response = seen(node, "/stale"), ask(node, "/stale", "POST")
        self.assertEqual((response.status, seen(node, "/stale")), (502, before + 1))
        self.assertIn("may have been carried out", response.text)

    def test_no_client_gets_a_connection_on_which_another_has_sent_a_body(self):
        node, = self.proxied(1)
        for size in 3, 100_000:
            ask(node, "/", "POST", bytes(size))
            self.assertEqual(ask(node, "/stale", "POST").status, 200)

    def test_a_connection_that_has_carried_a_body_is_kept_for_the_same_user_after_a_success(self):
        def post(client, path=b"/served", more=b""):
            client.sendall(b"POST %s HTTP/1.1\r\n%sContent-Length: 1\r\n\r\nx" % (path, more))
            return response_of(client).read()

        def keep(client):
            until(lambda: int(post(client)) > 2)  # an idle connection is kept for a second only

        for node in self.proxied(2):
            own, other = self.connect(node), self.connect(node)
            keep(own)
            self.assertEqual([post(other, more=b"Litefs-Client: 1\r\n") for _ in range(2)], [b"1", b"1"])
            for more in b"Cookie: user=2\r\n", b"X-Forwarded-For: 10.0.0.2\r\n", b"Authorization: Basic Mg==\r\n":
                keep(own)
                self.assertEqual(post(own, more=more), b"1")
            keep(own)
            post(own, b"/refuse")
            self.assertEqual(post(own), b"1")
            # The application has read it, so a browser must not see a close, after which it would send it again.
            self.assertIn(b"may have been carried out", until(lambda: post(own, b"/stale")))

    def test_a_request_that_the_application_has_not_read_is_left_to_the_client(self):
        node, = self.proxied(1)
        with self.assertRaises(ConnectionError):  # as without a proxy, and not as a 502
            client = self.connect(node)
            for _ in range(2):
                client.sendall(b"GET /cached HTTP/1.1\r\n\r\n")
                response_of(client).read()
            while True:
                for path in b"/deaf", b"/cached":
                    client.sendall(b"POST %s HTTP/1.1\r\nContent-Length: 1\r\n\r\nx" % path)
                    self.assertEqual((response := response_of(client)).status, 200, response.read())

    def test_an_early_success_gets_the_body_that_the_client_has_held_back(self):
        for node in self.proxied(2):
            client = self.connect(node, b"POST /early HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n")
            response = response_of(client)
            client.sendall(b"hello")
            self.assertEqual(response.read(), b"hello")

    def test_only_a_named_balancer_speaks_for_its_visitors(self):
        for balancers, wanted in ([], "10.0.0.7, 127.0.0.1"), (["10.1.0.0/16", "::1", "127.0.0.0/9"], "10.0.0.7"):
            for node in self.proxied(2, {"balancers": balancers}):
                response = ask(node, "/", "POST", headers={"X-Forwarded-For": "10.0.0.7"})
                self.assertEqual(json.loads(response.body)["headers"]["x-forwarded-for"], wanted)
        self.assertEqual(json.loads(ask(node, "/", "POST", b"x").body)["headers"]["x-forwarded-for"], "127.0.0.1")
        self.assertNotIn("x-forwarded-proto", ask(node, "/", headers={"X-Forwarded-Ssl": "on"}).text)
        node.until_logged("a load balancer sets no X-Forwarded-For")

    def test_a_probe_reaches_its_own_node_by_a_header_and_a_form_does_not(self):
        primary, replica = self.proxied(2, {"always-forward": ["/"]})
        self.assertEqual([ask(replica, "/", method, headers={"Litefs-Local": "1"}).node for method in ("GET", "POST")],
                         [replica.name, primary.name])
        self.assertEqual(ask(replica, "/", headers={"Litefs-Local": "1", "X-Forwarded-For": "::2"}).node, primary.name)

    def test_the_application_may_listen_on_a_socket_in_a_directory(self):
        node, = self.proxied(1, {"target": f"unix:{self.top}/app.sock"}, app=None)
        self.assertEqual(ask(node, "/litefs/health").status, 503)
        app = node.spawn(["node", APPS / "app.js", self.top / "app.sock", node.name, node.mount])
        self.addCleanup(app.wait)
        self.addCleanup(app.kill)
        until(lambda: int(ask(node, "/served").text) > 1)
        until(lambda: ask(node, "/litefs/health").status == 200)
        self.assertRegex(node.litefs("doctor").stdout, "app.sock takes connections")

    def test_a_client_that_has_gone_unseen_makes_room(self):
        node, = self.proxied(1, {"max-connections": 1})
        with self.connect(node, b"GET /hang HTTP/1.1\r\n\r\n" + bytes(30_000)):
            until(lambda: seen(node, "/hang"))
        until(lambda: self.serves(node))

    def test_a_request_waits_for_an_application_that_starts(self):
        node, = self.proxied(1, app=None)
        waiting = later(ask, node, "/cached", "POST")
        node.until_logged("waits for the application")
        self.start_apps([node])
        self.assertEqual(waiting.result().text, "cached\n")

    def test_what_is_malformed_reaches_no_application(self):
        node, = self.proxied(1)
        for status, headers in ((400, b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n"), (400, b"A: b\r\n c\r\n"),
                                (501, b"Transfer-Encoding: gzip, chunked\r\n"), (431, b"A: b\r\n" * 300)):
            client = self.connect(node, b"POST /bad HTTP/1.1\r\n" + headers + b"\r\nGET /bad HTTP/1.1\r\n\r\n")
            self.assertEqual(re.findall(rb"HTTP/1.1 (\d+)", read_to_end(client)), [b"%d" % status])
        self.assertEqual(seen(node, "/bad"), 0)

    def test_each_limit_of_time_ends_its_wait(self):
        for key, sent, answer in (("read-header", b"GET / HT", b"^(HTTP/1.1 408|$)"),
                                  ("read", b"POST / HTTP/1.1\r\nContent-Length: 5\r\n\r\nab", b"^HTTP/1.1 408"),
                                  ("write", b"GET / HTTP/1.1\r\n\r\n", b"^HTTP/1.1 504"),
                                  ("target", b"GET / HTTP/1.0\r\n\r\n", b"^HTTP/1.1 502"),
                                  ("idle", b"GET /litefs/health HTTP/1.1\r\n\r\n", b" not listening\n$")):
            node, = self.proxied(1, {key + "-timeout": "100ms"}, app=None)
            self.assertRegex(read_to_end(self.connect(node, sent)), answer)

    def test_at_the_limit_idle_clients_make_room_and_those_that_are_served_do_not(self):
        node, = self.proxied(1, {"max-connections": 2})
        tunnels = [WebSocket(self.connect(node))]
        idle = self.connect(node, b"GET / HT")
        tunnels.append(WebSocket(self.connect(node)))
        self.assertEqual(read_to_end(idle), b"")
        self.assertRegex(read_to_end(self.connect(node)), b"^HTTP/1.1 503")
        self.assertEqual([tunnel.echo("here") for tunnel in tunnels], ["here", "here"])
        node.stop()
        self.assertEqual(read_to_end(tunnels[0].connection), b"")

    def test_a_proxy_that_cannot_work_fails_the_start(self):
        taken = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for keys, why in (({"addr": f"127.0.0.1:{taken}"}, "proxy.addr: .* another process has this port"),
                          ({"addr": ":80", "target": "localhost:80"}, "proxy.target: is the proxy itself"),
                          ({"addr": ""}, "proxy.addr: is missing"), ({"db": []}, "proxy.db: is missing"),
                          ({"db": "/else/app.db"}, "is not in fuse.dir"), ({"max-connections": 0}, "a number above 0")):
            node, = self.proxied(1, keys, app=None, start=False)
            self.assertNotEqual(node.start(wait=False).end(), 0)
            self.assertRegex(node.log.read_text(), why)


main()
