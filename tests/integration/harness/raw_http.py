"""HTTP requests and answers as bytes, for tests that control what is sent when."""

import contextlib
import re

from harness.weir_test import expect


def request(line, *headers, body=None):
    lines = [line.encode() + b" HTTP/1.1", b"Host: localhost", *map(str.encode, headers)]
    if body is not None:
        lines.append(b"Content-Length: %d" % len(body))
    return b"\r\n".join(lines) + b"\r\n\r\n" + (body or b"")


def read_to_end(connection):
    """What still comes; a reset loses nothing that was received before."""
    received = bytearray()
    with contextlib.suppress(ConnectionResetError):
        while piece := connection.recv(1 << 16):
            received += piece
    return bytes(received)


def answers_in(received):
    """(status, body) of each answer that has a length."""
    found = []
    while received:
        head, _, rest = received.partition(b"\r\n\r\n")
        length = int(re.search(rb"Content-Length: (\d+)", head + b"Content-Length: 0").group(1))
        found.append((int(head.split()[1]), rest[:length]))
        received = rest[length:]
    return found


def open_tails(server, count, *headers):
    tails = [server.connect() for _ in range(count)]
    for tail in tails:
        tail.sendall(request("GET /events?follow&from=end", *headers))
    for tail in tails:
        received = b""
        while b"caught-up" not in received:
            piece = tail.recv(1 << 16)
            expect(piece, "a tail was closed", received)
            received += piece
    return tails
