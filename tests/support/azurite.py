"""Microsoft's emulator of Azure Blob Storage on loopback, with one container and without its telemetry.

Without the program, Azurite() raises unittest.SkipTest. A start takes seconds of CPU, so the cases of a suite share
Azurite.shared(), each with a prefix of its own.
"""

import atexit
import base64
import email.utils
import functools
import hmac
import http.client
import os
import re
import secrets
import shutil
import subprocess
import tempfile
import unittest
import urllib.parse
from pathlib import Path

from support.clouds import BUCKET, Request, shared_key_signature
from support.node import TOP, until

MISSING = "Azurite is not installed: run .ci/setup --packages azurite, or name its azurite-blob in LITEFS_AZURITE"


class Azurite:
    account = "account1"

    def __init__(self):
        program = os.environ.get("LITEFS_AZURITE") or TOP / "build/azurite/node_modules/.bin/azurite-blob"
        if not os.path.exists(program):
            print(f"skipped: {MISSING}", flush=True)
            raise unittest.SkipTest(MISSING)
        self.directory = Path(tempfile.mkdtemp(prefix="azurite-"))
        self.key = base64.b64encode(secrets.token_bytes(64)).decode()
        log = self.directory / "log"
        with log.open("wb") as output:
            self.process = subprocess.Popen(
                [program, "--blobHost", "127.0.0.1", "--blobPort", "0", "--inMemoryPersistence", "--disableTelemetry",
                 "--silent"], cwd=self.directory, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                env={"PATH": os.environ["PATH"], "AZURITE_ACCOUNTS": f"{self.account}:{self.key}"})
        atexit.register(self.close)

        def address():
            assert self.process.poll() is None, log.read_text()
            return re.search(r"listens on http://(127.0.0.1:\d+)\n", log.read_text())
        self.host = until(address)[1]
        self.endpoint = f"http://{self.host}/{self.account}"
        self.create_container()

    @classmethod
    @functools.cache
    def shared(cls):
        """The one server of this process, which ends with it."""
        return cls()

    def close(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def url(self, prefix=""):
        return f"abs://{self.account}@{BUCKET}/{prefix}".rstrip("/")

    def create_container(self):
        request = Request("PUT", f"/{self.account}/{BUCKET}", {"restype": "container"},
                          {"x-ms-version": "2020-10-02", "x-ms-date": email.utils.formatdate(usegmt=True)}, b"")
        proof = f"SharedKey {self.account}:{shared_key_signature(self.account, self.key, request)}"
        connection = http.client.HTTPConnection(self.host)
        connection.request("PUT", request.path + "?restype=container", b"", {**request.headers, "authorization": proof})
        assert connection.getresponse().status == 201
        connection.close()

    def sas(self, permissions):
        """A service SAS for the container."""
        fields = {"sp": permissions, "se": "2099-01-01T00:00:00Z", "sv": "2020-10-02", "sr": "c"}
        lines = [permissions, "", fields["se"], f"/blob/{self.account}/{BUCKET}", "", "", "", fields["sv"], "c"]
        signature = hmac.digest(base64.b64decode(self.key), "\n".join(lines + [""] * 6).encode(), "sha256")
        return urllib.parse.urlencode({**fields, "sig": base64.b64encode(signature)})
