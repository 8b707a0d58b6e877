"""Fakes of Google Cloud Storage and Azure Blob Storage on loopback, written from their documentation. Each is also the
token service and the metadata server of its platform.

    with GoogleFake() as cloud:
        subprocess.run([..., cloud.url("prefix")], env={**os.environ, **cloud.environment()})
        cloud.objects, cloud.requests

environment() points every source of credentials at the fake.
"""

import base64
import dataclasses
import email.utils
import hashlib
import hmac
import http.server
import itertools
import json
import secrets
import subprocess
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape

from support.relay import COPY_AGENT

BUCKET = "backups"


@dataclasses.dataclass
class Request:
    method: str
    path: str  # encoded
    query: dict
    headers: dict  # with names in lower case
    body: bytes


@dataclasses.dataclass
class Stored:
    data: bytes
    generation: int
    written: float


def md5_of(data):
    return base64.b64encode(hashlib.md5(data).digest()).decode()


def shared_key_signature(account, key, request):
    headers = {**request.headers, "content-length": str(len(request.body) or "")}
    lines = [request.method]
    lines += [headers.get(name, "") for name in (
        "content-encoding content-language content-length content-md5 content-type date if-modified-since if-match "
        "if-none-match if-unmodified-since range").split()]
    lines += [f"{name}:{value}" for name, value in sorted(headers.items()) if name.startswith("x-ms-")]
    lines += [f"/{account}{request.path}", *sorted(f"{name.lower()}:{value}" for name, value in request.query.items())]
    return base64.b64encode(hmac.digest(base64.b64decode(key), "\n".join(lines).encode(), "sha256")).decode()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def do_GET(self):
        path, _, query = self.path.partition("?")
        request = Request(self.command, path, dict(urllib.parse.parse_qsl(query)),
                          {name.lower(): value for name, value in self.headers.items()},
                          self.rfile.read(int(self.headers.get("Content-Length", 0))))
        if request.headers.get("user-agent") == COPY_AGENT:  # as the relay does
            self.close_connection = True
            return
        status, headers, body = self.server.take(request)
        body = json.dumps(body) if isinstance(body, dict) else body
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_POST = do_DELETE = do_GET


class Fake(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.host = f"127.0.0.1:{self.server_port}"
        self.endpoint = f"http://{self.host}"
        self.objects = {}
        self.requests = []     # to the store
        self.answers = []      # (status, headers, body) for the next of those, in place of the store's own
        self.page_size = 3     # a server may answer fewer objects than it is asked for
        self.proofs = []       # what a client has shown for each token
        self.tokens = []       # those that the store takes
        self.token_status = 200
        self.life_s = 600
        self.generations = itertools.count(1_700_000_000_000_000)
        self.lock = threading.Lock()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def take(self, request):
        with self.lock:
            if request.path.endswith("/token"):
                return self.issue(self.proof_in(request, dict(urllib.parse.parse_qsl(request.body.decode()))), request)
            self.requests.append(request)
            return self.answers.pop(0) if self.answers else self.serve(request)

    def issue(self, proof, request):
        if not proof or self.token_status != 200:
            return self.token_status if proof else 400, {}, {"error": "invalid_grant", "error_description": "No\r\nId"}
        self.proofs.append(proof)
        self.tokens.append("hidden" + secrets.token_hex(8))
        return 200, {}, {"access_token": self.tokens[-1], "token_type": "Bearer", **self.token_life(request)}

    def has_token(self, request):
        return request.headers.get("authorization") in ["Bearer " + token for token in self.tokens]

    def keep(self, name, data):
        self.objects[name] = Stored(data, next(self.generations), time.time())
        return self.objects[name]

    def content(self, request, stored, headers):
        headers["Last-Modified"] = email.utils.formatdate(stored.written, usegmt=True)
        if "range" not in request.headers:
            return 200, headers, stored.data
        first, last = map(int, request.headers["range"].removeprefix("bytes=").split("-"))
        if first >= len(stored.data):
            return 416, {}, "The range cannot be satisfied."
        part = stored.data[first:last + 1]
        return 206, {**headers, "Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(stored.data)}"}, part

    def page(self, prefix, first, token):
        """The names, and the next page's token."""
        first = max(first, bytes.fromhex(token).decode())
        names = sorted(name for name in self.objects if name.startswith(prefix) and name >= first)
        return names[:self.page_size], names[self.page_size].encode().hex() if names[self.page_size:] else ""


class GoogleFake(Fake):
    SCOPE = "https://www.googleapis.com/auth/devstorage.read_write"
    public_key = None  # the file of the service account's
    needs_token = True
    write_spacing_s = 0  # Google's is 1

    def url(self, prefix=""):
        return f"gs://{BUCKET}/{prefix}".rstrip("/")

    def environment(self):
        return {"GCE_METADATA_HOST": self.host, "GOOGLE_APPLICATION_CREDENTIALS": "", "CLOUDSDK_CONFIG": "/nowhere",
                "STORAGE_EMULATOR_HOST": ""}

    def token_life(self, _):
        return {"expires_in": self.life_s}

    def proof_in(self, request, form):
        if request.path == "/computeMetadata/v1/instance/service-accounts/default/token":
            return request.headers.get("metadata-flavor") == "Google" and "metadata"
        if form["grant_type"] == "refresh_token":
            return form["client_id"], form["client_secret"], form["refresh_token"]
        assert form["grant_type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer"
        assert not set("+/=") & set(form["assertion"])
        header, claims, signature = (base64.urlsafe_b64decode(part + "==") for part in form["assertion"].split("."))
        header, claims = json.loads(header), json.loads(claims)
        assert (header["alg"], claims["aud"], claims["scope"]) == ("RS256", self.endpoint + "/token", self.SCOPE)
        assert 0 < claims["exp"] - claims["iat"] <= 3600
        (file := self.public_key.with_suffix(".signature")).write_bytes(signature)
        checked = subprocess.run(["openssl", "dgst", "-sha256", "-verify", self.public_key, "-signature", file],
                                 input=form["assertion"].rpartition(".")[0].encode(), capture_output=True)
        return checked.returncode == 0 and (claims["iss"], header["kid"])

    @staticmethod
    def error(status, reason, message="Made by the fake."):
        return status, {}, {"error": {"code": status, "message": message, "errors": [{"reason": reason}]}}

    def serve(self, request):
        def missing(message):
            return (404, {}, message) if request.query.get("alt") == "media" else self.error(404, "notFound", message)

        if self.needs_token and not self.has_token(request):
            return self.error(401, "authError", "Invalid Credentials")
        upload, _, rest = request.path.partition("/storage/v1/b/")
        bucket, _, *name = map(urllib.parse.unquote, rest.split("/"))
        if bucket != BUCKET:
            return missing("The specified bucket does not exist.")
        if request.method == "POST":
            assert (upload, request.query["uploadType"]) == ("/upload", "media")
            return self.insert(request, request.query["name"])
        if not name:
            return self.listing(request.query)
        name, = name
        if name not in self.objects:
            return missing(f"No such object: {bucket}/{name}")
        if request.method == "DELETE":
            del self.objects[name]
            return 204, {}, ""
        assert request.query == {"alt": "media"}
        return self.content(request, self.objects[name], {"X-Goog-Generation": self.objects[name].generation})

    def insert(self, request, name):
        assert request.headers["x-goog-hash"] == "md5=" + md5_of(request.body)
        if name in self.objects and time.time() < self.objects[name].written + self.write_spacing_s:
            return self.error(429, "rateLimitExceeded")
        present = self.objects[name].generation if name in self.objects else 0
        if int(request.query.get("ifGenerationMatch", present)) != present:
            return self.error(412, "conditionNotMet")
        self.keep(name, request.body)
        return 200, {}, {"kind": "storage#object", "md5Hash": md5_of(request.body), **self.resource(name)}

    def resource(self, name):
        return {"name": name, "size": str(len(self.objects[name].data)),
                "generation": str(self.objects[name].generation)}

    def listing(self, query):
        names, token = self.page(query.get("prefix", ""), query.get("startOffset", ""), query.get("pageToken", ""))
        fields = {"kind": "storage#objects", "items": list(map(self.resource, names)), "nextPageToken": token}
        return 200, {}, {name: value for name, value in fields.items() if value and name in query["fields"]}


class AzureFake(Fake):
    RESOURCE = "https://storage.azure.com/"
    account = "account1"
    key = base64.b64encode(b"hidden" * 9).decode()
    sas = "sv=2022-11-02&sp=rwdl&se=2099-01-01T00:00:00Z&sig=hidden%2B%3D"
    newest_version = "2026-02-06"

    def url(self, prefix=""):
        return f"abs://{self.account}@{BUCKET}/{prefix}".rstrip("/")

    def environment(self):
        unset = ("LITESTREAM_AZURE_ACCOUNT_KEY LITESTREAM_AZURE_SAS_TOKEN AZURE_STORAGE_CONNECTION_STRING "
                 "AZURE_STORAGE_ACCOUNT AZURE_STORAGE_KEY AZURE_STORAGE_ACCOUNT_KEY AZURE_STORAGE_SAS_TOKEN "
                 "AZURE_CLIENT_ID AZURE_CLIENT_SECRET AZURE_FEDERATED_TOKEN_FILE IDENTITY_ENDPOINT")
        return {**dict.fromkeys(unset.split(), ""), "AZURE_AUTHORITY_HOST": self.endpoint + "/",
                "AZURE_POD_IDENTITY_AUTHORITY_HOST": self.endpoint}

    def token_life(self, request):
        if request.path == "/msi/token":
            return {"expires_on": str(int(time.time()) + self.life_s)}
        return {"expires_in": str(self.life_s) if request.method == "GET" else self.life_s}

    def proof_in(self, request, form):
        if request.method == "POST":
            assert (form["grant_type"], form["scope"]) == ("client_credentials", self.RESOURCE + ".default")
            assert "client_secret" in form or form["client_assertion_type"].endswith(":jwt-bearer")
            tenant = request.path[1:].removesuffix("/oauth2/v2.0/token")
            return tenant, form["client_id"], form.get("client_secret") or form["client_assertion"]
        version, header = {"/msi/token": ("2019-08-01", "x-identity-header"),
                           "/metadata/identity/oauth2/token": ("2018-02-01", "metadata")}[request.path]
        assert (request.query["api-version"], request.query["resource"]) == (version, self.RESOURCE)
        return request.headers[header], request.query.get("client_id")

    @staticmethod
    def error(status, code):
        body = f"\ufeff<?xml version='1.0'?><Error><Code>{code}</Code><Message>Made by the fake.\nId</Message></Error>"
        return status, {"x-ms-error-code": code}, body

    def is_allowed(self, request):
        if "sig" in request.query:
            return dict(urllib.parse.parse_qsl(self.sas)).items() <= request.query.items()
        signature = shared_key_signature(self.account, self.key, request)
        sent = email.utils.parsedate_to_datetime(request.headers["x-ms-date"]).timestamp()
        return request.headers["authorization"] == f"SharedKey {self.account}:{signature}" and sent < time.time() + 900

    def serve(self, request):
        if request.headers["x-ms-version"] > self.newest_version:
            return self.error(400, "InvalidHeaderValue")
        if request.headers.get("authorization", "").startswith("Bearer "):
            if not self.has_token(request):
                return self.error(401, "InvalidAuthenticationInfo")
        elif not self.is_allowed(request):
            return self.error(403, "AuthenticationFailed")
        container, _, name = urllib.parse.unquote(request.path)[1:].partition("/")
        if container != BUCKET:
            return self.error(404, "ContainerNotFound")
        if request.method == "PUT":
            return self.put_blob(request, name)
        if not name:
            return self.listing(request)
        if name not in self.objects:
            return self.error(404, "BlobNotFound")
        if request.method == "DELETE":
            del self.objects[name]
            return 202, {}, ""
        return self.content(request, self.objects[name], {"ETag": self.etag(name)})

    def etag(self, name):
        return f'"0x{self.objects[name].generation:X}"' if name in self.objects else None

    def put_blob(self, request, name):
        assert request.headers["x-ms-blob-type"] == "BlockBlob"
        assert request.headers["content-md5"] == md5_of(request.body)
        if request.headers.get("if-none-match") == "*" and name in self.objects:
            return self.error(409, "BlobAlreadyExists")
        if request.headers.get("if-match", self.etag(name)) != self.etag(name):
            return self.error(412, "ConditionNotMet")
        self.keep(name, request.body)
        return 201, {"ETag": self.etag(name)}, ""

    def listing(self, request):
        query = request.query
        assert (query["restype"], query["comp"]) == ("container", "list")
        assert "startFrom" not in query or request.headers["x-ms-version"] >= "2026-02-06"
        names, marker = self.page(query.get("prefix", ""), query.get("startFrom", ""), query.get("marker", ""))
        blobs = "".join(f"<Blob><Name>{escape(name)}</Name><Properties><Etag>{self.etag(name)[1:-1]}</Etag><Content-"
                        f"Length>{len(self.objects[name].data)}</Content-Length><BlobType>BlockBlob</BlobType>"
                        "</Properties></Blob>" for name in names)
        end = f"<NextMarker>{marker}</NextMarker>" if marker else "<NextMarker />"
        return 200, {}, f'<EnumerationResults ContainerName="{BUCKET}"><Blobs>{blobs}</Blobs>{end}</EnumerationResults>'
