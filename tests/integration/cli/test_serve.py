#!/usr/bin/env python3
"""`weir serve` turns HTTP requests into events, and replies into responses."""

import contextlib
import http.client
import os
import select
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster import Cluster
from harness.pages import Section
from harness.small_disk import fill_with_file, small_disk
from harness.weir_test import CLI, Process, Server, expect, expect_equal, free_port, main
from harness.weir_test import slow_test, test, wait_until

PRODUCED = 67
MIB = 1 << 20
CGI = "content-type=application/x-cgi"
Connection = http.client.HTTPConnection


class Site:
    """A running `weir serve` for /web."""

    def __init__(self, node: Server, *options: str, env: dict[str, str] | None = None) -> None:
        self.node, self.port, self.taken = node, free_port(), 0
        usual = ("-n", "/web", "--listen", str(self.port), "--timeout", "60s", "--expire=never")
        self.process = node.weir_start("serve", *usual, *options, env=env)
        self.process.stderr.wait_line("serving /web at http://127.0.0.1:", 30)

    def echo(self) -> "Site":
        self.node.weir_start(*"exec --subscription web -n /web --reply -j 4 -- cat".split())
        return self

    def send(self, method: str = "GET", target: str = "/", **parts: object) -> Connection:
        connection = Connection("127.0.0.1", self.port, timeout=60)
        connection.request(method, target, **parts)
        return connection

    def status(self, *line: str, **parts: object) -> int:
        return self.send(*line, **parts).getresponse().status

    def raw(self, data: bytes) -> socket.socket:
        client = socket.create_connection(("127.0.0.1", self.port), timeout=60)
        client.sendall(data)
        return client

    def take(self) -> dict:
        """Waits for the next request's event."""
        self.taken += 1
        return wait_until(lambda: self.node.events("-n", "/web")[self.taken - 1 :], "a request")[0]

    def reply(self, request: dict, data: str, *attributes: str) -> None:
        options = ["-P", request["id"], *(f"--attr={each}" for each in attributes)]
        self.node.produce("/web/reply", data, options=options)

    def response_to(self, data: str, *attributes: str) -> http.client.HTTPResponse:
        connection = self.send()
        self.reply(self.take(), data, *attributes)
        return connection.getresponse()

    def stop(self) -> None:
        self.process.signal(signal.SIGTERM)
        expect_equal(self.process.wait(), 0, "the exit status")


@test
def the_example_of_the_manual_works(folder: str) -> None:
    ports = {3000: Server(folder).port, 8080: free_port()}
    with Section("serving.md", "A first service", folder, ports) as section:
        section.run_examples()


@test
def a_request_keeps_its_target_and_the_chosen_headers(folder: str) -> None:
    site = Site(Server(folder), "--header", "X-Tag", "--header", "x-tag").echo()
    client = site.raw(
        b"PURGE /%ff/%00/..?a=b+c&d HTTP/1.1\r\nHost: localhost\r\nX-TAG: 1\r\nCookie: a=b\r\n"
        b"Authorization: secret\r\nx-tag: 2\r\nContent-Length: 2\r\n\r\nhi"
    )
    expect_equal(client.recv(12), b"HTTP/1.1 200")
    expected = {"method": "PURGE", "path": "/%ff/%00/..", "query": "a=b+c&d"}
    expected |= {"header.host": "localhost", "header.x-tag": "1, 2"}
    expect_equal(dict(site.take()["attributes"]), expected)
    expect_equal(site.status(headers={"User-Agent": b"caf\xe9"}), 200)
    pipelined = site.raw(b"HEAD / HTTP/1.1\r\nHost: [::1]\r\n\r\nGET /\xff HTTP/1.0\r\n\r\n")
    expect_equal(pipelined.makefile("rb").read().count(b" 200 OK"), 2)
    site.stop()


@test
def a_reply_gives_the_status_and_the_headers(folder: str) -> None:
    site = Site(Server(folder))
    cookies = ("header.set-cookie=a=1", "header.Set-Cookie=b=2")
    head = "Status: 201 Made\r\nSet-Cookie: a=1\nSet-Cookie:b=2\nContent-Type: a/b\n"
    for response in (
        site.response_to("body", "status=201", "content-type=a/b", *cookies),
        site.response_to(head + "Content-Length: 1\nEmpty:\n\r\nbody", CGI),
    ):
        expect_equal((response.status, response.read()), (201, b"body"))
        expect_equal(response.headers.get_all("Set-Cookie"), ["a=1", "b=2"])
        expect_equal(response.headers.get_all("Content-Type"), ["a/b"])
    expect_equal(site.response_to("Status: 404\n\n").read(), b"Status: 404\n\n")
    expect_equal(site.response_to("Location: /a\n\n", CGI).status, 302)
    expect_equal(site.response_to("ignored", "status=204").status, 204)
    invalid = ["error=secret", "status=101", "status=2000", "header.a=b\r\nc: d", "header.a b=c"]
    invalid += ["header.Transfer-Encoding=chunked", "content-type=a\nb", "header.a=" + "b" * 17000]
    for attribute in [*invalid, CGI]:
        response = site.response_to("secret", attribute)
        expect(response.status == 502 and b"secret" not in response.read(), attribute[:40])
    site.process.stderr.wait_line("the worker failed: secret")


@test
def each_client_of_two_servers_gets_its_own_reply(folder: str) -> None:
    node = Server(folder)
    sites = [Site(node).echo(), Site(node)]

    def ask(number: int) -> None:
        connection = Connection("127.0.0.1", sites[number % 2].port, timeout=60)
        for size in 0, 1, 1000, MIB if number < 2 else 2:
            body = bytes([number]) * size
            connection.request("POST", "/", body)
            expect(connection.getresponse().read() == body, f"client {number} got another body")

    with ThreadPoolExecutor(24) as pool:
        list(pool.map(ask, range(24)))


def delay_result(listener: socket.socket, node: Server) -> None:
    """Forwards one connection, but holds each PRODUCED back until an event with "early" passed."""
    held = b""
    with listener.accept()[0] as client, node.connect() as server, contextlib.suppress(OSError):
        server.settimeout(None)
        while ready := select.select([client, server], [], [], 60)[0]:
            length = ready[0].recv(4, socket.MSG_WAITALL)
            if not length:
                return
            frame = length + ready[0].recv(int.from_bytes(length, "big"), socket.MSG_WAITALL)
            if ready[0] is client:
                server.sendall(frame)
            elif frame[5] == PRODUCED:
                held = frame
            else:
                client.sendall(frame + held if b"early" in frame else frame)


@test
def a_reply_may_arrive_before_the_id_of_its_request(folder: str) -> None:
    node = Server(folder)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        for _ in range(3):  # the checks of rights and policies have their own connections
            threading.Thread(target=delay_result, args=(listener, node), daemon=True).start()
        site = Site(node, "-p", str(listener.getsockname()[1]))
        response = site.response_to("early", "status=202")
        expect_equal((response.status, response.read()), (202, b"early"))
        site.stop()


@test
def large_and_foreign_requests_are_not_stored(folder: str) -> None:
    site = Site(Server(folder), "--allow-host=shop.example", "--allow-origin=https://app.example")
    link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
    expect_equal(site.status("POST", body=bytes(MIB + 1)), 413)
    expect_equal(site.status("POST", body=iter([bytes(MIB), b"x"])), 413)
    expect_equal(site.status("POST", headers={"Content-Length": str(1 << 40)}), 413)
    expect_equal(site.status("GET", "/" + "a" * 8192), 414)
    expect_equal(site.status("GET", "/?" + "a&" * 4000), 414)
    expect_equal(site.status("CONNECT"), 400)
    expect_equal(site.status("GET", "a"), 400)
    expect_equal(site.status(headers={"Accept": "a" * 17000}), 431)
    expect_equal(site.status(headers={f"h{i}": "a" for i in range(129)}), 431)
    for headers in {"Host": "b.example"}, {"Origin": "http://b.example"}, {"Origin": "null"}, link:
        expect_equal(site.status(headers=headers), 403, str(headers))
    expect_equal(site.node.events(), [])
    site.echo()
    expect_equal(site.status("GET", "/?" + "a&" * 511), 200)
    for origin in "https://app.example", f"http://127.0.0.1:{site.port}":
        expect_equal(site.status(headers={"Origin": origin}), 200, origin)
    expect_equal(site.status(headers={"Host": "Shop.example:80", **link}), 200)
    site.stop()


@test
def an_ambiguous_head_is_refused_and_ends_the_connection(folder: str) -> None:
    site = Site(Server(folder)).echo()
    for lines in (
        b"Content-Length: 2\r\ncontent-length: 5",
        b"Content-Length: 2\r\nTransfer-Encoding: chunked",
        b"Transfer-Encoding: gzip, chunked",
        b"Content-Length : 5",
        b"Host: b.example",
    ):
        client = site.raw(b"POST / HTTP/1.1\r\nHost: localhost\r\n%b\r\n\r\n0\r\n\r\n" % lines)
        expect_equal(client.recv(12), b"HTTP/1.1 400", str(lines))
        expect(b"Connection: close" in client.makefile("rb").read(), "kept alive", lines)
    expect_equal(site.node.events("-n", "/web"), [])
    site.stop()


@slow_test
def the_whole_buffer_can_wait_for_a_node(folder: str) -> None:
    site = Site(Server(folder), "--timeout", "10m", "--max-waiting", "80")
    site.node.stop()
    site.process.stderr.wait_line("reconnecting")
    waiting = [site.send("POST", body=bytes(MIB)) for _ in range(81)]
    expect(select.select([each.sock for each in waiting], [], [], 60)[0], "none was refused")
    site.node.start()
    site.echo()
    expect_equal(sorted(each.getresponse().status for each in waiting), [200] * 80 + [503])
    site.stop()


@slow_test
def a_full_disk_gives_503_until_there_is_room(folder: str) -> None:
    with small_disk(folder, 64) as disk:
        site = Site(Server(disk))
        fill_with_file(site.node, disk)
        expect_equal(site.status(), 503)
        Path(disk, "filler").unlink()
        wait_until(lambda: site.node.weir("produce", "-n/a", status=None).status == 0, "room", 60)
        expect_equal(site.response_to("done").read(), b"done")
        site.stop()


@slow_test
def a_reply_arrives_through_another_node_after_a_kill(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        hosts = ",".join(f"127.0.0.1:{cluster[number].port}" for number in (1, 2))
        cluster[2].stop()
        site = Site(cluster[3], env={"WEIR_HOST": hosts})
        cluster[2].start()
        waiting, request = site.send(), site.take()
        # Results come in order, so the first request is confirmed after this.
        expect_equal(site.response_to("before").read(), b"before")
        cluster[1].kill()
        site.reply(request, "during")
        expect_equal(waiting.getresponse().read(), b"during")
        expect_equal(site.response_to("after").read(), b"after")
        site.stop()


@test
def waiting_requests_are_bounded_and_finished_at_a_stop(folder: str) -> None:
    site = Site(Server(folder), "--max-waiting", "2", "--max-buffer-mb", "1")
    waiting = [(site.send("POST", body="a" * MIB), site.take())]
    expect_equal(site.status("POST", body="a"), 503)
    waiting.append((site.send(), site.take()))
    expect_equal(site.status(), 503)
    with site.raw(b"GET / HTTP/1.1\r\n"):
        site.process.signal(signal.SIGTERM)
        site.process.stderr.wait_line("stopping")
        for connection, request in waiting:
            site.reply(request, "done")
            expect_equal(connection.getresponse().read(), b"done")
        expect_equal(site.process.wait(), 0)


@test
def a_visitor_displaces_the_connection_that_has_been_idle_longest(folder: str) -> None:
    places = 512 + 2
    site = Site(Server(folder), "--max-waiting", "2", "--client-timeout", "10m")
    waiting = site.send()
    request = site.take()
    uploading = site.raw(b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\na")
    foreign = {"headers": {"Host": "elsewhere"}}

    def visit() -> socket.socket:
        visitor = site.send(**foreign)
        response = visitor.getresponse()
        expect_equal((response.status, response.read() != b""), (403, True))
        return visitor.sock

    idle = [visit(), site.raw(b""), site.raw(b"GET / HTTP/1.1\r\nHost: lo")]
    visitors = [visit()]
    visitors += [site.raw(b"") for _ in range(places - 6)]
    visitors += [visit() for _ in idle]
    expect_equal([connection.recv(1) for connection in idle], [b""] * len(idle))
    expect_equal(select.select(visitors[:1], [], [], 0)[0], [], "a connection closed needlessly")
    site.reply(request, "done")
    expect_equal(waiting.getresponse().read(), b"done")
    uploading.sendall(b"b")
    site.reply(site.take(), "done")
    expect_equal(uploading.recv(12), b"HTTP/1.1 200")
    site.stop()


@test
def a_visitor_does_not_displace_a_connection_whose_request_is_unread(folder: str) -> None:
    """A full pipe for the log stops serve between its reading and its choice of a connection."""
    port, path = free_port(), f"{folder}/log"
    os.mkfifo(path)
    log = os.open(path, os.O_RDWR | os.O_NONBLOCK)
    process = Process(
        [CLI, "serve", "-v", "-n", "/web", "--listen", str(port), "--max-waiting", "1"]
        + ["--client-timeout", "10m", "--expire", "never"],
        env=Server(folder).client_env(None),
        prefix=("sh", "-c", 'exec "$@" 2>"$0"', path),
    )
    wait_until(
        lambda: select.select([log], [], [], 0)[0] and b"serving" in os.read(log, MIB),
        "serve listens",
    )
    request = b"GET / HTTP/1.1\r\nHost: elsewhere\r\n\r\n"

    def connect() -> socket.socket:
        return socket.create_connection(("127.0.0.1", port), timeout=60)

    def is_writing_log() -> bool:
        return Path(f"/proc/{process.pid}/syscall").read_text().split()[1:2] == ["0x2"]

    oldest, *_others, newest = [connect() for _ in range(512 + 1)]
    may_be_displaced_at = time.monotonic() + 0.2
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(log, b"\n")
    newest.sendall(request)
    wait_until(is_writing_log, "serve waits for the pipe")
    wait_until(lambda: time.monotonic() > may_be_displaced_at, "the oldest is old enough")
    oldest.sendall(request)
    visitor = connect()
    visitor.sendall(request)
    os.read(log, MIB)
    expect_equal([each.recv(12) for each in (oldest, visitor)], [b"HTTP/1.1 403"] * 2)
    os.close(log)


@test
def a_client_that_trickles_is_disconnected(folder: str) -> None:
    site = Site(Server(folder), "--client-timeout", "300ms")
    for start in b"X: ", b"Content-Length: 9999\r\n\r\n":
        with contextlib.suppress(ConnectionResetError, BrokenPipeError):
            client = site.raw(b"POST / HTTP/1.1\r\nHost: localhost\r\n" + start)
            wait_until(lambda: client.send(b"a") and select.select([client], [], [], 0)[0], "a cut")
    expect_equal(site.node.events(), [])
    site.stop()


@test
def requests_survive_a_restart_unless_their_time_is_over(folder: str) -> None:
    node = Server(folder)
    site, hasty = Site(node), Site(node, "--timeout", "1s")
    before, request = site.send(), site.take()
    expect_equal(hasty.status(), 504)
    site.take()
    node.stop()
    for each in site, hasty:
        each.process.stderr.wait_line("reconnecting")
    during = site.send("GET", "/during")
    expect_equal(hasty.status(), 503)
    node.start()
    site.reply(request, "before")
    site.reply(site.take(), "during")
    expect_equal([each.getresponse().read() for each in (before, during)], [b"before", b"during"])
    hasty.process.stderr.wait_line("^weir: connected to", 30)
    hasty.stop()
    expect_equal(len(node.events("-n", "/web")), 3, "the stored requests")


@test
def rights_and_the_port_are_checked_at_the_start(folder: str) -> None:
    node = Server(folder)
    rights = {"produce": "--produce=/web", "trim": "--trim=/web", "replies": "--read=/web/reply"}
    envs = {}
    for lacking in *rights, "nothing":
        given = [right for name, right in rights.items() if name != lacking]
        envs[lacking] = {"WEIR_TOKEN": node.weir("access", "add", lacking, *given).stdout.strip()}
    admin = {"WEIR_TOKEN": node.weir("access", "add", "admin", "--admin").stdout.strip()}
    node.weir("access", "on")
    site = Site(node, "--ttl", "1h", env=envs["nothing"])
    for lacking, env in envs.items():
        options = ("-n/web", f"--listen={site.port}", "--expire=never", "--ttl=1h")
        ended = node.weir("serve", *options, env=env, status=1)
        expect((lacking if lacking in rights else "in use") in ended.stderr, lacking, ended)
    waiting = site.send()
    stored = node.weir("consume", "-n/web", "--tail", "--limit=1", "-ojson", env=admin).json_lines()
    expect_equal(stored[0]["ttl_ms"], 3600000)
    node.weir("access", "remove", "nothing", env=admin)
    expect_equal((waiting.getresponse().status, site.process.wait()), (504, 1))


def post(node: Server, target: str) -> None:
    with contextlib.closing(Connection("127.0.0.1", node.port, timeout=60)) as connection:
        connection.request("POST", target, b"secret")
        expect_equal(connection.getresponse().status, 201)


@test
def requests_and_the_replies_of_all_workers_expire(folder: str) -> None:
    node = Server(folder)
    node.produce("/web/reply/other", "stays")
    site = Site(node, "--expire", "3s", "--timeout", "3s").echo()
    wait_until(lambda: site.status("POST", body="old") == 200, "a reply", 60)
    site.stop()
    post(node, "/events/web/reply")
    wait_until(lambda: not node.events("-n", "/web", "-n", "/web/reply"), "all have expired", 90)
    renamed = node.weir(*"exec --subscription renamed -n /web --stop-when-empty -- cat".split())
    expect_equal(renamed.stdout, "", "the requests that ran again")
    expect_equal(len(node.events("-n", "/web/reply/other")), 1, "the events of another namespace")


@test
def expire_leaves_a_namespace_alone_that_has_events(folder: str) -> None:
    node = Server(folder)
    node.produce("/orders", "paid")
    serve = ("serve", "-n/web", f"--listen={free_port()}", "--reply=/orders", "--expire=1m")
    said = node.weir(*serve, status=1).stderr
    expect("weir retention set '/orders' --age 1m" in said, "no remedy", said)
    expect_equal(node.weir("retention", "list", "-ojson").json_lines(), [], "the policies")
    node.weir("retention", "set", "/orders", "--age", "1m", "--yes")
    Site(node, *serve[-2:]).stop()


@test
def expire_changes_no_policy(folder: str) -> None:
    node = Server(folder)

    def ages() -> dict[str, int]:
        policies = node.weir("retention", "list", "-ojson").json_lines()
        return {policy["pattern"]: policy.get("age_ms") for policy in policies}

    serve = ("serve", "-n/web", f"--listen={free_port()}")
    for _ in range(2):
        Site(node, "--expire", "2h", "--reply", "/r[1]?").stop()
    for expire, remedy in ("1h", "--age 1h"), ("3h", "--age 3h"), ("never", "retention delete"):
        said = node.weir(*serve, f"--expire={expire}", "--reply=/r[1]?", status=1).stderr
        expect("does not replace" in said and remedy in said, "no reason or remedy", said)
    expect_equal(ages(), {r"/r\[1]\?": 7200000})
    node.weir("retention", "set", "/web/reply", "--events", "5", "--yes")
    expect("other limits" in node.weir(*serve, "--expire=1h", status=1).stderr, "no reason")
    node.weir("retention", "set", "/web/*", "--age", "1h", "--yes")
    before = ages()
    Site(node, "--expire", "1h").stop()
    node.weir_start(*serve, "--expire=never").stderr.wait_line("a wider policy removes", 30)
    expect_equal(ages(), before)
    for wrong in ["--expire=1h", "--ttl=1h"], ["--expire=4s"], ["--expire=0"]:
        expect("--expire" in node.weir(*serve, *wrong, status=2).stderr, "no reason", wrong)


@test
def expire_needs_a_policy_that_the_token_can_see(folder: str) -> None:
    node = Server(folder)
    rights = ("--produce=/web", "--trim=/web", "--read=/web/reply")
    blind, seeing, admin = (
        {"WEIR_TOKEN": node.weir("access", "add", *words).stdout.strip()}
        for words in (("a", *rights), ("b", *rights, "--produce=/web/reply"), ("c", "--admin"))
    )
    node.weir("access", "on")
    serve = ("serve", "-n/web", f"--listen={free_port()}", "--expire=1m")
    for env in blind, seeing:
        said = node.weir(*serve, env=env, status=1).stderr
        expect("weir retention set '/web/reply' --age 1m" in said, "no remedy", said)
    node.weir("retention", "set", "/web/reply", "--age", "1m", "--yes", env=admin)
    expect("--produce '/web/reply'" in node.weir(*serve, env=blind, status=1).stderr, "no right")
    Site(node, "--expire", "1m", env=seeing).stop()


@test
def events_stay_for_ever_only_if_that_is_chosen(folder: str) -> None:
    node = Server(folder)
    for options in [], ["--ttl=1h"]:
        said = node.weir("serve", "-n/web", f"--listen={free_port()}", *options, status=2).stderr
        expect("--expire never" in said, "no remedy", said)
    expect_equal(Site(node, "--expire=1m", "--expire=never").echo().status(), 200)
    expect_equal([event.get("ttl_ms") for event in node.events()], [None, None])
    expect_equal(node.weir("retention", "list", "-ojson").json_lines(), [], "the policies")


@test
def it_starts_again_and_twice_after_a_request(folder: str) -> None:
    first = Site(Server(folder)).echo()
    expect_equal(first.status(), 200)
    first.stop()
    expect_equal([Site(first.node).status() for _ in range(2)], [200, 200])
    expect_equal(len(first.node.events("-n", "/web")), 3, "the stored requests")


@test
def it_starts_without_storing_anything(folder: str) -> None:
    node = Server(folder)
    before = node.status()["cursor"]
    Site(node, "--ttl", "1h").stop()
    expect_equal(node.status()["cursor"], before)


@slow_test
def it_starts_again_and_twice_without_a_majority(folder: str) -> None:
    with Cluster(folder, 3) as cluster:
        first = Site(cluster[1])
        expect_equal(first.response_to("first").read(), b"first")
        first.stop()
        cluster[2].kill()
        cluster[3].kill()
        for taken in (1, 2):
            site = Site(cluster[1])
            site.taken = taken
            expect_equal(site.response_to("alone").read(), b"alone")


@test
def a_pattern_is_not_taken_for_a_name(folder: str) -> None:
    node = Server(folder)
    for names in (["-n/web/*"], ["-n/web", "--reply=/replies/**"]):
        result = node.weir("serve", *names, f"--listen={node.port}", "--expire=1m", status=2)
        expect("is a pattern" in result.stderr, "the cause is missing", result)


if __name__ == "__main__":
    main()
