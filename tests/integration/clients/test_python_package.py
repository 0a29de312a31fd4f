#!/usr/bin/env python3
"""The Python package: it installs, its README runs, and it handles what is special to Python.

test_package_scenarios.py has the failures of nodes.
"""

import asyncio
import collections
import concurrent.futures
import contextlib
import dataclasses
import fractions
import gc
import inspect
import io
import math
import os
import pathlib
import re
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import threading
import uuid
from datetime import datetime, timedelta, timezone
from unittest import mock

from harness.alerts import expect_alerts_later, watched_node
from harness.certificates import Authority
from harness.http_front import HttpFront
from harness.weir_test import (
    BUILD,
    ENVIRONMENT,
    REDUCED,
    ROOT,
    SLOWNESS,
    Failure,
    Server,
    expect,
    expect_all_passed,
    expect_equal,
    free_port,
    main,
    run_weir,
    slow_test,
    test,
    tests,
    wait_until,
)

PACKAGE = pathlib.Path(ROOT, "clients", "python")
sys.path.insert(0, str(PACKAGE))

import weir
from weir._http import Exchange, Node, Request
from weir._runtime import AsyncioRuntime, BlockingRuntime, run

PYTHON = "/usr/bin/python3"  # Debian's, which sees Debian's pip, setuptools and wheel
OFFLINE = ("--quiet", "--no-index", "--no-build-isolation", "--no-cache-dir")


def call(folder, *command):
    env = {key: value for key, value in ENVIRONMENT.items() if not key.startswith("GIT_")}
    ended = subprocess.run(
        command, cwd=folder, env=env, capture_output=True, text=True, timeout=100 * SLOWNESS
    )
    expect(ended.returncode == 0, f"{command} has failed:\n{ended.stdout}{ended.stderr}")
    return ended


def copy_package(folder):
    """Returns a copy of the checkout with only the package, since a build writes into it."""
    checkout = pathlib.Path(folder, "checkout")
    ignored = shutil.ignore_patterns("build", "*.egg-info", "__pycache__")
    shutil.copytree(PACKAGE, checkout / "clients" / "python", ignore=ignored)
    return checkout


def install_and_run_readme(folder, source):
    """Returns the Python that has the package."""
    call(folder, PYTHON, "-m", "venv", "--without-pip", "--system-site-packages", "venv")
    python = os.path.join(folder, "venv", "bin", "python")
    call(folder, python, "-m", "pip", "install", *OFFLINE, source)
    shutil.rmtree(os.path.join(folder, "checkout"))

    blocks = re.findall(r"(?ms)^```python\n(.*?)^```$", (PACKAGE / "README.md").read_text())
    node = watched_node(folder)
    program = "\n".join(blocks).replace("localhost:3000", f"127.0.0.1:{node.port}")
    token = node.weir("access", "add", "backend", "--admin").lines[0]
    program = program.replace("ADMIN_TOKEN", token)
    expect(":3000" not in program, "the README names a node that this test has not started")
    pathlib.Path(folder, "readme.py").write_text(program)
    ended = call(folder, python, "-X", "dev", "readme.py")
    expect_equal(ended.stdout.splitlines(), re.findall(r"# prints: (.*)", program), "output")
    expect_equal(ended.stderr, "", "warnings")
    expect_alerts_later(node)
    return python


def url_of(node):
    return f"http://127.0.0.1:{node.port}"


def raises(kind, function, *arguments, **options):
    try:
        function(*arguments, **options)
    except kind as error:
        return error
    raise Failure(f"{function.__name__}{arguments!r:.200} did not raise {kind.__name__}")


@test
def installs_from_a_wheel_with_its_types(folder):
    source = copy_package(folder) / "clients" / "python"
    call(folder, PYTHON, "-m", "pip", "wheel", *OFFLINE, str(source))
    version = run_weir("--version").stdout.split()[1]
    python = install_and_run_readme(folder, f"weir_client-{version}-py3-none-any.whl")
    # In strict mode, mypy reports an `ignore` that hides no error.
    with open(os.path.join(folder, "readme.py"), "a", encoding="utf-8") as file:
        file.write('weir.produce("/a", expect=[])  # type: ignore[arg-type]\n')
        file.write('weir.consume("/a", folow=True)  # type: ignore[call-arg]\n')
    call(folder, "mypy", "--strict", "--python-executable", python, "readme.py")


@test
def installs_from_a_git_url(folder):
    checkout = copy_package(folder)
    git = ("git", "-c", "user.name=test", "-c", "user.email=test@example.org")
    for arguments in (("init",), ("add", "."), ("commit", "--no-gpg-sign", "-m", "package")):
        call(checkout, *git, *arguments)
    install_and_run_readme(folder, f"git+file://{checkout}#subdirectory=clients/python")


@test
def update_fails_only_after_a_real_loss_and_on_gone_lets_it_go_on(folder):
    node = Server(folder)
    client = weir.Weir(url_of(node))
    ids = [client.update("/acc/1", lambda _: ["x"]).id for _ in range(3)]
    lock = client.produce("/acc/lock", "x", ttl=0.001)
    wait_until(lambda: node.weir("get", lock.id, status=None).status != 0, "the lock's end")
    expect_equal(client.update("/acc/2", lambda _: ["x"]).number, 1, "number")
    for removed in (ids[0], ids[2]):
        node.weir("rm", "--yes", removed)
    gone = raises(weir.Gone, client.update, "/acc/1", lambda _: ["x"])
    expect_equal((gone.first_remaining_number, gone.maybe), (2, False))
    expect("on_gone" in gone.detail and "from_number=2" in gone.detail, "no remedy", gone)
    gone = raises(weir.Gone, client.update, "/acc/1", lambda _: ["x"], from_number=2)
    expect_equal((gone.first_number, gone.first_remaining_number), (3, 4))
    expect("from_number" not in gone.detail, "advice that would skip number 2", gone)
    expect("Earlier numbers remain, and 4 is" in gone.detail, "no explanation", gone)
    notices, histories = [], []

    def decide(history):
        histories.append([event.number for event in history])
        return ["x"]

    expect_equal(client.update("/acc/1", decide, on_gone=notices.append).number, 4, "number")
    expect_equal(histories, [[2]])
    expect_equal(notices, [weir.Removal("/acc/1", False, False, 1, 3)])


@test
def last_reads_again_if_its_event_is_removed_meanwhile(_):
    def answer(listener):
        for line in (b'{"mark":"error","type":"urn:weir:gone","detail":"x"}', b'{"mark":"end"}'):
            with listener.accept()[0] as connection:
                connection.recv(65536)
                head = b"HTTP/1.1 200 OK\r\nWeir-Cluster: none\r\n"
                head += b"Connection: close\r\nContent-Length: %d\r\n\r\n"
                connection.sendall(head % (len(line) + 1) + line + b"\n")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=answer, args=(listener,), daemon=True).start()
        client = weir.Weir(f"http://127.0.0.1:{listener.getsockname()[1]}")
        expect_equal(client.last("/a"), None)


@test
def a_read_by_number_resumes_by_number(folder):
    node = Server(folder)
    client = weir.Weir(url_of(node))
    ids = [client.produce("/n", "x", expect="any").id for _ in range(3)]
    with client.consume("/n", from_number=1, follow=True, limit=4) as read:
        expect_equal([next(read).number for _ in ids], [1, 2, 3])
        node.stop()
        node.start()
        client.produce("/n", "x", ttl=0.001)
        node.weir("rm", "--yes", "--namespace", "/n")  # reaches beyond the read's cursor
        client.produce("/n", "x", expect=3)
        expect_equal(next(read).number, 4)


@test
def data_names_and_attributes_come_back_unchanged(folder):
    client = weir.Weir(url_of(Server(folder)))
    values = ["é\u2028\x00\"\n", b"\xff\x00", None, {"a": [1.5, "é"]}, 10**30, "null"]
    stored = [values[0].encode(), values[1], b"", '{"a":[1.5,"é"]}'.encode(), b"%d" % 10**30]
    attributes = {"a b&": "c=+%", "list": ["1", b"\xff"]}
    name = "/a b/../[*]?&é+\\"
    client.produce("/a b/../*x&é+\\", "matches the name, if that is taken for a pattern")
    for value in values:
        client.produce(name, value, attributes=attributes)
    client.produce_batch(name, values, attributes=attributes)
    client.produce_batch("/other", [weir.NewEvent(value, name, attributes) for value in values])
    events = list(client.consume())[1:]
    expect_equal([event.data for event in events], [*stored, b"null"] * 3, "data")
    for event in events:
        expect_equal((event.namespace, event.attributes), (name, attributes))
    expect_equal(client.last(name), events[-1], "last event")
    expect_equal(list(client.consume(last=2, before=events[5].id)), events[3:5], "a page")
    expect_equal(list(client.consume(from_id=events[1].id, until=events[2].id)), events[1:3])
    expect_equal(client.update("/[*]", lambda _: ["first"]).number, 1, "number")
    expect_equal(client.update("/[*]", lambda history: [len(history)]).number, 2, "number")

    keys = ['"k"', "k", " k", "k\\", "é"]
    repeated = [client.produce("/keys", key=key).repeated for key in keys * 2]
    expect_equal(repeated, [False] * 5 + [True] * 5, "repeated")
    hour = timedelta(hours=1)
    now = datetime.now(timezone(-5 * hour))
    counts = [len(list(client.consume("/keys", since=now + step))) for step in (-hour, hour)]
    expect_equal(counts, [5, 0], "events since a time")
    expect(abs(events[0].timestamp - now) < hour, "wrong timestamp", events[0].timestamp)


@test
def mistakes_are_refused(folder):
    url = url_of(Server(folder))
    client = weir.Weir(url, timeout=timedelta(minutes=1))
    raises(ValueError, weir.Weir)
    expect("Weir(*urls)" in str(raises(TypeError, weir.Weir, [url])), "no advice for a list")
    raises(TypeError, weir.Weir, url, tls="ca.pem")
    raises(ValueError, weir.Weir, url.removeprefix("http://"))
    raises(ValueError, weir.Weir, url, token="a\r\nb: c")
    raises(ValueError, client.produce, "/a", key="a\r\nb: c")
    raises(ValueError, client.produce, "/a", float("nan"))
    raises(ValueError, client.get_blob, "sha256-1")
    raises(TypeError, client.produce_batch, "/a", "text")
    expect("timedelta" in str(raises(TypeError, client.produce, "/a", delay="15m")), "no advice")
    raises(TypeError, client.update, "/a", lambda _: {"a": 1})
    raises(TypeError, client.put_blob, "video.mp4")
    raises(TypeError, client.erase, "/a", before=False)
    raises(weir.NotFound, client.get, "9.1")
    large = bytes(20 << 20)
    expect_equal(raises(weir.BadRequest, client.produce, "/a", large).status, 413, "status")
    error = raises(weir.BadRequest, asyncio.run, weir.AsyncWeir(url).produce("/a", large))
    expect_equal(error.status, 413, "status")
    expect_equal(list(client.consume()), [], "events")

    client.subscribe("loop", "/loop/**")
    raises(weir.Conflict, client.subscribe, "loop", "/other")
    client.unsubscribe("loop")
    raises(weir.NotFound, client.unsubscribe, "loop")


@test
def a_job_without_an_ack_comes_again(folder):
    url = url_of(Server(folder))
    client = weir.Weir(url)
    client.subscribe("mail", "/mail", ack_wait=timedelta(minutes=5))
    client.produce("/mail", "job")
    attempts = []
    for job in client.work("mail", idle=10, retry_delay=0):
        attempts.append(job.attempt)
        if job.attempt == 2:
            break

    async def fail():
        jobs = weir.AsyncWeir(url).work("mail", idle=10, retry_delay=0)
        async with contextlib.aclosing(jobs):
            async for job in jobs:
                attempts.append(job.attempt)
                raise ZeroDivisionError

    raises(ZeroDivisionError, asyncio.run, fail())
    for job in client.work("mail", idle=10):
        attempts.append(job.attempt)
        job.ack()
        break
    expect_equal(attempts, [1, 2, 3, 4], "attempts")


@test
def jobs_that_were_not_begun_are_not_parked(folder):
    client = weir.Weir(url_of(Server(folder)))
    client.subscribe("mail", "/mail", attempts=1, ack_wait=300)
    client.produce_batch("/mail", ["a", "b"])
    begun = []
    for _ in range(2):
        for job in client.work("mail", batch=2, idle=10):
            begun.append(job.text)
            job.ack()
            break
    expect_equal(begun, ["a", "b"], "jobs")


@test
def a_fetched_job_whose_lease_is_lost_is_skipped(folder):
    client = weir.Weir(url_of(Server(folder)))
    client.subscribe("mail", "/mail", ack_wait=1)
    client.produce_batch("/mail", ["a", "b"])
    jobs = client.work("mail", batch=2, idle=10)
    first = next(jobs)
    client.unsubscribe("mail")
    client.subscribe("mail", "/other")
    client.produce("/other", "c")
    wait_until(lambda: not first._inner._worker._held, "the worker notices its lost leases")
    raises(weir.LeaseLost, first.ack)
    expect_equal(next(jobs).text, "c", "job")


@test
def any_text_can_be_the_reason_of_a_failure(folder):
    client = weir.Weir(url_of(Server(folder)))
    client.subscribe("mail", "/mail")
    client.produce("/mail")
    jobs = client.work("mail", idle=10, retry_delay=0)
    for reason in ("a\0", "\udcff", "é" * 100_000):
        next(jobs).nack(reason)
    expect_equal(next(jobs).attempt, 4, "attempt")


@test
def the_attributes_of_a_batch_reach_all_its_events(folder):
    client = weir.Weir(url_of(Server(folder)))
    events = ["x", weir.NewEvent("y", attributes={"b": 3, "c": 4})]
    client.produce_batch("/a", events, attributes={"a": 1, "b": 2})
    expected = [{"a": "1", "b": "2"}, {"a": "1", "b": "3", "c": "4"}]
    expect_equal([event.attributes for event in client.consume("/a")], expected, "attributes")


@test
def the_alternatives_of_an_attribute_may_be_a_tuple_or_a_set(folder: str) -> None:
    client = weir.Weir(url_of(Server(folder)))
    for kind in "ABC":
        client.produce("/a", kind, attributes={"type": kind})
    for collection in tuple, set, frozenset:
        events = client.consume("/a", any_attributes={"type": collection("AC")})
        expect_equal([event.text for event in events], ["A", "C"], collection.__name__)
        raises(ValueError, client.subscribe, "s", "/a", any_attributes={"type": collection()})


@test
def a_read_keeps_its_start_as_its_cursor_until_it_advances(folder):
    node = Server(folder)
    client = weir.Weir(url_of(node))
    client.produce("/a")
    saved = client.last("/a").cursor
    node.stop()
    events = weir.Weir(url_of(node), timeout=0.1).consume("/a", start=saved)
    raises(weir.Unavailable, list, events)
    expect_equal(events.cursor, saved, "cursor")


@test
def errors_do_not_quote_a_token(_):
    for url in ("weir:secret@127.0.0.1:1", "http://weir:secret", "http://weir:secret/x@127.0.0.1"):
        error = raises(ValueError, weir.Weir, url)
        expect("secret" not in str(error), "the error quotes the token", error)


@test
def threads_and_tasks_share_a_client(folder):
    url = url_of(Server(folder))
    client, other = weir.Weir(url), weir.AsyncWeir(url)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        produced = list(pool.map(lambda number: client.produce("/a", number), range(80)))

    async def get_all():
        return await asyncio.gather(*(other.get(each.id) for each in produced))

    for _ in range(2):  # the second loop cannot use the connections of the first
        expect_equal([event.json() for event in asyncio.run(get_all())], list(range(80)))


@test
def a_read_goes_on_after_a_cancelled_wait(folder):
    async def check(client):
        async with client, client.consume("/a", follow=True) as events:
            while not events.caught_up:
                waiting = asyncio.ensure_future(anext(events))
                await asyncio.wait([waiting], timeout=0.05)
                waiting.cancel()
            await client.produce("/a", "new")
            expect_equal((await anext(events)).text, "new")

    client = weir.AsyncWeir(url_of(Server(folder)))
    asyncio.run(asyncio.wait_for(check(client), 20 * SLOWNESS))


@test
def a_file_that_changes_is_not_reported_as_stored(folder):
    class Changing(io.BytesIO):
        def read(self, count):
            piece = super().read(count)
            self.getbuffer()[0] += 1
            return piece

    raises(weir.BadBlob, weir.Weir(url_of(Server(folder))).put_blob, Changing(b"content"))


@test
def https_checks_the_certificate(folder):
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "IP:127.0.0.1")
    node = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    url = f"https://127.0.0.1:{node.port}"
    tls = ssl.create_default_context(cafile=authority.file)
    produced = weir.Weir(url, tls=tls).produce("/a", "secret")
    expect_equal(asyncio.run(weir.AsyncWeir(url, tls=tls).get(produced.id)).text, "secret")
    error = raises(weir.Unavailable, list, weir.Weir(url).consume(follow=True))
    expect("certificate" in str(error), "the error does not name its cause", error)


@test
def an_idle_processor_refreshes_its_position_until_it_is_cancelled(folder):
    async def check(client):
        processor = asyncio.create_task(client.process("/position", "/in", lambda _: []))
        cursors = [e.json()["cursor"] async for e in client.consume(follow=True, limit=3)]
        expect_equal(len(set(cursors)), 3, "different cursors")
        processor.cancel()
        await asyncio.wait([processor])
        expect(processor.cancelled(), "the processor has failed", processor)

    with mock.patch("weir._processing.REFRESH_SECONDS", 0.2):
        asyncio.run(asyncio.wait_for(check(weir.AsyncWeir(url_of(Server(folder)))), 20 * SLOWNESS))


@test
def an_infinite_timeout_is_no_limit(folder):
    url = url_of(Server(folder))
    for timeout in (math.inf, timedelta.max):
        weir.Weir(url, timeout=timeout).produce("/a")
        asyncio.run(weir.AsyncWeir(url, timeout=timeout).produce("/a"))
    expect_equal(len(list(weir.Weir(url, timeout=math.inf).consume(follow=True, limit=4))), 4)


def run_with_addresses(coroutine, *ports):
    """Runs the coroutine on a loop that resolves every name to these ports of 127.0.0.1."""

    def resolve(host: str, port: int, **_: object) -> list[tuple]:
        found = [port] if host == "127.0.0.1" else ports  # uvloop looks up addresses too
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", each)) for each in found]

    with asyncio.Runner() as runner:
        runner.get_loop().getaddrinfo = mock.AsyncMock(side_effect=resolve)
        return runner.run(coroutine)


@test
def asyncio_tries_the_next_address_of_a_name(folder):
    node, refusing = Server(folder), free_port()
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full:
        with socket.create_connection(full.getsockname()):  # further connections get no answer
            client = weir.AsyncWeir(f"http://localhost:{refusing}", timeout=5 * SLOWNESS)
            run_with_addresses(client.produce("/a"), full.getsockname()[1], refusing, node.port)


@test
def asyncio_checks_the_certificate_against_the_name_and_not_the_address(folder):
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "DNS:localhost")
    node = Server(folder, "--tls-certificate", certificate, "--tls-key", key)
    tls = ssl.create_default_context(cafile=authority.file)
    asyncio.run(weir.AsyncWeir(f"https://localhost:{node.port}", tls=tls).produce("/a"))
    connecting = AsyncioRuntime().connect("other.localhost", node.port, tls, 10 * SLOWNESS)
    raises(ssl.SSLCertVerificationError, run_with_addresses, connecting, free_port(), node.port)


@test
def a_lost_connection_is_not_reused_and_fails_with_a_connection_error(folder):
    async def check(tls):
        connection = await AsyncioRuntime().connect("127.0.0.1", node.start().port, tls, seconds)
        node.process.signal(signal.SIGSTOP)
        await connection.send(b"GET", seconds)  # unread data turns the close into a reset
        await asyncio.to_thread(node.kill)  # uvloop sends only in its next turn
        with contextlib.suppress(ConnectionError):
            await connection.receive(seconds)
        expect(not connection.is_reusable(), "the connection counts as reusable")
        with contextlib.closing(connection):
            await connection.send(bytes(2**25), seconds)

    seconds = 10 * SLOWNESS
    node = Server(folder, start=False)
    raises(ConnectionError, asyncio.run, check(None))
    authority = Authority(os.path.join(folder, "authority"))
    certificate, key = authority.sign("node", "IP:127.0.0.1")
    node.options += ["--tls-certificate", certificate, "--tls-key", key]
    raises(ConnectionError, asyncio.run, check(ssl.create_default_context(cafile=authority.file)))


@slow_test
def the_tests_of_the_event_loop_pass_on_uvloop(_):
    quick = [each for each in tests if not hasattr(each, "is_slow")]
    names = [each.__name__ for each in quick if "asyncio" in inspect.getsource(each)]
    path = pathlib.Path(__file__).resolve()
    script = f"import uvloop; uvloop.install(); import {path.stem}"
    settings = [f"WEIR_BUILD={BUILD}", f"WEIR_TEST_REDUCED={REDUCED or ''}"]
    ended = call(path.parent, "env", *settings, PYTHON, "-B", "-c", script, *names)
    expect_all_passed(ended.stdout, "the run on uvloop")
    expect("Traceback" not in ended.stderr, "uvloop has logged an error:\n" + ended.stderr)


@test
def an_answer_may_be_split_or_cut_off_at_any_byte(folder):
    class Pieces:
        def __init__(self, *pieces):
            self.pieces = [piece for piece in pieces if piece]

        async def send(self, data, seconds):
            pass

        async def receive(self, seconds):
            return self.pieces.pop(0) if self.pieces else b""

        def close(self):
            pass

    def body(*pieces):
        node = Node(BlockingRuntime(), "http://unused.invalid", mock.Mock(header=""), None)
        exchange = Exchange(node, Pieces(*pieces), 1)
        run(exchange.start(Request("GET", "/")))
        return run(exchange.read_all())

    for rest in (
        b"Content-Length: 12\r\n\r\nab\r\n0\r\n\r\ncde",
        b"Transfer-Encoding: chunked\r\n\r\n2\r\nab\r\nA;x=y\r\n\r\n0\r\n\r\ncde\r\n0\r\n\r\n",
    ):
        interim = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: <a>\r\n\r\n"
        answer = interim + b"HTTP/1.1 200 OK\r\n" + rest
        for at in range(len(answer)):
            expect_equal(body(answer[:at], answer[at:]), b"ab\r\n0\r\n\r\ncde", f"split at {at}")
            raises(ConnectionError, body, answer[:at])


@dataclasses.dataclass
class Show:
    seats: dict
    since: datetime = datetime(2026, 1, 1, tzinfo=timezone.utc)


class Entity:
    def __init__(self, id, seats):
        self.id, self.seats = id, seats

    def __eq__(self, other):
        return self.id == other.id

    def __hash__(self):
        return hash(self.id)


class Label(str):
    def __init__(self, _):
        self.color = "red"


@test
def a_snapshot_is_stored_only_if_it_decodes_to_the_same_state(folder):
    node = Server(folder)
    shared = {"owner": "ada"}
    pairs = lambda show: list(show.seats.items()), lambda items: Show(dict(items))
    counts = collections.defaultdict(lambda: 0, a=1)
    values = [uuid.uuid4(), fractions.Fraction(1, 3), pathlib.Path("/a")]
    texts = lambda state: [str(value) for value in state]
    cases = [
        ("key 7 of state.seats", Entity(1, {7: 1}), vars, lambda fields: Entity(**fields)),
        ("are one object", [Entity(1, {})] * 2, len, lambda _: [Entity(1, {}), Entity(1, {})]),
        ("state changes its value", Label("a"), str.upper, Label),
        (None, Entity(1, {"7": 1}), vars, lambda fields: Entity(**fields)),
        (None, values * 2, texts, lambda row: [type(v)(t) for v, t in zip(values * 2, row)]),
        ("key 7 of state.seats changes from int to str", Show({7: 1}), lambda s: s.seats, Show),
        ("state['a'] and state['b'][0] are one object", {"a": shared, "b": [shared]}, None, None),
        ("are one object", Show({1: shared, 2: shared}), *pairs),
        ("become one object", [[], []], len, lambda count: [[]] * count),
        ("order of its keys", {"b": 1, "a": 2}, lambda state: sorted(state.items()), dict),
        ("changes from tuple to list", Show({1: (2, 3)}), *pairs),
        ("changes from bool to int", {True}, lambda _: [1], set),
        ("changes from defaultdict to dict", counts, dict, dict),
        ("state.since changes its value", Show({}, datetime(2026, 1, 1)), *pairs),
        ("KeyError", 1, str, lambda text: {}[text]),
        (None, Show({7: {"list": [1.5, None]}}), *pairs),
        (None, counts, dict, lambda items: collections.defaultdict(lambda: 0, items)),
        (None, [(1, 2)] * 2, list, lambda rows: [tuple(row) for row in rows]),
    ]
    with weir.Weir(f"http://127.0.0.1:{node.port}") as client:
        client.produce("/show", 1, expect=0)
        for index, (fault, state, encode, decode) in enumerate(cases):
            kept = weir.Snapshots(f"/s{index}", revision=1, every=1, encode=encode, decode=decode)
            with mock.patch("weir._cluster.log") as log:
                client.load("/show", weir.Aggregate(int, lambda *_, state=state: state, kept, ""))
            said = "".join(call.args[2] for call in log.warning.call_args_list)
            expect(fault in said if fault else not said, f"case {index}", said)
            expect_equal(client.last(f"/s{index}/show") is None, bool(fault), f"case {index}")


@test
def a_refused_snapshot_is_tried_again_only_when_the_next_is_due(folder):
    node = Server(folder)
    encode = mock.Mock(side_effect=list)
    kept = weir.Snapshots("/s", revision=1, every=2, encode=encode, decode=list)
    with weir.Weir(f"http://127.0.0.1:{node.port}") as client, mock.patch("weir._cluster.log"):
        for count in (0, 1, 1, 2):
            client.produce("/a", 1, expect="any")
            for _ in range(2):
                client.load("/a", weir.Aggregate(set, lambda state, _: state, kept, ""))
            expect_equal(encode.call_count, count, "encodings")
        corrected = dataclasses.replace(kept, decode=set)
        client.load("/a", weir.Aggregate(set, lambda state, _: state, corrected, ""))
        expect(client.last("/s/a"), "no snapshot after decode was corrected")


@test
def a_call_gives_up_only_when_each_of_its_nodes_is_hopeless(_):
    async def fail_in_turn(error):
        cluster = weir.AsyncWeir("http://127.0.0.1:1", "http://127.0.0.1:2")._cluster
        own, other = cluster.nodes
        attempts = weir._cluster.Attempts(cluster, 600)
        for _ in range(2):  # concurrent calls have moved the client back to this node
            await attempts.failed(other, error)
        try:
            await attempts.failed(own, error)
        except weir.Unavailable:
            return True
        return False

    with mock.patch("weir._cluster.log"):
        for error in (weir._identity.WrongCluster("foreign"), ssl.SSLCertVerificationError()):
            expect(asyncio.run(fail_in_turn(error)), "the call goes on", error)


@test
def a_single_produce_takes_a_type_or_a_new_event(folder: str) -> None:
    client = weir.Weir(url_of(Server(folder)))
    client.subscribe("paid", "/a", attributes={"type": "paid"})
    first = client.produce("/a", 1, type="placed", attributes={"a": 1})
    new = weir.NewEvent(2, "/b", {"a": 2}, first.id, "sent")
    client.produce("/a", new, attributes={"a": 1, "b": 1}, type="other")
    client.produce("/a", weir.NewEvent(3), type="paid")
    found = [(e.namespace, e.json(), e.attributes, e.parent) for e in client.consume("/*")]
    expect_equal(found[0], ("/a", 1, {"a": "1", "type": "placed"}, None))
    expect_equal(found[1], ("/b", 2, {"a": "2", "b": "1", "type": "sent"}, first.id))
    expect_equal(next(client.work("paid")).text, "3", "the first job")


@test
def a_place_in_the_pool_comes_back_wherever_ctrl_c_strikes(folder: str) -> None:
    client = weir.Weir(url_of(Server(folder)), timeout=2 * SLOWNESS, max_connections=1)
    client.produce("/a")
    steps = 0

    def interrupt(_frame: object, event: str, _argument: object) -> None:
        nonlocal steps
        steps -= event in ("call", "c_return")  # there Python runs the handlers of signals
        if steps == 0:
            raise KeyboardInterrupt  # this also ends the profiling

    with contextlib.redirect_stderr(io.StringIO()):  # Python reports interrupted destructors
        for first in range(1, 10_000):
            steps = first
            with contextlib.suppress(KeyboardInterrupt):
                sys.setprofile(interrupt)
                client.produce("/a")
                sys.setprofile(None)
            if steps > 0:
                break
            gc.collect(0)
            client.produce("/a")


@test
def a_place_in_the_pool_comes_back_after_a_timeout_or_a_cancellation(folder: str) -> None:
    async def check(front: HttpFront) -> None:
        client = weir.AsyncWeir(url_of(front), timeout=2 * SLOWNESS, max_connections=1)
        with client._cluster.current.pool.queue():
            waiters = [asyncio.create_task(client.produce("/a", "no")) for _ in range(3)]
            (error,) = await asyncio.gather(client.produce("/a", "no"), return_exceptions=True)
            await asyncio.gather(*waiters, return_exceptions=True)
            waiters = [asyncio.create_task(client.produce("/a", "no")) for _ in range(3)]
            await asyncio.sleep(0)
        for waiter in waiters:  # the first has just got the place
            waiter.cancel()
        expect(isinstance(error, weir.Unavailable) and "max_connections" in str(error), str(error))
        await client.produce("/a", "yes")
        async for event in client.consume("/a"):
            await client.produce("/b", event.text)

    with HttpFront(Server(folder)) as front:
        asyncio.run(check(front))
        expect_equal(len(front.produces()), 2, "requests")


@test
def a_large_request_leaves_a_frozen_node_in_time(folder: str) -> None:
    node = Server(folder)
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        urls = f"http://127.0.0.1:{frozen.getsockname()[1]}", url_of(node)
        weir.Weir(*urls, timeout=4 * SLOWNESS).produce("/a", bytes(1_000_000), key="k")


main()
