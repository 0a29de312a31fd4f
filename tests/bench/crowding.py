"""The rows of tests/bench/readers in which clients compete for memory or for connections."""

import contextlib
import os
import select
import socket
import subprocess
import time
from typing import Any
from unittest import mock

import crowd
from crowd import Event, Failure, Query, serials_of

JOB_BYTES = 50_000
JOBS_EACH = 20  # of the backlog, for each worker
JOBS_AT_ONCE = 40
SERVE_CONNECTIONS = 768  # with the default of --max-waiting


def attach(client: Any, options: dict[int, int]) -> bytes:
    return bytes(client.hello() + client.frame(13, 2, None, "jobs", options))


def read_group(client: Any, consumer: int) -> bytes:
    words = f"XREADGROUP GROUP jobs {consumer} COUNT 100 BLOCK 0 STREAMS /jobs >"
    return bytes(client.command(*words.encode().split()))


def ask_for_jobs(client: Any, number: int) -> bytes:
    if isinstance(client, crowd.Resp):
        return client.greet() + read_group(client, number)
    if not isinstance(client, crowd.EventStream):
        return attach(client, {})
    token = f"Authorization: Bearer {client.server.token}\r\n" if client.server.token else ""
    line = "POST /subscriptions/jobs/next?limit=100&wait=60s HTTP/1.1"
    return f"{line}\r\nHost: localhost\r\n{token}Content-Length: 0\r\n\r\n".encode()


def store_jobs(client: Any, count: int) -> None:
    for first in range(0, count, JOBS_AT_ONCE):
        serials = range(first, min(count, first + JOBS_AT_ONCE))
        client.produce([Event("/jobs", serial, JOB_BYTES) for serial in serials])
    if isinstance(client, crowd.Resp):
        client.producer.sendall(client.command(b"XGROUP", b"CREATE", b"/jobs", b"jobs", b"0"))
        crowd.receive_until(client.producer, rb"\+OK")
    else:
        client.server.run("subscriptions", "create", "jobs", "-n", "/jobs", "--ack-wait", "10m")


class Worker:
    """Collects the serial numbers of its jobs, and acknowledges none."""

    def __init__(self, client: Any, request: bytes) -> None:
        self.connection = client.server.connect()
        self.connection.sendall(request)
        self.serials: list[bytes] = []
        self.last = b""

    def receive(self) -> None:
        piece = self.connection.recv(1 << 20)
        if not piece:
            raise Failure(f"the server closed a worker's connection after {self.last!r}")
        self.serials += crowd.SERIAL.findall(self.last[1 - crowd.SERIAL_BYTES :] + piece)
        self.last = (self.last + piece[-200:])[-200:]


def take_the_rest(client: Any) -> Worker:
    """Returns a worker that has read until nothing came for two seconds."""
    is_redis = isinstance(client, crowd.Resp)
    request = ask_for_jobs(client, -1) if is_redis else attach(client, {5: 1 << 30, 9: 16384})
    worker = Worker(client, request)
    while select.select([worker.connection], [], [], 2)[0]:
        worker.receive()
        if is_redis and worker.last.endswith(b"!\r\n"):  # the end of an entry
            worker.connection.sendall(read_group(client, -1))
    return worker


def check_each_job_came_once(workers: list[Worker], count: int) -> None:
    by_descriptor = {worker.connection.fileno(): worker for worker in workers}
    with select.epoll() as poller:
        for descriptor in by_descriptor:
            poller.register(descriptor, select.EPOLLIN)
        while sum(len(worker.serials) for worker in workers) < count:
            for descriptor, _ in poller.poll(1):
                by_descriptor[descriptor].receive()
    if any(worker.serials != sorted(worker.serials) for worker in workers):
        raise Failure("a worker got its jobs out of order")
    if sorted(each for worker in workers for each in worker.serials) != serials_of(range(count)):
        raise Failure("a job came twice, or not at all")


def measure_workers(run: Any) -> None:
    count = run.scaled(600)
    for nodes in (1, 3):
        clients = run.start(64, nodes)
        store_jobs(clients[0], count * JOBS_EACH)
        run.wait_until_quiet(30)
        where = "one node" if nodes == 1 else "three nodes"
        with run.measure(f"{count:,} workers at {where} do not read jobs of 50 kB") as result:
            spread = (clients[number % nodes] for number in range(count))
            slow = [Worker(client, ask_for_jobs(client, n)) for n, client in enumerate(spread)]
            run.wait_until_quiet(15)
            quick = take_the_rest(clients[0])
            result.remark = f"another worker gets {len(quick.serials):,} of {count * JOBS_EACH:,}"
        check_each_job_came_once([*slow, quick], count * JOBS_EACH)


def measure_latest_tails(run: Any) -> None:
    with mock.patch.dict(os.environ, WEIR_CONNECTIONS_MAX="16384"):
        (client,) = run.start(64)
    count = run.scaled(10_000)
    for first in range(0, count, 1000):
        client.produce([Event(f"/a/{n}/x", n) for n in range(first, min(count, first + 1000))])
    with run.measure(f"{count:,} `latest` tails of one name each, with two events each"):
        queries = (Query([f"/a/{n}/x"], is_latest=True) for n in range(count))
        tails = [run.crowd.add(client, query) for query in queries]
        for number, tail in enumerate(tails):
            run.crowd.expect(tail, serials_of([number]))
        run.crowd.wait()
        for number, tail in enumerate(tails):
            run.crowd.expect(tail, serials_of([count + number]))
        client.produce([Event(f"/a/{n}/x", count + n) for n in range(count)])
        run.crowd.wait()


def measure_visitor(run: Any) -> None:
    (client,) = run.start(64)
    request = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
    refused = request.replace(b"localhost", b"elsewhere")  # answered without a worker
    idlers = {"after a request": refused, "without a byte": b"", "inside a head": request[:20]}
    for what, start in idlers.items():
        with contextlib.ExitStack() as stack:
            address = start_serve(client.server, stack)
            for _ in range(SERVE_CONNECTIONS):
                stack.enter_context(socket.create_connection(address)).sendall(start)
            select.select([], [], [], 1)
            begin = time.monotonic()
            visitor = stack.enter_context(socket.create_connection(address))
            visitor.sendall(refused)
            crowd.receive_until(visitor, rb"HTTP/1.1 403 ")
            run.print_line(
                f"a visitor of `weir serve`, with {SERVE_CONNECTIONS} connections idle {what}",
                "",
                f"{(time.monotonic() - begin) * 1000:,.1f} ms",
            )


def start_serve(server: Any, stack: contextlib.ExitStack) -> tuple[str, int]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = probe.getsockname()
    command = server.client_command("serve", "-n/web", "--listen", address[1], "--expire=never")
    process = stack.enter_context(subprocess.Popen(command, stderr=subprocess.PIPE, text=True))
    stack.callback(process.kill)
    if not any("serving /web" in line for line in process.stderr or ()):
        raise Failure("weir serve did not start")
    return address
