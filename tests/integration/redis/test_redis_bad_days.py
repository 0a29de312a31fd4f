#!/usr/bin/env python3
"""Redis clients that never read, leave while they wait, or meet a node that stops."""

import contextlib
import signal
import socket

from harness.resp_client import Error, Resp, encode
from harness.weir_test import REDUCED, Server
from harness.weir_test import expect, expect_equal, main, test, wait_until

MIB = 1 << 20


def add(client, key, count, value=b"x"):
    return client.pipeline([["XADD", key, "*", "data", value]] * count)


def wait_for_subscriptions(server, count):
    wait_until(lambda: server.status()["subscriptions"] == count, f"{count} subscriptions")


@test
def a_long_pipeline_may_be_written_before_it_is_read(folder):
    count = 20000 if REDUCED else 200000
    with Resp(Server(folder).port) as client:
        ids = add(client, "/a", count)
        expect_equal([int(i.split(b"-")[1]) for i in ids], list(range(1, count + 1)), "numbers")


@test
def clients_that_never_read_share_bounded_memory(folder):
    server = Server(folder)
    with Resp(server.port) as client, contextlib.ExitStack() as stack:
        add(client, "/a", 2000, b"x" * 10000)
        before = server.rss_bytes()
        deaf = [stack.enter_context(Resp(server.port)) for _ in range(60)]
        for other in deaf:  # together they ask for 12 GB
            other.socket.sendall(encode("XRANGE", "/a", "-", "+") * 10)
        for other in deaf:
            other.socket.recv(1, socket.MSG_PEEK)
        grown = (server.rss_bytes() - before) // MIB
        expect(grown < 250 or REDUCED, f"the node has grown by {grown} MiB")
        refusal = client.call("XRANGE", "/a", "-", "+")
        expect(isinstance(refusal, Error) and refusal.startswith("OOM "), "the budget is not used")
        expect_equal(len(client.call("XRANGE", "/a", "-", "+", "COUNT", 20)), 20, "entries")
        expect(isinstance(add(client, "/b", 1, b"x" * 900000)[0], bytes), "a write is refused")
        stack.close()
        wait_until(lambda: isinstance(client.call("XRANGE", "/a", "-", "+"), list), "a long reply")


@test
def a_blocked_command_holds_back_only_its_connection(folder):
    server = Server(folder)
    with Resp(server.port) as reader, Resp(server.port) as writer:
        reader.socket.sendall(encode("XREAD", "BLOCK", 0, "STREAMS", "/a", "$") + encode("PING"))
        wait_for_subscriptions(server, 1)
        entry = add(writer, "/a", 1)[0]
        expect_equal(reader.read(), [[b"/a", [[entry, [b"data", b"x"]]]]], "the first reply")
        expect_equal(reader.read(), "PONG", "the second reply")


@test
def blocked_clients_that_leave_take_nothing_with_them(folder):
    server = Server(folder)
    take = ["XREADGROUP", "GROUP", "g", "w", "BLOCK", 0, "STREAMS", "/a", ">"]
    with Resp(server.port) as client:
        client.call("XGROUP", "CREATE", "/a", "g", "$", "MKSTREAM")
        connections = server.status()["connections"]
        with Resp(server.port) as worker, Resp(server.port) as reader:
            worker.socket.sendall(encode(*take) + encode("PING"))
            reader.send("XREAD", "BLOCK", 0, "STREAMS", "/a", "$")
            wait_until(lambda: server.status()["subscriptions"] > 0, "a blocked reader")
        wait_until(lambda: server.status()["connections"] == connections, "closed connections")
        entry = add(client, "/a", 1)[0]
        expect_equal(client.call(*take)[0][1][0][0], entry, "the entry")
        expect_equal(client.call("XPENDING", "/a", "g", "-", "+", 9)[0][3], 1, "deliveries")


@test
def a_client_that_has_finished_sending_gets_its_replies(folder):
    with Resp(Server(folder).port) as client:
        client.socket.sendall(encode("XADD", "/a", "*", "k", "v") * 100 + encode("XLEN", "/a"))
        client.socket.shutdown(socket.SHUT_WR)
        expect_equal([client.read() for _ in range(101)][-1], 100, "the length")


@test
def a_stopping_node_closes_waiting_clients_and_answers_its_writes(folder):
    server = Server(folder)
    with contextlib.ExitStack() as stack:
        idle, reader, worker, writer = [stack.enter_context(Resp(server.port)) for _ in range(4)]
        idle.call("XGROUP", "CREATE", "/b", "g", "$", "MKSTREAM")
        worker.send("XREADGROUP", "GROUP", "g", "w", "BLOCK", 0, "STREAMS", "/b", ">")
        reader.send("XREAD", "BLOCK", 0, "STREAMS", "/b", "$")
        wait_until(lambda: server.status()["subscriptions"] > 0, "a blocked reader")
        writer.socket.sendall(encode("XADD", "/a", "*", "k", "v") * 20000)
        server.process.signal(signal.SIGTERM)
        replies = []
        with contextlib.suppress(EOFError, ConnectionResetError):
            while True:
                replies.append(writer.read())
        expect_equal(server.process.wait(), 0, "exit status")
        for client in (idle, reader, worker):
            expect_equal(client.file.read(), b"", "the last bytes")
    errors = [reply for reply in replies if isinstance(reply, Error)]
    expect(all(error.startswith("TRYAGAIN ") for error in errors), "wrong errors", errors)
    with Resp(server.start().port) as client:
        stored = [entry[0] for entry in client.call("XRANGE", "/a", "-", "+")]
    ids = replies[: len(replies) - len(errors)]
    # Without an error, the outcome of the unanswered writes is unknown.
    expect_equal(stored if errors else stored[: len(ids)], ids, "the stored entries")


if __name__ == "__main__":
    main()
