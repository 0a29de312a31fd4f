#!/usr/bin/env python3
"""Links between members: encrypted where both sides can, so that somebody between them reads
nothing, and gets no link if he tries to."""

import contextlib
import os
import socket
import ssl
import struct
import threading
import time

from harness.certificates import Authority
from harness.cluster import Cluster, Node, secret_env
from harness.weir_test import REDUCED, SLOWNESS, Server
from harness.weir_test import expect, expect_equal, main, test, wait_until
from harness.wire import Closed, Connection, pack, unpack

P_HELLO, P_PROOF = 96, 97
ABILITIES, ENCRYPTS = 4, 8  # where they are in a hello, and one of them
MIB = 1 << 20
TEXT = "nobody else may read this"


def links(node):
    """Whether each link that is up is encrypted."""
    members = node.cluster_status()["members"]
    return [member["is_encrypted"] for member in members if member["is_connected"]]


@test
def events_between_members_cannot_be_read(folder):
    for has_secret in (True, False):
        place = os.path.join(folder, str(has_secret))
        os.mkdir(place)
        env = {**(secret_env(place) if has_secret else {}), "WEIR_COMPRESSION": "none"}
        with Cluster(place, 3, start=False, env=env) as cluster:
            cluster.proxy.seen = bytearray()
            cluster.start()
            for node in cluster.nodes.values():
                node.produce("/a", TEXT)
                node.produce_lines("/big", ["z" * 900000] * 5)
            cluster.wait_equal()
            expect_equal(len(cluster.check_same_events()), 18, "events")
            said = set().union(*(links(node) for node in cluster.nodes.values()))
            expect_equal(said, {has_secret}, "whether links are encrypted")
            text = cluster[1].weir("cluster", "status").stdout
            expect(("Links:     encrypted" in text) == has_secret, "status says otherwise", text)
            expect_equal(TEXT.encode() in cluster.proxy.seen, not has_secret, "text on the wire")
            expect(len(cluster.proxy.seen) > 9 * MIB, "little was seen", len(cluster.proxy.seen))


class Member(Server):
    """Dials one address, or is dialled."""

    def __init__(self, folder, name, port=None, env=None):
        place = os.path.join(folder, name)
        os.mkdir(place)
        peers = [f"--peer-addr=127.0.0.1:{port}"] if port else []
        super().__init__(place, *peers, env=secret_env(folder) | (env or {}))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    cluster_status = Node.cluster_status


class Middle:
    """Somebody between a node that dials `port` and the one that listens at `target`."""

    def __init__(self, target, treat):
        self.target, self.treat = target, treat
        self.count = 0  # connections that were treated to the end
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.run, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def run(self):
        while True:
            try:
                dialler, _ = self.listener.accept()
            except OSError:
                return
            with dialler, contextlib.suppress(OSError):
                with socket.create_connection(("127.0.0.1", self.target)) as dialled:
                    for side in (dialler, dialled):
                        side.settimeout(20 * SLOWNESS)
                    self.treat(dialler, dialled)
            self.count += 1


def take_frame(source):
    head = source.recv(4, socket.MSG_WAITALL)
    return head + source.recv(struct.unpack(">I", head)[0], socket.MSG_WAITALL)


def pass_on(source, target):
    """One side speaks, then the other, until one has ended."""
    while data := source.recv(1 << 16):
        target.sendall(data)
        source, target = target, source


def decrypt(authority):
    """Lets the hellos through, and has a TLS connection of his own with each side."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(*authority.sign("middle"))
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname, client.verify_mode = False, ssl.CERT_NONE

    def treat(dialler, dialled):
        dialled.sendall(take_frame(dialler))
        dialler.sendall(take_frame(dialled))
        with server.wrap_socket(dialler, server_side=True) as near:
            with client.wrap_socket(dialled) as far:
                proof = take_frame_tls(near)
                expect_equal(unpack(proof[4:])[0], P_PROOF, "what comes encrypted")
                far.sendall(proof)
                pass_on(far, near)

    return treat


def take_frame_tls(source):
    data = b""
    while len(data) < 4 or len(data) < 4 + struct.unpack(">I", data[:4])[0]:
        data += source.recv(1 << 16)
    return data


def hide(of_dialler, of_dialled):
    """Makes hellos say that their sender does not encrypt."""

    def altered(frame, is_hidden):
        if not is_hidden:
            return frame
        hello = unpack(frame[4:])
        expect(hello[ABILITIES] & ENCRYPTS, "a hello without it", hello)
        hello[ABILITIES] &= ~ENCRYPTS
        message = pack(hello)
        return struct.pack(">I", len(message)) + message

    def treat(dialler, dialled):
        dialled.sendall(altered(take_frame(dialler), of_dialler))
        dialler.sendall(altered(take_frame(dialled), of_dialled))
        pass_on(dialler, dialled)

    return treat


@test
def nobody_gets_between_two_members(folder):
    ways = {
        "decrypts": (decrypt(Authority(os.path.join(folder, "authority"))), "decrypts the link"),
        "hides-both": (hide(True, True), "secrets differ"),
        "hides-first": (hide(True, False), "oversized frame"),
        "hides-second": (hide(False, True), "could not be encrypted"),
    }
    for name, (treat, complaint) in ways.items():
        with (
            Member(folder, f"{name}-1") as first,
            Middle(first.port, treat) as middle,
            Member(folder, f"{name}-2", middle.port) as second,
        ):
            first.produce("/a", TEXT)
            wait_until(lambda m=middle: m.count >= 3, f"{name}: several attempts", 30)
            expect_equal(links(first) + links(second), [], f"{name}: links")
            expect_equal(second.status()["events"], 0, f"{name}: events")
            first.process.stderr.wait_line(complaint)


@test
def a_node_that_requires_tls_refuses_a_member_that_does_not_offer_it(folder):
    with (
        Member(folder, "first", env={"WEIR_CLUSTER_TLS": "required"}) as first,
        Middle(first.port, hide(True, False)) as middle,
        Member(folder, "second", middle.port),
    ):
        first.process.stderr.wait_line("link refused: .*cluster_tls: required", 30)
        expect_equal(links(first), [], "links")


class Stranger(Connection):
    """Says that it is a member that encrypts, and then some bytes."""

    def __init__(self, node, then):
        super().__init__(node, hello=False)
        nonce, uuid = os.urandom(32), os.urandom(16)
        hello = (1, 1, 15, "a test", "weir", bytes(16), uuid, 0, 0, False, 1, [7], "", nonce)
        with contextlib.suppress(Closed):  # there are too many
            self.send_frame(pack([P_HELLO, 0, *hello]))
            expect_equal(self.receive()[0], P_HELLO, "what comes first")
            self.send_bytes(then)


@test
def half_a_handshake_costs_little(folder):
    """The links that are up do not notice, and each of these ends by itself."""
    with Member(folder, "1") as first, Member(folder, "2", first.port) as second:
        wait_until(lambda: links(first) == [True], "a link")
        before = first.rss_bytes()
        begin = b"\x16\x03\x01\x02\x00\x01\x00"
        strangers = [Stranger(first, begin[: number % 8]) for number in range(100)]
        first.produce("/a", "x")
        wait_until(lambda: len(second.events()) == 1, "the event is there")
        for stranger in strangers:
            with stranger:
                left = b""
                stranger.socket.settimeout(20 * SLOWNESS)
                with contextlib.suppress(ConnectionResetError):
                    while piece := stranger.socket.recv(1 << 16):
                        left += piece
                expect(len(left) < 1024, "it goes on", left)
        growth_max = 8 * MIB * (4 if REDUCED else 1)  # a sanitizer keeps freed memory
        expect(first.rss_bytes() < before + growth_max, "memory", before, first.rss_bytes())
        expect_equal(links(first), [True], "the link")


@test
def strangers_get_few_handshakes(folder):
    """Each takes the loop that the cluster lives in a millisecond or more."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    out = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), out).do_handshake()
    begin = out.read()
    with Member(folder, "1") as node:
        answered = 0
        since = time.monotonic()
        for _ in range(300):
            with Stranger(node, begin) as stranger, contextlib.suppress(ConnectionResetError):
                answered += stranger.socket.recv(1) == b"\x16"
        allowed = 33 + (time.monotonic() - since) / 0.05
        expect(32 <= answered <= allowed, "handshakes", answered, allowed)


if __name__ == "__main__":
    main()
