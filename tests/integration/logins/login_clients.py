"""A node with TLS, and clients that present a token or a certificate in each of four protocols."""

import base64
import contextlib
import dataclasses
import http.client
import json
import os
import socket
import ssl

from harness import mqtt, resp_client, wire
from harness.logins import Authority
from harness.weir_test import SLOWNESS, Server, expect, expect_equal, run_weir, wait_until

EVERYTHING = ("--produce", "**", "--consume", "**")
DIRECT = {"no_proxy": "127.0.0.1"}  # the providers are on loopback
DENIED = 45


def tls_options(authority):
    certificate = authority.issue("node", "server")
    return ("--tls-certificate", certificate.file, "--tls-key", certificate.key_file)


def admin(node, *words, **options):
    """Runs the command as an administrator."""
    return run_weir("--socket", os.path.join(node.data, "socket"), *words, **options)


def access(node, *words, **options):
    return admin(node, "access", *words, **options)


def stored(node, pattern):
    return admin(node, "consume", "-n", pattern, "--output", "raw").lines


class TlsNode(Server):
    """Access is on. Clients trust `authority`."""

    def __init__(self, folder, *options, env=None):
        self.authority = Authority(os.path.join(folder, "nodes"), "nodes")
        options = (*tls_options(self.authority), *options)
        super().__init__(folder, *options, env=DIRECT | (env or {}))
        access(self, "on")


def tls_context(node, certificate=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(node.authority.file)
    if certificate:
        context.load_cert_chain(certificate.file, certificate.key_file)
    return context


@dataclasses.dataclass
class Refusal:
    """`kind` is "login", "rights" or "busy". Other refusals have the protocol's own code."""

    kind: object
    text: str


class Refused(Exception):
    def __init__(self, kind, text):
        self.refusal = Refusal(kind, text)
        super().__init__(self.refusal)


class Client:
    """Speaks TLS if the node has an `authority`. Each method may raise Refused.

    produce(namespace, data)  waits for the answer
    follow(namespace)         begins a tail
    receive()                 waits for the data of the tail's next event; EOFError at the end
    """

    def __init__(self, node, token=None, certificate=None, context=None, session=None):
        self.token = token
        self.socket = socket.create_connection(("127.0.0.1", node.port), 30 * SLOWNESS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if hasattr(node, "authority"):
            context = context or tls_context(node, certificate)
            self.socket = context.wrap_socket(
                self.socket, server_hostname="localhost", session=session
            )
        self.file = self.socket.makefile("rb")
        try:
            self.log_in()
        except Refused:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.file.close()
        self.socket.close()

    def wait_closed(self):
        """Returns the bytes that the node still sends."""
        received = b""
        with self, contextlib.suppress(ConnectionResetError):
            while piece := self.file.read1():
                received += piece
        return received


class Native(Client):
    def log_in(self):
        self.last_id = 0
        given = [self.token.encode()] if self.token else []
        if self.token and self.token.startswith("weir_"):
            given = [base64.urlsafe_b64decode(self.token.removeprefix("weir_") + "=")]
        self.ask(wire.HELLO, 1, 1, "test", 0, *given)

    def read(self):
        head = self.file.read(4)
        if not head:
            raise EOFError
        message = wire.unpack(self.file.read(int.from_bytes(head)))
        if message[0] == wire.R_ERROR:
            code, text, detail = message[3], message[4], (message[6:] or [0])[0]
            kinds = {wire.BUSY: "busy", DENIED: "login" if detail else "rights"}
            raise Refused(kinds.get(code, code), text)
        return message

    def ask(self, kind, *elements):
        self.last_id += 1
        message = wire.pack([kind, self.last_id, *elements])
        self.socket.sendall(len(message).to_bytes(4) + message)
        return self.read()

    def produce(self, namespace, data="x"):
        self.ask(wire.PRODUCE, None, 1, wire.event(namespace, data.encode()))

    def follow(self, namespace):
        self.ask(wire.SUBSCRIBE, None, {wire.FILTER: [[1, namespace]], wire.CREDIT_BYTES: 1 << 20})

    def receive(self):
        while (message := self.read())[0] != wire.D_SLICES:
            pass
        [(*_, data)] = wire.slices(message[-1])
        return data.decode()


class Http(Client):
    def log_in(self):
        self.headers = {"Host": "localhost"}
        if self.token:
            self.headers["Authorization"] = f"Bearer {self.token}"

    def makefile(self, _):
        """For HTTPResponse, which closes its file after the body."""
        return self.socket.makefile("rb")

    def ask(self, line, body="", headers=None):
        headers = self.headers | {"Content-Length": len(body)} | (headers or {})
        lines = [f"{line} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items())]
        self.socket.sendall("\r\n".join([*lines, "", body]).encode())
        answer = http.client.HTTPResponse(self)
        answer.begin()
        if answer.status >= 400:
            kinds = {401: "login", 403: "rights", 503: "busy"}
            raise Refused(kinds.get(answer.status, answer.status), json.load(answer)["detail"])
        return answer

    def produce(self, namespace, data="x"):
        self.ask(f"POST /events{namespace}", data).read()

    def follow(self, namespace):
        self.stream = self.ask(f"GET /events{namespace}?follow")

    def receive(self):
        for line in map(json.loads, self.stream):
            if "data" in line:
                return line["data"]
            if line["mark"] == "error":
                kind = "login" if line.get("detail_code") == "unknown_token" else "rights"
                raise Refused(kind, line["detail"])
        raise EOFError


class Redis(Client, resp_client.Resp):
    def log_in(self):
        if self.token:
            self.call("AUTH", self.token)

    def read(self):
        reply = super().read()
        if isinstance(reply, resp_client.Error):
            kinds = {"WRONGPASS": "login", "NOAUTH": "login", "NOPERM": "rights", "LOADING": "busy"}
            code, _, text = reply.partition(" ")
            raise Refused(kinds.get(code, code), text)
        return reply

    def produce(self, namespace, data="x"):
        self.call("XADD", namespace, "*", "data", data)

    def follow(self, namespace):
        self.namespace = namespace
        self.call("XLEN", namespace)
        self.send("XREAD", "BLOCK", 0, "STREAMS", namespace, 0)

    def receive(self):
        [[_, [[last, [_, data]]]]] = self.read()
        self.send("XREAD", "BLOCK", 0, "STREAMS", self.namespace, last)
        return data.decode()


class Mqtt(Client, mqtt.Connection):
    """`options` are those of CONNECT."""

    def __init__(self, node, token=None, certificate=None, context=None, session=None, **options):
        self.version, self.last_id, self.inbox, self.options = mqtt.V5, 0, [], options
        super().__init__(node, token, certificate, context, session)

    def log_in(self):
        self.connack = self.connect(password=self.token, **self.options)

    def read(self):
        packet = super().read()
        if isinstance(packet, mqtt.Packet) and (code := max([packet.code, *packet.codes])) >= 0x80:
            is_login = packet.type in (mqtt.CONNACK, mqtt.DISCONNECT)
            kinds = {0x86: "login", 0x87: "login" if is_login else "rights", 0x88: "busy"}
            raise Refused(kinds.get(code, code), packet.reason)
        return packet

    def produce(self, namespace, data="x"):
        self.publish(namespace[1:], data)

    def follow(self, namespace):
        self.subscribe(namespace[1:])

    def receive(self):
        message = self.inbox.pop(0) if self.inbox else self.read()
        self.acknowledge(message)
        return message.payload.decode()


# Redis comes first, because it cannot write to a namespace that has only plain events.
PROTOCOLS = (Redis, Native, Http, Mqtt)


def refusal_of(function, *arguments, **options):
    """Returns the Refusal that the function meets, or None."""
    try:
        function(*arguments, **options)
    except Refused as refused:
        return refused.refusal
    return None


def attempt(protocol, node, token=None, certificate=None, namespace="/a", reads=False):
    """Logs in, and produces an event or begins to read. Returns the Refusal, or None."""

    def act():
        with protocol(node, token, certificate) as client:
            (client.follow if reads else client.produce)(namespace)

    return refusal_of(act)


def expect_accepted(node, token=None, certificate=None, namespace="/a", case="", reads=False):
    for protocol in PROTOCOLS:
        refusal = attempt(protocol, node, token, certificate, namespace, reads)
        expect(refusal is None, f"{protocol.__name__} refuses {case or namespace}", refusal)


def expect_refusal(refusal, kind, words, case):
    is_right = refusal and refusal.kind == kind and words in refusal.text
    expect(is_right, f"{case}: expected a refusal ({kind}) with {words!r}", refusal)


def expect_refused(node, words, token=None, certificate=None, kind="login", case=""):
    for protocol in PROTOCOLS:
        refusal = attempt(protocol, node, token, certificate)
        expect_refusal(refusal, kind, words, f"{protocol.__name__} {case}")


def expect_forbidden(node, namespace, token=None, certificate=None, reads=False):
    """The login is valid, but lacks the right."""
    for protocol in PROTOCOLS:
        refusal = attempt(protocol, node, token, certificate, namespace, reads)
        expect_refusal(refusal, "rights", "", f"{protocol.__name__} in {namespace}")


def wait_accepted(node, token):
    """It only reads, which needs no leader."""
    wait_until(lambda: not attempt(Http, node, token, reads=True), "the login works", 20)
    expect_accepted(node, token, reads=True)


def wait_refused(node, words, token):
    def is_refused():
        refusal = attempt(Http, node, token, reads=True)
        return refusal and refusal.kind == "login"

    wait_until(is_refused, "the login is refused", 20)
    expect_refused(node, words, token)


def trust_issuer(node, provider, *rights):
    """Adds the source "company", and the rule "staff" for all its logins."""
    access(node, "trust", "company", *provider.trust_options)
    access(node, "add", "staff", "--from", "company", "--anyone", *(rights or EVERYTHING))


def trust_authority(node, file, *rights):
    """Adds the source "fleet", and the rule "devices" for all its logins."""
    access(node, "trust", "fleet", "--authority", file)
    access(node, "add", "devices", "--from", "fleet", *(rights or EVERYTHING))


def open_tails(node, namespace, token=None, certificate=None):
    """A tail of a new namespace in each protocol. Each has delivered an event."""
    tails = [protocol(node, token, certificate) for protocol in PROTOCOLS]
    for tail in tails:
        tail.follow(namespace)
    expect_delivery(node, namespace, tails)
    return tails


def announce(node, namespace, data):
    """Produces a numbered event, because Redis clients skip plain events."""
    admin(node, "produce", "-n", namespace, "-d", data, "--expect", "any")


def expect_delivery(node, namespace, tails):
    data = os.urandom(4).hex()
    announce(node, namespace, data)
    for tail in tails:
        expect_equal(tail.receive(), data, f"the event of {namespace} in {type(tail).__name__}")
