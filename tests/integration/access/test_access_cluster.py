#!/usr/bin/env python3
"""Who may do what, where it is kept and how members learn of it."""

import json
import os
import shutil
import socket
import stat
import struct

from harness.cluster import Cluster
from harness.cursors import bare
from harness.data_files import copy_data, revert
from harness.http_requests import ask
from harness.weir_test import (
    SLOWNESS,
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    test,
    wait_until,
)
from harness.wire import HELLO, STATUS, Connection

ACCESS, R_ERROR, R_ACCESS = 18, 72, 77
LIST, ADD, CHANGE, REMOVE, ON, OFF, SOCKET = range(7)
BUSY, REFUSED, EXISTS, DENIED = 38, 42, 44, 45


def over(path, *arguments, **options):
    """The command through a Unix socket."""
    return run_weir("--socket", path, *arguments, **options)


class OwnSocket:
    """Connects to a node through the socket in its data directory."""

    def __init__(self, node):
        self.path = os.path.join(node.data, "socket")

    def connect(self, timeout=10):
        connected = socket.socket(socket.AF_UNIX)
        connected.settimeout(timeout * SLOWNESS)
        connected.connect(self.path)
        return connected


def rights(*entries):
    """To read and write: names or subtrees."""
    texts = [entry.encode() for entry in entries]
    each = b"".join(struct.pack(">BH", b"*" not in t, len(t)) + t for t in texts)
    return struct.pack(">BBB", 0, len(texts), len(texts)) + each + each


def access(node, which, name="", what=b"", expires=0):
    """The reply to an administrator's request."""
    with Connection(OwnSocket(node)) as connection:
        return connection.ask(ACCESS, which, name, what, expires)


def done(node, which, *arguments):
    reply = access(node, which, *arguments)
    expect(reply[0] == R_ACCESS, "it was refused", reply)
    return reply


def names(node):
    rows, found = done(node, LIST)[6], []
    while rows:
        length = int.from_bytes(rows[:4], "big")
        row, rows = rows[4 : 4 + length], rows[4 + length :]
        found.append(row[75 : 75 + row[74]].decode())
    return sorted(found)


def refusal(node, token=None):
    """The error of a node to a client that comes by TCP with this token; None: it is served."""
    with Connection(node, hello=False) as connection:
        connection.ask(HELLO, 1, 1, "test", 0, *([token] if token else []))
        reply = connection.ask(STATUS)
        expect(reply[0] != R_ERROR or reply[3] in (BUSY, DENIED), "another error", reply)
        return reply[3] if reply[0] == R_ERROR else None


def may(node, token=None):
    return refusal(node, token) is None


def secret(folder):
    """What every node is given, for access to be turned on."""
    path = os.path.join(folder, "secret")
    with open(path, "w", encoding="ascii") as file:
        file.write("0123456789abcdef0123456789abcdef\n")
    os.chmod(path, 0o600)
    return {"WEIR_CLUSTER_SECRET_FILE": path}


def secured(folder, count, *options):
    cluster = Cluster(folder, count, *options, start=False)
    for node in cluster.nodes.values():
        node.env = secret(folder)
    return cluster


def is_linked(node, actor):
    members = node.cluster_status()["members"]
    return next(member["is_connected"] for member in members if member["actor"] == actor)


# --- The socket ------------------------------------------------------------------------------


@test
def every_node_has_a_socket_in_its_data_directory(folder):
    server = Server(folder)
    path = os.path.join(server.data, "socket")
    expect_equal(stat.S_IMODE(os.stat(path).st_mode), 0o660, "mode")
    over(path, "produce", "-n", "/a", "-d", "one")
    server.kill()
    expect(os.path.exists(path), "the socket went with a node that was killed")
    server.start()
    expect_equal(len(server.events("-n", "/a")), 1, "events")
    over(path, "produce", "-n", "/a", "-d", "two")
    server.stop()
    expect(not os.path.exists(path), "the socket stays after a clean stop")


@test
def a_file_in_its_place_does_not_keep_a_node_from_starting(folder):
    server = Server(folder)
    server.produce("/a", "zero")
    server.stop()
    with open(os.path.join(server.data, "socket"), "w", encoding="ascii"):
        pass
    server.start()
    server.produce("/a", "one")
    server.process.stderr.wait_line("this node has no socket in its data directory")


@test
def a_node_says_where_its_socket_is_however_long_the_path(folder):
    long = os.path.join(folder, "d" * 120)
    os.mkdir(long)
    for place in (folder, long):
        server = Server(place)
        with Connection(server) as connection:
            reply = connection.ask(ACCESS, SOCKET, "", b"", 0)
        over(reply[3], "status")
        server.stop()


@test
def only_administrators_manage_tokens(folder):
    server = Server(folder, env={"WEIR_SOCKET_ADMIN": "false"})
    for place in (server, OwnSocket(server)):
        with Connection(place) as connection:
            connection.expect_error(connection.ask(ACCESS, LIST, "", b"", 0), DENIED)
    server.env = {}
    server.restart()
    done(server, LIST)


# --- One node --------------------------------------------------------------------------------


@test
def tokens_are_made_changed_and_removed(folder):
    server = Server(folder)
    token = done(server, ADD, "shop", rights("/orders/**"))[4]
    expect_equal(len(token), 32, "bytes of a token")
    expect_equal(access(server, ADD, "shop", rights("/a"))[3], EXISTS, "error")
    expect_equal(access(server, ADD, "a b", rights("/a"))[0], R_ERROR, "a bad name")
    expect_equal(access(server, ADD, "b", b"\x00\x01")[0], R_ERROR, "bad rights")
    expect_equal(access(server, ADD, "b", rights("/a"), 1)[0], R_ERROR, "an old expiry")
    expect_equal(access(server, REMOVE, "none")[0], R_ERROR, "an unknown name")
    done(server, CHANGE, "shop", rights("/a"), 2**64 - 1)
    expect_equal(names(server), ["shop"], "tokens")
    expect(may(server, token) and may(server), "a token is needed before access is on")
    expect(not may(server, b"x" * 32), "an unknown token is accepted")
    server.restart()
    expect(may(server, token), "the token is gone after a restart")
    done(server, REMOVE, "shop")
    expect_equal(names(server), [], "tokens")
    expect(not may(server, token), "a token that was removed is accepted")


@test
def access_stays_on_until_it_is_turned_off(folder):
    server = Server(folder)
    token = done(server, ADD, "shop", rights("/orders/**"))[4]
    expect(done(server, ON)[5], "it is not on")
    for _ in range(2):
        expect(may(server, token), "a token is refused")
        expect(not may(server), "no token is needed")
        server.kill()
        server.start()
    expect(os.path.exists(os.path.join(server.data, "access-on")), "no file says so")
    expect(not done(server, OFF)[5], "it is on still")
    expect(may(server), "a token is needed")
    expect(not os.path.exists(os.path.join(server.data, "access-on")), "the file is there")
    server.restart()
    expect(may(server), "a token is needed")


@test
def a_log_that_forgot_that_access_is_on_opens_nothing(folder):
    server = Server(folder)
    server.stop()
    with open(os.path.join(server.data, "access-on"), "w", encoding="ascii") as file:
        file.write("1234.1")
    server.start()
    expect(not may(server), "the node is open")
    expect_equal(server.status()["access"], "on", "what it says")
    done(server, OFF)
    expect(may(server), "the node is closed")


@test
def access_can_be_turned_on_although_an_earlier_on_is_lost(folder):
    server = Server(folder)
    token = done(server, ADD, "shop", rights("/orders/**"))[4]
    server.stop()
    with open(os.path.join(server.data, "access-on"), "w", encoding="ascii") as file:
        file.write("1234.1")
    server.start()
    expect_equal(refusal(server, token), BUSY, "error while it waits")
    done(server, ON)
    expect(may(server, token), "the token is refused")
    expect_equal(refusal(server), DENIED, "error without a token")


@test
def a_node_that_only_reads_wants_the_same_tokens(folder):
    server = Server(folder)
    token = done(server, ADD, "shop", rights("/orders/**"))[4]
    done(server, ON)
    server.stop()
    server.options = ["--read-only", server.data]
    server.start()
    expect(may(server, token), "the token is refused")
    expect(not may(server), "no token is needed")


@test
def an_open_address_raises_an_alarm(folder):
    if os.getuid() != 0 or not shutil.which("unshare"):
        raise Skip("needs root and unshare, for a network of its own")
    isolated = ("unshare", "--net")
    server = Server(folder, "--listen", "*", prefix=isolated)

    def codes():
        path = os.path.join(server.data, "socket")
        status = json.loads(over(path, "cluster", "status", "--output", "json").stdout)
        return [alarm["code"] for alarm in status["alarms"]]

    expect_equal(codes(), [], "alarms while other machines are refused")
    for protocol in ("NATIVE", "HTTP", "REDIS", "MQTT"):
        server.stop()
        server = Server(folder, "--listen", "*", prefix=isolated, env={f"WEIR_{protocol}": "open"})
        expect_equal(codes(), ["access_off"], f"alarms while {protocol} is open")
    done(server, ON)
    expect_equal(codes(), ["plain_text"], "alarms while it is on")
    server.options = []
    server.restart()
    expect_equal(codes(), [], "alarms of a node that only this machine reaches")


# --- Members ---------------------------------------------------------------------------------


@test
def members_agree_on_who_may_do_what(folder):
    with secured(folder, 3) as cluster:
        cluster.start()
        token = done(cluster[1], ADD, "shop", rights("/orders/**"))
        expect("all 3 members" in token[3], "who knows it", token)
        done(cluster[2], ON)
        for node in cluster.nodes.values():
            wait_until(lambda n=node: not may(n), "a token is needed")
            expect(may(node, token[4]), "the token is refused")
        cluster[3].kill()
        removed = done(cluster[1], REMOVE, "shop")
        expect("2 of 3" in removed[3] and "actor 3" in removed[3], "who does not know it", removed)
        expect(not may(cluster[2], token[4]), "a token that was removed is accepted")
        cluster[3].start()
        wait_until(lambda: not may(cluster[3], token[4]), "the removal arrives")
        wait_until(lambda: access(cluster[3], OFF)[0] == R_ACCESS, "it takes changes again")
        for node in cluster.nodes.values():
            wait_until(lambda n=node: may(n), "no token is needed")


@test
def an_on_that_nobody_holds_closes_no_other_member(folder):
    with secured(folder, 2) as cluster:
        cluster.start()
        cluster[2].stop()
        with open(os.path.join(cluster[2].data, "access-on"), "w", encoding="ascii") as file:
            file.write("1234.1")
        cluster[2].start()
        wait_until(lambda: is_linked(cluster[1], 2), "the link is up")
        expect_equal(refusal(cluster[2]), BUSY, "error of the one that waits for it")
        expect(may(cluster[1]), "the other one is closed")


@test
def a_restored_member_serves_nobody_until_it_has_caught_up(folder):
    backup = os.path.join(folder, "backup")
    with secured(folder, 2) as cluster:
        cluster.start()
        cluster[2].stop()
        copy_data(cluster[2].data, backup)
        cluster[2].start()
        cluster.wait_ready()
        token = done(cluster[1], ADD, "shop", rights("/orders/**"))[4]
        done(cluster[1], ON)
        cluster[2].stop()
        shutil.rmtree(cluster[2].data)
        os.rename(backup, cluster[2].data)
        cluster[2].start()
        cluster[2].process.stderr.wait_line("this node does not know all tokens yet")
        wait_until(lambda: may(cluster[2], token), "it has caught up")
        expect(not may(cluster[2]), "no token is needed")


@test
def a_node_that_is_no_member_yet_sends_clients_elsewhere(folder):
    with secured(folder, 3) as cluster:
        cluster.start()
        token = done(cluster[1], ADD, "shop", rights("/orders/**"))[4]
        done(cluster[1], ON)
        cluster.wait_equal()
        cluster[3].stop()  # without its consent nobody joins
        newcomer = cluster.add(4)
        newcomer.env = secret(folder)
        newcomer.start()

        def has_tokens():  # its port begins to refuse clients at any moment
            [status] = over(OwnSocket(newcomer).path, "status", "--output", "json").json_lines()
            return bare(status["cursor"]) == bare(cluster[1].cursor())

        wait_until(has_tokens, "the tokens arrive")
        expect_equal(refusal(newcomer, token), BUSY, "error to a valid token")
        cluster[3].start()
        wait_until(lambda: may(newcomer, token), "it is a member")


@test
def a_node_that_was_never_a_member_stays_closed_when_it_is_cut_off(folder):
    with secured(folder, 2) as cluster:
        cluster.start()
        done(cluster[1], ON)
        cluster[2].stop()
        newcomer = cluster.add(3)
        newcomer.env = secret(folder)
        newcomer.start()
        newcomer.process.stderr.wait_line("this node does not know all tokens yet")
        cluster[1].stop()
        newcomer.stop()
        newcomer.start()
        expect_equal(refusal(newcomer), BUSY, "error without a token")


@test
def a_node_with_a_full_disk_accepts_no_removed_token(folder):
    with secured(folder, 3) as cluster:
        cluster.start()
        token = done(cluster[1], ADD, "shop", rights("/orders/**"))[4]
        kept = done(cluster[1], ADD, "kept", rights("/orders/**"))[4]
        admin = over(OwnSocket(cluster[1]).path, "access", "add", "boss", "--admin").lines[0]
        done(cluster[1], ON)
        full = cluster[3]
        wait_until(lambda: refusal(full) == DENIED, "node 3 needs tokens")
        full.stop()
        full.env = {**secret(folder), "WEIR_DISK_RESERVE_MB": str(1 << 30)}
        full.start()
        wait_until(lambda: may(full, token), "the full node serves clients")
        for node in (cluster[1], cluster[2]):
            wait_until(lambda: is_linked(node, 3), f"node {node.number} is linked to it")
        said = done(cluster[1], REMOVE, "shop")[3]
        expect("refuse all tokens" in said and "actor 3" in said, "the full node's state", said)
        expect("accept the token" not in said, "the answer warns without cause", said)
        wait_until(lambda: not may(full, token), "the full node refuses the token")
        expect_equal(refusal(full, kept), BUSY, "error at the full node")
        expect(may(cluster[2], kept), "a healthy node refuses a valid token")
        bearer = {"Authorization": f"Bearer {admin}"}
        detail = ask(full, "GET", "/metrics", headers=bearer, status=503).body
        expect(b"disk is full" in detail and b"--socket" in detail, "cause and remedy", detail)
        detail = ask(full, "GET", "/readyz", status=None).body
        expect(b"disk is full" in detail, "the cause", detail)
        seen = ask(cluster[2], "GET", "/metrics", headers=bearer).body
        expect(b'{member="3",code="disk_full"} 1' in seen, "another member's view", seen)
        over(OwnSocket(full).path, "retention", "set", "/orders/**", "--age", "1h", "--yes")
        full.stop()
        full.env = secret(folder)
        full.start()
        wait_until(lambda: may(full, kept) and not may(full, token), "it has caught up")


@test
def a_rescue_keeps_what_was_changed_alone(folder):
    snapshot = os.path.join(folder, "snapshot")
    with secured(folder, 3, "--start-wait", "100ms") as cluster:
        cluster.start()
        node = cluster[1]
        token = done(node, ADD, "shop", rights("/orders/**"))[4]
        cluster.wait_equal()
        node.stop()
        copy_data(node.data, snapshot)
        node.start()
        cluster.wait_ready()
        kept = done(node, ADD, "kept", rights("/orders/**"))[4]
        node.produce("/a", *[f"known {n}" for n in range(100)])
        cluster.wait_equal()
        for each in cluster.nodes.values():
            each.stop()
        revert(node, snapshot, "log", "identity")
        node.start()
        wait_until(node.may_produce, "it produces alone")
        done(node, ADD, "new", rights("/orders/**"))  # its event has the id of that of "kept"
        done(node, REMOVE, "shop")
        cluster[2].start()
        cluster[3].start()
        wait_until(lambda: node.has_alarm("forked_strand"), "the fork is noticed")
        wait_until(lambda: node.weir("cluster", "rescue", "--yes", status=None).status == 0, "it")
        for each in (cluster[2], cluster[3]):
            wait_until(lambda n=each: names(n) == ["kept", "new"], "all changes are here")
            expect(not may(each, token), "the removed token is accepted")
            expect(may(each, kept), "a token of the others is lost")


@test
def access_is_not_turned_on_without_every_member(folder):
    with secured(folder, 2) as cluster:
        cluster.start()
        cluster[2].kill()
        wait_until(lambda: not is_linked(cluster[1], 2), "the link ends")
        refused = access(cluster[1], ON)
        expect_equal(refused[3], REFUSED, "error")
        expect("actor 2" in refused[4], "who is away", refused)
        expect(may(cluster[1]), "the node is closed")


@test
def access_is_not_turned_on_without_a_secret(folder):
    with Cluster(folder, 2) as cluster:
        refused = access(cluster[1], ON)
        expect_equal(refused[3], REFUSED, "error")
        expect("cluster_secret_file" in refused[4], "the remedy", refused)


@slow_test
def access_on_needs_every_member_where_not_all_are_linked(folder):
    with secured(folder, 9) as cluster:
        cluster.start()
        cluster[9].stop()
        cluster[1].stop()  # it may have had a link to that member, whose hello would count
        wait_until(cluster[1].start_with().may_produce, "the restart", 60)
        refused = []
        wait_until(
            lambda: refused.append(access(cluster[1], ON)) or "actor 9" in str(refused[-1]),
            "the absent member is named",
            60,
        )
        expect(all(reply[3] == REFUSED for reply in refused), "it was turned on", refused)
        cluster[9].start()
        wait_until(lambda: access(cluster[1], ON)[0] == R_ACCESS, "access is on", 60)


if __name__ == "__main__":
    main()
