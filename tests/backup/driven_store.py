"""A store in a process of its own (store_driver.cc), and a fake of AWS's sources of credentials."""

import collections
import concurrent.futures
import contextlib
import datetime
import http.server
import itertools
import json
import os
import subprocess
import threading
import urllib.parse

from support.node import TOP
from support.relay import COPY_AGENT

DRIVER = os.environ.get("LITEFS_STORE_DRIVER") or TOP / "build/tests/backup/store_driver"
Versioned = collections.namedtuple("Versioned", "data version age_ms")


class Refused(Exception):
    def __init__(self, code, message):
        super().__init__(f"{code}: {message}")
        self.code, self.message = code, message


class Store:
    """Any thread may call it. With retry_ms=0 each call is one attempt."""
    numbers = itertools.count(1)

    def __init__(self, scratch, keys, variables, retry_ms=0, stall_s=0):
        self.scratch = scratch
        configuration = json.dumps({"backup": keys}, ensure_ascii=False)
        self.process = subprocess.Popen([DRIVER, configuration, str(retry_ms), str(stall_s)], env=variables,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8", bufsize=1)
        self.lock = threading.Lock()
        opened = concurrent.futures.Future()
        self.calls = {0: opened}
        self.reader = threading.Thread(target=self.read_answers, daemon=True)
        self.reader.start()
        if opened.exception():
            self.close()
        opened.result()

    def read_answers(self):
        for line in self.process.stdout:
            number, code, text = line.rstrip("\n").split("\t", 2)
            call = self.calls.pop(int(number))
            call.set_result(text) if code == "ok" else call.set_exception(Refused(code, text))
        for call in list(self.calls.values()):
            call.set_exception(ChildProcessError("the driver has ended"))

    def close(self):
        self.process.stdin.close()
        assert self.process.wait() == 0
        self.reader.join()
        self.process.stdout.close()

    def begin(self, *words):
        with self.lock:
            number = next(self.numbers)
            call = self.calls[number] = concurrent.futures.Future()
            self.process.stdin.write("\t".join(map(str, (number, *words))) + "\n")
        return call

    def call(self, *words):
        return self.begin(*words).result()

    def new_file(self):
        return self.scratch / f"bytes-{next(self.numbers)}"

    def begin_put(self, key, data, verb="put"):
        """The verbs: put, put-if-absent, and put-new for put_new_object()."""
        (file := self.new_file()).write_bytes(data)
        return self.begin(verb, key, file)

    def put(self, key, data, verb="put"):
        self.begin_put(key, data, verb).result()

    def get(self, key, *offset_and_size):
        self.call("range" if offset_and_size else "get", key, file := self.new_file(), *offset_and_size)
        return file.read_bytes()

    def list(self, prefix="", after="", count=1000, verb="list"):
        """KEY=SIZE for each object, and then "more" if there are."""
        return self.call(verb, prefix, after, count).split()

    def versioned(self, key):
        age_ms, version = self.call("versioned", key, file := self.new_file()).split(" ", 1)
        return Versioned(file.read_bytes(), version, int(age_ms))

    def begin_replace(self, key, data, version):
        (file := self.new_file()).write_bytes(data)
        return self.begin("replace", key, file, version)

    def replace(self, key, data, version):
        self.begin_replace(key, data, version).result()

    def remove(self, key):
        self.call("remove", key)


class CredentialSource(http.server.ThreadingHTTPServer):
    """Answers as a container's agent, the token service and an instance's metadata service do, with new credentials
    from MinIO each time. They are said to last for `life_s`."""

    def __init__(self, minio):
        super().__init__(("127.0.0.1", 0), CredentialHandler)
        self.minio = minio
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.life_s = 600
        self.status = 200
        self.answers = threading.Event()  # while it is clear, requests hang
        self.answers.set()
        self.asked = []   # the paths
        self.proofs = []  # what the client has shown for each of `issued`
        self.issued = []  # the session tokens
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def close(self):
        self.answers.set()
        self.shutdown()
        self.server_close()

    def issue(self, proof):
        made = self.minio.temporary_credentials()
        end = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=self.life_s)
        self.proofs.append(proof)
        self.issued.append(made["SessionToken"])
        return {**made, "Token": made["SessionToken"], "Expiration": end.strftime("%Y-%m-%dT%H:%M:%S.%fZ")}


class CredentialHandler(http.server.BaseHTTPRequestHandler):
    ROLES = "/latest/meta-data/iam/security-credentials/"

    def log_message(self, *_):
        pass

    def answer(self, make_text, is_allowed=True):
        if self.headers["User-Agent"] == COPY_AGENT:  # as the relay does
            return
        self.server.asked.append(self.path)
        self.server.answers.wait()
        status = self.server.status if is_allowed else 401
        body = (make_text() if status == 200 else "<Error><Code>Refused</Code><Message>No</Message></Error>").encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        with contextlib.suppress(ConnectionError):  # a store that ends cancels its renewal
            self.end_headers()
            self.wfile.write(body)

    def do_PUT(self):
        self.answer(lambda: "session",
                    self.path == "/latest/api/token" and "X-aws-ec2-metadata-token-ttl-seconds" in self.headers)

    def do_GET(self):
        session = self.headers["X-aws-ec2-metadata-token"]
        if self.path == self.ROLES:
            self.answer(lambda: "role\n", session == "session")
        elif self.path == self.ROLES + "role":
            self.answer(lambda: json.dumps(self.server.issue(session)), session == "session")
        else:
            self.answer(lambda: json.dumps(self.server.issue(self.headers["Authorization"])), self.path == "/agent")

    def do_POST(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["Content-Length"])).decode()))

        def make_text():
            made = self.server.issue((form["RoleArn"], form["WebIdentityToken"]))
            return "<Credentials>" + "".join(f"<{name}>{made[name]}</{name}>" for name in made) + "</Credentials>"
        self.answer(make_text, form["Action"] == "AssumeRoleWithWebIdentity")
