"""A small S3 server on loopback, in threads of the test, with faults on demand.

    with S3Server() as s3:
        s3.inject("stored_then_close", "PUT", "0001/")
        server.weir("backup", s3.url("weir"), env=s3.env())
        s3.objects["weir/0001/0000000001"]

botocore, Amazon's own library, checks the signatures.
"""

import base64
import contextlib
import dataclasses
import hashlib
import http.server
import re
import socket
import ssl
import sys
import threading
import time
import urllib.parse
from collections.abc import Callable
from typing import Any
from xml.sax.saxutils import escape

sys.path.append("/usr/lib/python3/dist-packages")  # Debian's botocore, also for another Python
from botocore.auth import SigV4Auth, S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

sys.path.pop()

ACCESS_KEY = "AKIAWEIRTESTACCESS01"
SECRET_KEY = "weir/test+secret/key/0123456789abcdefghi"
AUTHORIZATION = re.compile(
    r"AWS4-HMAC-SHA256 Credential=([^/]+)/\d{8}/([^/]+)/s3/aws4_request, ?"
    r"SignedHeaders=([^,]+), ?Signature=(\w+)"
)


def store_env(endpoint: str, region: str = "us-east-1") -> dict[str, str]:
    """Makes a command use this endpoint and the keys of the tests, without any proxy."""
    proxies = ("http_proxy", "https_proxy", "all_proxy")
    return {
        **{name: "" for proxy in proxies for name in (proxy, proxy.upper())},
        "no_proxy": "*",
        "NO_PROXY": "*",
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_ACCESS_KEY_ID": ACCESS_KEY,
        "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
        "AWS_REGION": region,
    }


def signed_headers(method: str, url: str, region: str, body: bytes) -> dict[str, str]:
    request = AWSRequest(method, url, data=body)
    S3SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), "s3", region).add_auth(request)
    return dict(request.headers)


@dataclasses.dataclass
class Request:
    """A request with a valid signature. The key of a listing is empty."""

    method: str
    key: str
    query: dict[str, str]
    access_key: str


# What happens to a request:
#   503 or another status     it is refused with that status
#   (status, body)            it gets this answer
#   "close", "hang"           it is not served; the connection is closed, or stays silent
#   "stored_then_close", "stored_then_hang", "stored_then_503"    it is served; the answer is lost
#   "short"                   half of the answer's body is sent
#   a function                gets the request, may block, and returns one of these or None
Action = int | str | tuple[int, bytes] | None


@dataclasses.dataclass
class Fault:
    action: Action | Callable[[Request], Action]
    method: str | None
    key: str
    times: int | None
    skip: int
    hits: int = 0


class Refusal(Exception):
    def __init__(self, status: int, code: str, more: str = "") -> None:
        self.status = status
        self.body = f"<Error><Code>{code}</Code>{more}</Error>".encode()


def error(status: int, code: str, message: str = "") -> tuple[int, bytes]:
    return status, Refusal(status, code, f"<Message>{escape(message)}</Message>").body


class S3Server:
    """Has one bucket. A test may read and change the attributes at any time."""

    def __init__(self, tls: tuple[str, str] | None = None) -> None:
        self.bucket = "acme"
        self.region = "us-east-1"
        self.objects: dict[str, bytes] = {}
        self.keys = {ACCESS_KEY: (SECRET_KEY, "")}  # the secret key, and the session token
        self.conditions = "honoured"  # If-None-Match; or "ignored", or "refused" with 501
        self.write_once: tuple[int, bytes] | None = None  # the answer to overwrites and deletes
        self.domain = ""  # if set, the host must be BUCKET.DOMAIN
        self.page_size = 1000
        self.clock_offset = 0  # seconds
        self.requests: list[Request] = []
        self.faults: list[Fault] = []
        self.lock = threading.RLock()
        self.listener = Listener(self, tls)
        self.endpoint = f"http{'s' if tls else ''}://127.0.0.1:{self.listener.server_address[1]}"
        threading.Thread(target=self.listener.serve_forever, args=(0.02,), daemon=True).start()

    def __enter__(self) -> "S3Server":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        self.listener.shutdown()
        self.listener.server_close()

    def url(self, prefix: str = "") -> str:
        return f"s3://{self.bucket}/{prefix}"

    def env(self, **more: str) -> dict[str, str]:
        """For every command that uses the store. WEIR_S3_TIMEOUT_MS shortens a "hang"."""
        patient = {"WEIR_S3_TIMEOUT_MS": "600000"}  # a test may hold a request, or stall
        return {**store_env(self.endpoint, self.region), **patient, **more}

    def as_proxy(self) -> dict[str, str]:
        """Sends the requests for every host here, so that no name is looked up."""
        return {"http_proxy": self.endpoint, "no_proxy": "", "NO_PROXY": ""}

    def names(self, prefix: str = "") -> list[str]:
        """The sorted keys, without weir's probe."""
        keys = sorted(self.objects.copy())
        return [key for key in keys if key.startswith(prefix) and not key.endswith(".weir-probe")]

    def inject(
        self,
        action: Action | Callable[[Request], Action],
        method: str | None = None,
        key: str = "",
        times: int | None = 1,
        skip: int = 0,
    ) -> Fault:
        """Applies to requests whose key matches the expression, after `skip` of them.

        With times=None it lasts until heal(). The probe is hit only if `key` has "probe".
        """
        fault = Fault(action, method, key, times, skip)
        with self.lock:
            self.faults.append(fault)
        return fault

    def heal(self) -> None:
        with self.lock:
            self.faults.clear()

    def action_for(self, request: Request) -> Action:
        with self.lock:
            self.requests.append(request)
            for fault in self.faults:
                if (
                    fault.method not in (None, request.method)
                    or fault.hits == fault.times
                    or not re.search(fault.key, request.key)
                    or (request.key.endswith(".weir-probe") and "probe" not in fault.key)
                ):
                    continue
                if fault.skip > 0:
                    fault.skip -= 1
                    continue
                fault.hits += 1
                break
            else:
                return None
        return fault.action(request) if callable(fault.action) else fault.action

    def authenticate(self, method: str, target: str, headers: Any) -> Request:
        """Signs the decoded path and query again, as S3 does."""
        raw_path, _, raw_query = target.removeprefix(f"http://{headers['host']}").partition("?")
        path = urllib.parse.unquote(raw_path)
        query = dict(urllib.parse.parse_qsl(raw_query, keep_blank_values=True))
        match = AUTHORIZATION.fullmatch(headers.get("authorization", ""))
        if not match:
            raise Refusal(403, "AccessDenied")
        access_key, region, names, signature = match.groups()
        if region != self.region:
            raise Refusal(400, "AuthorizationHeaderMalformed", f"<Region>{self.region}</Region>")
        if access_key not in self.keys:
            raise Refusal(403, "InvalidAccessKeyId", f"<Message>{access_key}?</Message>")
        secret_key, token = self.keys[access_key]
        if headers.get("x-amz-security-token", "") != token:
            raise Refusal(400, "InvalidToken")
        needed = {"host", *(name.lower() for name in headers if name.lower().startswith("x-amz-"))}
        signed = {name: headers[name] for name in {*names.split(";"), *needed}}
        url = self.endpoint + urllib.parse.quote(path)
        copy = AWSRequest(method, url, headers=signed, params=query)
        copy.context["timestamp"] = headers["x-amz-date"]
        signer: SigV4Auth = S3SigV4Auth(Credentials(access_key, secret_key), "s3", region)
        text = signer.string_to_sign(copy, signer.canonical_request(copy))
        if signer.signature(text, copy) != signature:
            raise Refusal(403, "SignatureDoesNotMatch")
        now = time.time() + self.clock_offset
        limits = [time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(now + s)) for s in (-900, 900)]
        if not limits[0] <= headers["x-amz-date"] <= limits[1]:
            said = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(now))
            raise Refusal(403, "RequestTimeTooSkewed", f"<ServerTime>{said}</ServerTime>")
        bucket, _, key = path[1:].partition("/")
        if headers["host"] == self.domain:
            raise Refusal(403, "SecondLevelDomainForbidden")
        if self.domain:
            bucket, key = headers["host"].removesuffix("." + self.domain), path[1:]
        if bucket != self.bucket:
            raise Refusal(404, "NoSuchBucket")
        return Request(method, key, query, access_key)

    def serve(self, request: Request, headers: Any, body: bytes) -> tuple[int, bytes]:
        if self.write_once and request.method != "GET" and request.key in self.objects:
            return self.write_once
        if request.method == "PUT":
            return self.put(request.key, headers, body)
        if request.method == "DELETE":
            self.objects.pop(request.key, None)
            return 204, b""
        if not request.key:
            return 200, self.page(request.query).encode()
        data = self.objects.get(request.key)
        if data is None:
            raise Refusal(404, "NoSuchKey")
        if "range" not in headers:
            return 200, data
        if not data:
            raise Refusal(416, "InvalidRange")
        return 206, data[: int(headers["range"].removeprefix("bytes=0-")) + 1]

    def put(self, key: str, headers: Any, body: bytes) -> tuple[int, bytes]:
        if headers["content-md5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            raise Refusal(400, "BadDigest")
        with self.lock:
            if headers["if-none-match"] == "*":
                if self.conditions == "refused":
                    raise Refusal(501, "NotImplemented")
                if self.conditions == "honoured" and key in self.objects:
                    raise Refusal(412, "PreconditionFailed")
            self.objects[key] = body
        return 200, b""

    def page(self, query: dict[str, str]) -> str:
        """Like S3, it repeats the folder that the listing starts after."""
        prefix, token = query.get("prefix", ""), query.get("continuation-token", "")
        last = base64.b64decode(token).decode()
        entries: dict[str, int | None] = {}
        for key, data in self.objects.copy().items():
            if key.startswith(prefix) and key > query.get("start-after", ""):
                slash = key.find("/", len(prefix)) if "delimiter" in query else -1
                entries[key if slash < 0 else key[: slash + 1]] = len(data) if slash < 0 else None
        names = sorted(name for name in entries if name > last)
        shown = names[: min(self.page_size, int(query.get("max-keys", 1000)))]
        xml = f'<ListBucketResult xmlns="s3"><Prefix>{escape(prefix)}</Prefix>'
        xml += f"<IsTruncated>{str(shown != names).lower()}</IsTruncated>"
        if shown != names:
            token = base64.b64encode(shown[-1].encode()).decode()
            xml += f"<NextContinuationToken>{token}</NextContinuationToken>"
        for name in shown:
            if entries[name] is None:
                xml += f"<CommonPrefixes><Prefix>{escape(name)}</Prefix></CommonPrefixes>"
            else:
                xml += f"<Contents><Key>{escape(name)}</Key><Size>{entries[name]}</Size></Contents>"
        return xml + "</ListBucketResult>"


class Listener(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, s3: S3Server, tls: tuple[str, str] | None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.s3 = s3
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*tls)
            self.socket = context.wrap_socket(self.socket, True, do_handshake_on_connect=False)

    def server_bind(self) -> None:
        self.socket.bind(self.server_address)  # the inherited one looks up the host's name
        self.server_address = self.socket.getsockname()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Listener

    def handle(self) -> None:
        with contextlib.suppress(OSError):  # tests kill clients
            self.connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            super().handle()

    def log_message(self, format: str, *arguments: Any) -> None:
        pass

    def decide(self, body: bytes) -> tuple[Action, int, bytes]:
        s3 = self.server.s3
        action = None
        try:
            request = s3.authenticate(self.command, self.path, self.headers)
            action = s3.action_for(request)
            if isinstance(action, tuple):
                return None, *action
            if isinstance(action, int):
                raise Refusal(action, "AccessDenied" if action == 403 else "Injected")
            if action in ("close", "hang"):
                return action, 0, b""
            return action, *s3.serve(request, self.headers, body)
        except Refusal as refusal:
            return action, refusal.status, refusal.body

    def do_GET(self) -> None:
        length = int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        action, status, answer = self.decide(body) if len(body) == length else ("close", 0, b"")
        ending = str(action).removeprefix("stored_then_")
        self.close_connection = ending in ("close", "hang", "short")
        if ending == "hang":
            self.rfile.read()  # until the client gives up
        if ending in ("close", "hang"):
            return
        if ending == "503":
            status, answer = 503, Refusal(503, "SlowDown").body
        self.send_response(status)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer[: len(answer) // 2] if ending == "short" else answer)

    do_PUT = do_DELETE = do_GET
