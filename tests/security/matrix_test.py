"""Who gets what from a node's port: each caller on each route, each peer with each message, and the proxy's clients."""

import collections
import contextlib
import ctypes
import hashlib
import hmac
import http.client
import itertools
import json
import os
import re
import socket
import ssl
import struct
import threading

from support import openapi, sandbox
from support.case import main
from support.node import LITEFS, TOP, new_port, request, until
from support.proxied import ProxyCase, later
from support.secured import Authority, SecureCase, credential_of, new_secret

DATABASE, CONTENT = "payroll.db", "what-the-boss-earns"
NAMES = f"{DATABASE}|{CONTENT}|node\\d"
ROLES = ("anyone", "metrics", "status", "read", "admin")
METHODS = ("GET", "HEAD", "POST", "DELETE", "PUT")
READS = {"GET": 200, "HEAD": 200}

# `answers` has the status of each method for a caller with the role. Any other method gets 405.
Route = collections.namedtuple("Route", "role answers query", defaults=[""])
ROUTES = {
    "/healthz": Route("anyone", READS),
    "/readyz": Route("anyone", READS),
    "/metrics": Route("metrics", READS),
    "/info": Route("status", READS),
    "/status": Route("status", READS),
    "/databases": Route("status", READS),
    "/databases/{name}": Route("status", READS),
    "/databases/{name}/wait": Route("status", READS, "?txid=1"),
    "/databases/{name}/changes": Route("read", {"GET": 404, "HEAD": 404, "POST": 404}, "?failing=true"),
    "/position": Route("read", READS, f"?name={DATABASE}"),
    "/changes": Route("status", READS),
    "/events": Route("status", READS),
    "/export": Route("read", READS, f"?name={DATABASE}"),
    "/overview": Route("status", READS),
    "/": Route("status", READS),
    "/page.css": Route("status", READS),
    "/page.js": Route("status", READS),
    "/openapi.json": Route("status", READS),
    "/promote": Route("admin", {"POST": 200}),
    "/handoff": Route("admin", {"POST": 500}, "?nodeID=nobody"),
    "/app": Route("admin", {"POST": 409}, "?action=restart"),
    "/import": Route("admin", {"POST": 200}, "?name=imported.db"),
    "/cluster": Route("status", READS),
    "/cluster/change": Route("admin", {"POST": 409}, "?action=init"),
    "/verify": Route("admin", {"POST": 200}),
    "/delete": Route("admin", {"POST": 404}, "?name=none.db"),
    "/undelete": Route("admin", {"POST": 404}, "?name=none.db"),
    "/erase": Route("admin", {"POST": 404}, "?name=none.db&force=true"),
    "/kept": Route("read", READS),
    "/kept/export": Route("read", {"GET": 404, "HEAD": 404}, "?id=none"),
    "/kept/import": Route("admin", {"POST": 200}, "?name=imported.db"),
    "/kept/continue": Route("admin", {"POST": 409}, "?name=imported.db&after=none"),
    "/kept/restore": Route("admin", {"POST": 404}, "?id=none"),
    "/kept/remove": Route("admin", {"POST": 404}, "?id=none"),
    "/backup": Route("read", {"GET": 404, "HEAD": 404}),
    "/backup/sync": Route("admin", {"POST": 404}),
    "/sync": Route("read", {**READS, "POST": 200}),
    "/tokens": Route("admin", {"POST": 200, "DELETE": 200}, "?role=admin&id=0123456789abcdef"),
    "/halt": Route("admin", {"POST": 501, "DELETE": 501}),
    "/tx": Route("admin", {"POST": 501}),
}
UNKNOWN_ROUTE = {"/nothing": Route("metrics", dict.fromkeys(METHODS, 404))}

# Failed logins are limited by address, so each connection comes from another one of the loopback network.
LOGINS_OF_CONNECTION = 15
_sources = (f"127.1.{number // 250}.{number % 250 + 1}" for number in itertools.count())


def plain(node):
    def connect():
        connection = socket.create_connection(("127.0.0.1", node.port), source_address=(next(_sources), 0))
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return connection
    return connect


def tls(node, protocol=None, certificate=None):
    context = node.trust()
    if protocol:
        context.set_alpn_protocols([protocol])
    if certificate:
        context.load_cert_chain(certificate["cert-file"], certificate["key-file"])
    return lambda: context.wrap_socket(plain(node)(), server_hostname="127.0.0.1")


def local(node):
    def connect():
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(str(node.data / "api.sock"))
        return connection
    return connect


def ask(connection, method, target, token=None, body=None):
    """Leaves the connection open. Of a stream it reads only the head."""
    client = http.client.HTTPConnection("127.0.0.1")
    client.sock = connection
    client.request(method, target, body, {"Authorization": f"Bearer {token}"} if token else {})
    with client.getresponse() as response:
        response.body = b"" if (target, response.status) == ("/events", 200) else response.read()
    response.text = response.body.decode(errors="replace")
    return response


def fill(node):
    node.sql(DATABASE, f"CREATE TABLE t AS SELECT '{CONTENT}'")


def rows_of_table():
    """The method, path and role of each row in the source of the node's table."""
    source = (TOP / "lib/web/api.cc").read_text()
    table = source[source.index("Api::kRoutes[] = {"):].partition("\n};")[0]
    routes = {name: route for name, *route in re.findall(
        r'struct (\w+) \{\s+static constexpr std::string_view kMethod = "(\w+)", kPath = "([^"]+)"',
        (TOP / "lib/web/operations.h").read_text())}
    rows = re.findall(r'\{"([A-Z]+)", "(/[^"]*)",\s+AccessRole::k(\w+)', table)
    typed = re.findall(r"operation<op::(\w+),[^(]+\(\s*AccessRole::k(\w+)", table)
    rows += [(*routes[name], role) for name, role in typed]
    assert len(rows) == table.count("AccessRole::")
    return [(method, path, role.lower()) for method, path, role in rows]


class Callers(SecureCase):
    def test_each_route_of_the_node_and_of_openapi_has_an_entry(self):
        self.assertEqual({row for row in rows_of_table() if not row[1].startswith("/local/")},
                         {(method, path.removesuffix("/wait"), one.role)
                          for path, one in ROUTES.items() for method in one.answers if method != "HEAD"})
        described = {(path, method.upper()): operation["security"]
                     for path, operations in openapi.DOCUMENT["paths"].items()
                     for method, operation in operations.items()}
        self.assertEqual(described, {(path, method): [] if one.role == "anyone" else [{"bearer": [one.role]}]
                                     for path, one in ROUTES.items() for method in one.answers if method != "HEAD"})

    def check_row(self, connect, token, role, why, database):
        cells, connection = itertools.product({**ROUTES, **UNKNOWN_ROUTE}.items(), METHODS), None
        for number, ((template, route), method) in enumerate(cells, 1):
            path, cell = template.replace("{name}", DATABASE), f"{method} {template}"
            connection = connection or self.enterContext(connect())
            body = database if cell in ("POST /import", "POST /kept/import", "POST /kept/continue") else None
            response = ask(connection, method, path + route.query, token, body)
            if response.will_close or body or path == "/events" or number % LOGINS_OF_CONNECTION == 0:
                connection.close()
                connection = None
            may = ROLES.index(role) >= ROLES.index(route.role)
            expected = route.answers.get(method, 405) if may else 401 if role == "anyone" else 403
            self.assertEqual(response.status, expected, f"{cell}: {response.text[:200]}")
            self.assertEqual("WWW-Authenticate" in response.headers, expected == 401, cell)
            self.assertNotIn("Set-Cookie", response.headers, cell)
            if template in ROUTES and method in route.answers and method != "HEAD":
                openapi.check(method, path, response)
            if not may or role == "anyone":
                self.assertNotRegex(f"{response.headers}{response.text}", f"{NAMES}|Litefs-", cell)
            if not may and method != "HEAD":
                is_page = cell == "GET /" and not token
                self.assertIn("<form" if is_page else why or f"needs the role {route.role}", response.text, cell)

    def test_each_caller_on_each_route_with_each_method(self):
        certificate = Authority(self.top / "authority").issue("node")
        node = self.node(security={**certificate, "secret": self.secret}).start()
        stranger = self.node(security={"secret": new_secret()}).start()
        fill(node)
        database, secure = (node.mount / DATABASE).read_bytes(), tls(node)
        admin, expired, revoked = node.token("admin"), node.token("admin", "-expires", "1ms"), node.token("admin")
        node.output("token", "revoke", revoked)
        until(lambda: node.https("/info", expired).status == 401)
        callers = {  # how it connects, its token, the role that this gives it, and what a 401 says
            "plain, no token": (plain(node), None, "anyone", "requires TLS and a token"),
            "plain, token": (plain(node), admin, "anyone", "has come without TLS"),
            "no token": (secure, None, "anyone", "this needs 'Authorization"),
            "garbage": (secure, "lfs1.admin.garbage", "anyone", "no token"),
            "another cluster's token": (secure, stranger.token("admin"), "anyone", "not of this cluster"),
            "expired": (secure, expired, "anyone", "has expired"),
            "revoked": (secure, revoked, "anyone", "has been revoked"),
            "a node's certificate": (tls(node, "litefs", certificate), None, "anyone", "this needs 'Authorization"),
            "metrics": (secure, node.token("metrics"), "metrics", None),
            "status": (secure, node.token("status"), "status", None),
            "read": (secure, node.token("read"), "read", None),
            "admin": (secure, admin, "admin", None),
            "local socket": (local(node), None, "admin", None),
        }

        def state():
            return sorted(os.listdir(node.mount)), (node.data / "tokens").read_text(), node.logged("token issued")

        for name, (connect, token, role, why) in callers.items():
            with self.subTest(name):
                before = state()
                self.check_row(connect, token, role, why, database)
                self.assertEqual(state() != before, role == "admin")

    def test_local_routes_exist_only_on_the_socket_and_not_for_web_pages(self):
        node = self.node(security={"secret": self.secret, "accept-plain": True}).start()
        fill(node)
        admin = node.token("admin")
        routes = [(method, f"{path}?name={DATABASE}") for method, path, _ in rows_of_table() if "/local/" in path]
        self.assertGreater(len(routes), 5)
        for method, target in routes:
            for connect, token in (plain(node), None), (tls(node), admin):
                with connect() as connection:
                    self.assertEqual(ask(connection, method, target, token).text, "404 page not found\n", target)
            with local(node)() as connection, connection.makefile() as answer:
                connection.sendall(f"{method} {target} HTTP/1.0\r\nOrigin: http://example.com\r\n\r\n".encode())
                self.assertIn(" 403 ", answer.readline(), target)

    def test_a_token_of_a_read_replica_holds_for_one_route_of_the_primary(self):
        node, = self.secure_cluster(1)
        fill(node)

        def token_of(secret, role):
            holder = self.node(security={"secret": credential_of(secret)})
            holder.configure(lease={"candidate": False}).write_config()
            return holder.token(role)

        def status(target, token, method="GET"):
            with tls(node)() as connection:
                return ask(connection, method, target, token).status

        token, position = token_of(self.secret, "read"), f"/position?name={DATABASE}"
        for template, route in ROUTES.items():
            for method in route.answers if route.role != "anyone" else ():
                self.assertEqual(status(template.replace("{name}", DATABASE) + route.query, token, method),
                                 200 if template == "/position" else 401, template)
        self.assertEqual(set(json.loads(node.https(position, token).text)), {"cluster_id", "position"})
        self.assertEqual(status(position, token_of(self.secret, "metrics")), 403)
        self.assertEqual(status(position, token_of(new_secret(), "read")), 401)
        node.output("token", "revoke", token)
        self.assertEqual(status(position, token), 401)

    def test_a_flood_of_logins_is_answered_as_openapi_says(self):
        node, = self.secure_cluster(1)
        with tls(node)() as connection:
            refused = until(lambda: [one for one in [ask(connection, "GET", "/info", "guess") for _ in range(30)]
                                     if one.status == 429])[0]
        openapi.check("GET", "/info", refused)
        self.assertEqual(refused.headers["Retry-After"], "1")

    def test_readyz_tells_a_stranger_no_names(self):
        primary, replica = self.secure_cluster(2)
        read, metrics, trust = primary.token("read"), primary.token("metrics"), primary.trust()

        def check(node, query, reason):
            until(lambda: reason in node.https("/readyz" + query, read, trust=trust).text)
            with_tls = [node.https("/readyz" + query, token, trust=trust) for token in (None, "guess", metrics)]
            for response in node.request("/readyz" + query), *with_tls:
                self.assertEqual((response.status, response.text), (503, "not ready\n"))

        check(replica, "?role=primary", "role is replica")
        primary.stop()
        check(replica, "?max-lag=1ms", "lag is")
        self.assertEqual(replica.request("/readyz?role=king").status, 400)


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def string(text):
    return varint(len(text)) + text.encode()


def sized(payload):
    return struct.pack("<I", len(payload)) + payload


def frame(kind, payload):
    return struct.pack("<IB", len(payload), kind) + payload


def page_hash(number, page):
    function = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    function.argtypes, function.restype = [ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64], ctypes.c_uint64
    return function(page, len(page), number)


PREFACES = {"kPreface": b"\xf1litefs\n", "kLeasePreface": b"\xf1lease1\n", "kPagesPreface": b"\xf1pages1\n",
            "kProxyPreface": b"\xf1proxy1\n", "kTokensPreface": b"\xf1token1\n",
            "kTimelinePreface": b"\xf1event1\n", "kErasePreface": b"\xf1erase1\n"}
KINDS = {"kKindReplication": 1, "kKindWhoIsThere": 2, "kKindPrimary": 3, "kKindSurvey": 4, "kKindFetch": 5,
         "kKindTurns": 6, "kKindResumption": 7}
REQUIRES_TLS = PREFACES["kPreface"] + frame(4, b"\0" + string(
    "that node requires TLS: give this one the cluster's secret or a certificate") + string(""))
REVOKED = "0123456789abcdef"
FOR_READ_REPLICAS = {"kKindReplication", "kKindWhoIsThere", "kKindTurns", "kProxyPreface", "kTimelinePreface",
                     "kTokensPreface"}


def messages_for(node, peer_id=77, epochs_ahead=0):
    """By the name of its preface or kind: the bytes, and what a node's answer to a node has in it. Those that depose
    the node come last."""
    status = node.status()
    cluster, epoch = int(status["cluster_id"], 16), status["epoch"] + epochs_ahead

    def hello(kind, epoch, held=b"\0"):
        ids = struct.pack("<BQQ", KINDS[kind], cluster, peer_id)
        return PREFACES["kPreface"] + frame(1, b"\4\4" + ids + varint(epoch) +
                                            string("peer") + string(f"http://127.0.0.1:{new_port()}") + b"\0\0"
                                            ) + (frame(2, b"\1" + held) if held else b"")

    page = (node.mount / DATABASE).read_bytes()[4096:8192]
    welcome = struct.pack("<BBQ", 3, 4, cluster)
    nothing_of_it = b"\1" + string(DATABASE) + bytes(18)
    return {
        "kKindReplication": (hello("kKindReplication", epoch), DATABASE.encode()),
        "kKindWhoIsThere": (hello("kKindWhoIsThere", epoch, None), welcome),
        "kKindTurns": (hello("kKindTurns", epoch, None), welcome),
        "kPagesPreface": (PREFACES["kPagesPreface"] + sized(struct.pack("<Q", cluster) + string(DATABASE) +
                                                            struct.pack("<BIQ", 1, 2, page_hash(2, page))),
                          CONTENT.encode()),
        "kProxyPreface": (PREFACES["kProxyPreface"] + b"POST /forwarded HTTP/1.1\r\nHost: a\r\n\r\n",
                          b'"url":"/forwarded"'),
        "kTokensPreface": (PREFACES["kTokensPreface"] + sized(f"litefs-tokens 1\nrevoked {REVOKED}\nend\n".encode()),
                           REVOKED.encode()),
        "kTimelinePreface": (PREFACES["kTimelinePreface"] + b'{"cluster_id": "%x", "nodes": [{}]}\n' % cluster,
                             b"the node started"),
        "kErasePreface": (PREFACES["kErasePreface"] + b"%016x%016xnone.db\n" % (cluster, 0),
                          struct.pack("<QH", int(status["node_id"], 16), 0)),
        "kLeasePreface": (PREFACES["kLeasePreface"] + sized(b""), b"\0"),
        "kKindResumption": (hello("kKindResumption", epoch, None), DATABASE.encode()),
        "kKindSurvey": (hello("kKindSurvey", epoch + 5, None), DATABASE.encode()),
        "kKindFetch": (hello("kKindFetch", epoch + 5, nothing_of_it), DATABASE.encode()),
        "kKindPrimary": (hello("kKindPrimary", epoch + 9, None), welcome),
    }


def answer_to(connect, message, wanted):
    """What comes until the node closes the connection, or until `wanted` has come."""
    answer = b""
    with contextlib.suppress(ssl.SSLError, ConnectionError), connect() as connection:
        connection.sendall(message)
        while (wanted not in answer or REQUIRES_TLS.startswith(answer)) and (more := connection.recv(1 << 16)):
            answer += more
    return answer


def derived_key(secret, purpose):
    """As in lib/tls/secret.h."""
    return hmac.digest(hmac.digest(b"litefs secret 1", secret.encode(), "sha256"), purpose + b"\1", "sha256")


def authority_in(credential, directory):
    """With it, the holder of a read replica's credential can issue any certificate."""
    authority = Authority(directory)
    authority.file.write_text(sandbox.command("env", "-C/", f"LITEFS_SECRET={credential}", LITEFS, "secret", "ca"))
    scalar = derived_key(credential.split(".")[4], b"certificate authority")
    key = bytes.fromhex("30310201010420") + scalar + bytes.fromhex("a00a06082a8648ce3d030107")  # RFC 5915, with P-256
    (directory / "ca.key").write_bytes(key)
    return authority


class Peers(ProxyCase, SecureCase):
    """Each peer sends the same bytes, so the one that is let in shows what the others would have got and changed."""

    def start(self, **security):
        authority = Authority(self.top / "authority")
        self.certificate, self.foreign = authority.issue("peer"), Authority(self.top / "other").issue("peer")
        security.update(authority.issue("node"), secret=self.secret)
        self.primary, = self.proxied(1, {"db": DATABASE}, security=security)
        self.voter, = self.cluster(1, "raft", security=security)  # only raft answers on the lease's preface
        fill(self.primary)
        self.messages, self.admin = messages_for(self.primary), self.primary.token("admin")

    def strangers_with_tls(self):
        def logged_in(node):
            def connect():
                connection = tls(node, "http/1.1")()
                self.assertEqual(ask(connection, "GET", "/info", self.admin).status, 200)
                return connection
            return connect

        return {"no certificate": tls,
                "a node's protocol, no certificate": lambda node: tls(node, "litefs"),
                "another authority's certificate": lambda node: tls(node, "litefs", self.foreign),
                "an admin's token": logged_in}

    def state(self):
        status = self.primary.status()
        return {"epoch": status["epoch"], "role": status["role"], "tokens": (self.primary.data / "tokens").exists(),
                "replicas": self.primary.logged("replica connected"),
                "forwarded": json.loads(request(self.primary.app_port, "/counts").body).get("/forwarded", 0)}

    def answers(self, way, end=b""):
        for name, (message, wanted) in self.messages.items():
            node = self.voter if name == "kLeasePreface" else self.primary
            yield name, answer_to(way(node), message + end, wanted), wanted

    def check_refused(self, strangers):
        before = self.state()
        for peer, way in strangers.items():
            is_http = peer == "an admin's token"
            for name, answer, _ in self.answers(way, b"\r\n\r\n" if is_http else b""):
                with self.subTest(peer=peer, message=name):
                    if is_http:
                        self.assertRegex(answer.decode(), r"\AHTTP/1.1 400 .*\r\n(.+\r\n)+\r\n.*\n\Z")
                    else:
                        is_told = name in KINDS and peer in ("plain", "no certificate")
                        self.assertEqual(answer, REQUIRES_TLS if is_told else b"")
                    self.assertEqual(self.state(), before)

    def check_admitted(self, way, takes_tokens):
        before = self.state()
        for name, answer, wanted in self.answers(way):
            with self.subTest(message=name):
                if name == "kTokensPreface" and not takes_tokens:
                    self.assertEqual(answer, b"")
                else:
                    self.assertIn(wanted, answer)
        until(lambda: self.state()["epoch"] > before["epoch"] and self.state()["role"] == "replica")
        after = self.state()
        self.assertEqual((after["tokens"], after["replicas"] > 0, after["forwarded"]), (takes_tokens, True, 1))

    def test_each_preface_and_kind_in_the_sources_has_an_entry(self):
        sources = "".join(file.read_text() for folder in ("lib", "fuse", "vfs") for file in (TOP / folder).rglob("*")
                          if file.suffix in (".h", ".cc"))
        self.assertEqual(set(re.findall(r"\b(k\w*Preface)\[\w*\] =", sources)), set(PREFACES))
        self.assertLessEqual(set(re.findall(r"share_port\((k\w+)", sources)), set(PREFACES))
        wire = "".join(file.read_text() for file in (TOP / "lib/repl").glob("*.h"))
        self.assertEqual({name: int(value) for name, value in re.findall(r"\b(kKind\w+) = (\d+)", wire)}, KINDS)
        node = self.node().start()
        fill(node)
        self.assertEqual(set(messages_for(node)), {*PREFACES, *KINDS} - {"kPreface"})

    def test_only_a_nodes_certificate_lets_a_peer_speak(self):
        self.start()
        self.check_refused({"plain": plain, **self.strangers_with_tls()})
        self.check_admitted(lambda node: tls(node, "litefs", self.certificate), takes_tokens=True)

    def test_a_read_replicas_credential_lets_a_peer_only_follow_and_pass_requests(self):
        self.start()
        certificate = authority_in(credential_of(self.secret), self.top / "edge").issue("peer")
        self.messages["kTokensPreface"] = self.messages["kTokensPreface"][0], b"litefs-tokens 1\nend\n"  # still empty
        before = self.state()
        for name, answer, wanted in self.answers(lambda node: tls(node, "litefs", certificate)):
            with self.subTest(message=name):
                self.assertEqual(wanted in answer, name in FOR_READ_REPLICAS, answer)
                self.assertEqual(b"credential" in answer, name in KINDS.keys() - FOR_READ_REPLICAS, answer)
        ahead, wanted = messages_for(self.primary, epochs_ahead=1 << 40)["kKindReplication"]
        self.assertNotIn(wanted, answer_to(tls(self.primary, "litefs", certificate), ahead, wanted))
        self.assertEqual(self.state(), {**before, "replicas": 1, "forwarded": 1})

    def test_a_read_replica_cannot_take_the_place_of_another_node(self):
        primary, replica = self.secure_cluster(2)
        fill(primary)
        connect = tls(primary, "litefs", authority_in(credential_of(self.secret), self.top / "edge").issue("peer"))
        messages = messages_for(primary, int(replica.status()["node_id"], 16))
        for name in "kKindReplication", "kKindTurns":
            until(lambda: b"has this id" in answer_to(connect, messages[name][0], b"has this id"))
        self.assertFalse(replica.logged("connected again"))

    def test_a_credential_makes_no_further_authority_and_no_admin(self):
        credential = credential_of(self.secret)
        primary, replica = self.secure_cluster(2, start=False)
        fill(primary.start())
        replica.configure(security={"secret": credential}).start()
        edge, between = authority_in(credential, self.top / "edge"), Authority(self.top / "between")
        for node in primary, replica:  # whose authority's name the one in between takes
            name = node.trust().get_ca_certs()[0]["subject"][0][0][1]
            between.request("ca", "-subj", f"/CN={name}", "-CA", edge.file, "-CAkey", edge.directory / "ca.key",
                            "-out", between.file)
            certificate = between.issue("peer")
            with open(certificate["cert-file"], "a") as chain:
                chain.write(between.file.read_text())
            question = messages_for(primary)["kKindWhoIsThere"]
            self.assertEqual(answer_to(tls(primary, "litefs", certificate), *question), b"")
        for role, statuses in ("read", [401, 200]), ("admin", [401, 401]):
            claims = f"lfs1.{role}..{REVOKED}.0."
            token = f"{claims}.{hmac.digest(derived_key(credential, b'tokens'), claims.encode(), 'sha256').hex()}"
            self.assertEqual([node.https("/info", token).status for node in (primary, replica)], statuses)

    def test_accept_plain_lets_a_plain_peer_do_all_but_bring_tokens(self):
        self.start(**{"accept-plain": True})
        self.check_refused(self.strangers_with_tls())
        self.check_admitted(plain, takes_tokens=False)


class Proxy(ProxyCase, SecureCase):
    def test_a_client_reaches_only_the_application(self):
        primary, replica = self.proxied(2, {"db": DATABASE, "always-forward": ["/export"]},
                                        security={"secret": self.secret})
        fill(primary)
        replica.reach(primary, DATABASE)
        admin = {"Authorization": f"Bearer {primary.token('admin')}"}
        for node, (method, path) in itertools.product((primary, replica), (("GET", f"/export?name={DATABASE}"),
                                                                           ("POST", "/tokens?role=admin"))):
            response = request(node.proxy_port, path, method, headers=admin)
            self.assertEqual((response.headers["X-Node"], json.loads(response.body)["url"]), (primary.name, path))
        for name, (message, wanted) in messages_for(primary).items():
            answer = answer_to(lambda: self.connect(replica), message + b"\r\n\r\n", b"\r\n\r\n")
            self.assertRegex(answer, b"^HTTP/1.1 400", name)

    def test_a_target_that_is_the_nodes_own_port_gets_no_rights(self):
        nodes = self.proxied(2, {"db": DATABASE, "always-forward": ["/export"]}, app=None, start=False,
                             security={"secret": self.secret})
        for node in nodes:
            node.configure(proxy={"target": f"127.0.0.1:{node.port}"}).start()
        fill(nodes[0])
        nodes[1].reach(nodes[0], DATABASE)
        for node, (template, route) in itertools.product(nodes, ROUTES.items()):
            path, method = template.replace("{name}", DATABASE) + route.query, next(iter(route.answers))
            response = request(node.proxy_port, path, method)
            self.assertEqual(response.status, 200 if route.role == "anyone" else 401, path)
            self.assertNotRegex(response.text, NAMES)
        admin = {"Authorization": f"Bearer {nodes[0].token('admin')}"}
        self.assertIn("without TLS", request(nodes[1].proxy_port, "/tokens?role=admin", "POST", headers=admin).text)

    def test_large_bodies_are_forwarded_both_ways(self):
        primary, replica = self.proxied(2, security={"secret": self.secret})
        body = os.urandom(20 << 20)
        response = request(replica.proxy_port, "/upload", "POST", body)
        self.assertEqual((response.headers["X-Node"], json.loads(response.body)["md5"]),
                         (primary.name, hashlib.md5(body).hexdigest()))
        response = request(replica.proxy_port, "/download?mib=20", "POST")
        self.assertEqual((response.headers["X-Node"], response.body == bytes(20 << 20)), (primary.name, True))

    def test_reloads_of_security_fail_no_forwarded_write(self):
        primary, replica = nodes = self.proxied(2)
        answers, is_over, second = [], threading.Event(), new_secret()

        def write():
            while not is_over.is_set():
                response = request(replica.proxy_port, "/write", "POST", bytes(100_000))
                answers.append((response.status, response.headers["X-Node"] or response.text))

        writers = [later(write) for _ in range(3)]
        self.addCleanup(is_over.set)
        for security in ({"secret": self.secret, "accept-plain": True}, {"secret": self.secret},
                         {"secret": self.secret}, {"secret": [second, self.secret]}, {"secret": second}):
            for node in nodes:
                self.assertTrue(node.reload(security))
                count = len(answers)
                until(lambda: len(answers) > count + 10 or any(writer.done() for writer in writers))
        is_over.set()
        for writer in writers:
            writer.result()
        self.assertEqual(set(answers), {(200, primary.name)})
        self.assertEqual(json.loads(request(primary.app_port, "/counts").body)["/write"], len(answers))


main()
