"""A real MinIO on loopback, with one bucket.

    with Minio() as minio:
        subprocess.run([..., minio.url("prefix")], env={**os.environ, **minio.environment()})
        minio.list("prefix/")

Without the program, Minio() raises unittest.SkipTest. A start takes about a second of CPU, so the cases of a suite
share Minio.shared(), each with a prefix of its own.
"""

import atexit
import datetime
import hashlib
import hmac
import http.client
import os
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.parse
from pathlib import Path
from typing import ClassVar, Optional
from xml.etree import ElementTree

from support.node import TOP

START_ATTEMPTS = 5
MISSING = "MinIO is not installed: put it on PATH or name it in LITEFS_MINIO; with micromamba .ci/setup installs it"


def find_program() -> Optional[str]:
    installed = TOP / "build/minio/bin/minio"
    return os.environ.get("LITEFS_MINIO") or (str(installed) if installed.exists() else shutil.which("minio"))


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


class Minio:
    bucket = "backups"
    region = "us-east-1"
    _shared: ClassVar[Optional["Minio"]] = None

    def __init__(self, parent: Optional[Path] = None) -> None:
        """Starts the server, with its files in a new directory below `parent`."""
        program = find_program()
        if not program:
            print(f"skipped: {MISSING}", flush=True)
            raise unittest.SkipTest(MISSING)
        self._program = program
        self.directory = Path(tempfile.mkdtemp(prefix="minio-", dir=parent))
        self.access_key = "test" + secrets.token_hex(6)
        self.secret_key = secrets.token_hex(16)
        self.process: Optional[subprocess.Popen[bytes]] = None
        atexit.register(self.close)
        for attempts_left in reversed(range(START_ATTEMPTS)):
            self.port = free_port()
            try:
                self.start()
                break
            except ChildProcessError:  # another process may have taken the port
                if not attempts_left:
                    raise
        self._expect(200, "PUT", f"/{self.bucket}")

    @classmethod
    def shared(cls) -> "Minio":
        """The one server of this process, which ends with it."""
        if not cls._shared:
            cls._shared = Minio()
        return cls._shared

    def __enter__(self) -> "Minio":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def url(self, prefix: str = "") -> str:
        return f"s3://{self.bucket}/{prefix}".rstrip("/")

    def environment(self) -> dict[str, str]:
        """The variables that lead a client here, and keep it from this machine's own AWS settings."""
        return {"AWS_ACCESS_KEY_ID": self.access_key, "AWS_SECRET_ACCESS_KEY": self.secret_key,
                "AWS_SESSION_TOKEN": "", "AWS_REGION": self.region, "AWS_ENDPOINT_URL_S3": self.endpoint,
                "LITESTREAM_S3_ENDPOINT": "", "LITESTREAM_ACCESS_KEY_ID": "", "LITESTREAM_SECRET_ACCESS_KEY": "",
                "AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": str(self.directory / "no-config"),
                "AWS_SHARED_CREDENTIALS_FILE": str(self.directory / "no-credentials")}

    def start(self) -> None:
        """After stop(): the same objects, on the same port."""
        variables = {"PATH": os.environ["PATH"], "HOME": str(self.directory), "MINIO_UPDATE": "off",
                     "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "on",
                     "MINIO_DOMAIN": "localhost", "MINIO_SITE_REGION": self.region,
                     "MINIO_ROOT_USER": self.access_key, "MINIO_ROOT_PASSWORD": self.secret_key}
        log = self.directory / "log"
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                [self._program, "server", "--address", f"127.0.0.1:{self.port}", str(self.directory / "data")],
                env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        while self.process.poll() is None:
            try:
                if self.request("GET", "/")[0] == 200:
                    return
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(0.05)
        raise ChildProcessError("MinIO has ended:\n" + log.read_text(errors="replace"))

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.process = None

    def close(self) -> None:
        self.stop()
        shutil.rmtree(self.directory, ignore_errors=True)

    def put(self, key: str, data: bytes) -> None:
        self._expect(200, "PUT", f"/{self.bucket}/{key}", body=data)

    def get(self, key: str) -> bytes:
        """KeyError: there is no such object."""
        return self._expect(200, "GET", f"/{self.bucket}/{key}")

    def delete(self, key: str) -> None:
        self._expect(204, "DELETE", f"/{self.bucket}/{key}")

    def list(self, prefix: str = "") -> dict[str, int]:
        """The size of each object, by its whole key, in the keys' order."""
        sizes: dict[str, int] = {}
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self._expect(200, "GET", f"/{self.bucket}", query))
            for item in page.iterfind("{*}Contents"):
                sizes[item.findtext("{*}Key", "")] = int(item.findtext("{*}Size", ""))
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            query["continuation-token"] = page.findtext("{*}NextContinuationToken", "")

    def temporary_credentials(self) -> dict[str, str]:
        """New AccessKeyId, SecretAccessKey, SessionToken and Expiration, from MinIO's own token service."""
        status, answer = self.request("POST", "/", body=b"Action=AssumeRole&Version=2011-06-15", service="sts")
        assert status == 200, answer
        return {field.tag.split("}")[-1]: field.text or ""
                for field in ElementTree.fromstring(answer).iterfind(".//{*}Credentials/*")}

    def request(self, method: str, path: str, query: Optional[dict[str, str]] = None, body: bytes = b"",
                service: str = "s3") -> tuple[int, bytes]:
        """Sends a request with a signature of version 4. Returns the answer's status and body."""
        path = urllib.parse.quote(path)
        parameters = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
        body_hash = hashlib.sha256(body).hexdigest()
        headers = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": body_hash, "x-amz-date": now}
        signed = ";".join(headers)
        lines = [method, path, parameters, *(f"{name}:{value}" for name, value in headers.items()), "", signed,
                 body_hash]
        scope = f"{now[:8]}/{self.region}/{service}/aws4_request"
        text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256("\n".join(lines).encode()).hexdigest()])
        key = ("AWS4" + self.secret_key).encode()
        for part in [*scope.split("/"), text]:
            key = hmac.digest(key, part.encode(), "sha256")
        headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={self.access_key}/{scope}, "
                                    f"SignedHeaders={signed}, Signature={key.hex()}")
        if service == "sts":
            headers["content-type"] = "application/x-www-form-urlencoded"
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        try:
            connection.request(method, path + ("?" + parameters if parameters else ""), body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()
        finally:
            connection.close()

    def _expect(self, expected: int, method: str, path: str, query: Optional[dict[str, str]] = None,
                body: bytes = b"") -> bytes:
        status, answer = self.request(method, path, query, body)
        if status == 404:
            raise KeyError(path)
        assert status == expected, (method, path, status, answer)
        return answer
