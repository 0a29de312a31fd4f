"""Runs the commands of package_client.py with the Python package.

usage: adapter.py blocking|asyncio|uvloop URL...
"""

import asyncio
import contextlib
import dataclasses
import datetime
import functools
import inspect
import json
import math
import os
import pathlib
import signal
import ssl
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).parents[4] / "clients" / "python"))

import weir
from weir._patterns import matches
from weir._runtime import run

REPORTED = ("id", "repeated", "nodes")


def say(**line):
    print(json.dumps(line, default=datetime.datetime.isoformat), flush=True)


async def result(value):
    """Lets the commands use either client."""
    return await value if inspect.isawaitable(value) else value


async def items(iterable):
    if hasattr(iterable, "__aiter__"):
        async for item in iterable:
            yield item
    else:
        for item in iterable:
            yield item


def time_of(text):
    return text and datetime.datetime.fromisoformat(text)


class Cancelled(BaseException):
    pass


def cancel(*_: object) -> None:
    raise Cancelled


async def limited(client: object, seconds: float | None, call: Callable[[], object]) -> object:
    """Raises Cancelled or TimeoutError after that time."""
    if isinstance(client, weir.AsyncWeir):
        async with asyncio.timeout(seconds):
            return await result(call())
    if seconds is None:
        return call()
    signal.signal(signal.SIGALRM, cancel)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        return call()
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


async def produce(client, namespace, data=None, hex=None, at=None, cancel_after=None, **options):
    data = data if hex is None else bytes.fromhex(hex)
    call = functools.partial(client.produce, namespace, data, at=time_of(at), **options)
    try:
        return dataclasses.asdict(await limited(client, cancel_after, call))
    except (Cancelled, TimeoutError):
        return {"cancelled": True}


async def produce_many(client: object, callers: list[list[dict]]) -> list[list[dict]]:
    async def one(event: dict) -> dict:
        try:
            produced = await produce(client, **event)
        except weir.WeirError as error:
            return {"error": type(error).__name__, "detail": str(error)}
        return produced if produced["cancelled"] else {key: produced[key] for key in REPORTED}

    async def caller(events: list[dict]) -> list[dict]:
        return [await one(event) for event in events]

    if isinstance(client, weir.AsyncWeir):
        tasks = [asyncio.create_task(caller(events)) for events in callers]
        say(item={"started": True})
        return await asyncio.gather(*tasks)
    with ThreadPoolExecutor(len(callers)) as pool:
        results = pool.map(run, map(caller, callers))
        say(item={"started": True})
        return list(results)


async def produce_batch(client, namespace, data=None, hex=None, **options):
    data = data if hex is None else list(map(bytes.fromhex, hex))
    produced = await result(client.produce_batch(namespace, data, **options))
    return {key: getattr(produced, key) for key in (*REPORTED, "count")}


def row_of(timer):
    return {key: getattr(timer, key) for key in ("id", "namespace", "due", "text", "cut")}


async def timers(client, pattern, **options):
    return [row_of(timer) async for timer in items(client.timers(pattern, **options))]


async def timer(client, id, **options):
    return row_of(await result(client.timer(id, **options)))


async def cancel_timer(client, id):
    return await result(client.cancel_timer(id))


async def consume(client, patterns, gone=False, until=None, **options):
    on_gone = (lambda _: say(item={"gone": True})) if gone else None
    events = client.consume(*patterns, on_gone=on_gone, until=time_of(until), **options)
    async for event in items(events):
        fields = {key: getattr(event, key) for key in ("id", "namespace", "attributes", "cursor")}
        say(item=fields | {"text": event.data.decode(errors="replace"), "hex": event.data.hex()})


async def subscribe(client, name, patterns, **options):
    await result(client.subscribe(name, *patterns, **options))


async def change(client, name, **options):
    await result(client.set_subscription(name, **options))


async def pause(client, name, paused):
    await change(client, name, paused=paused)


async def limit_rate(client, name, per_minute):
    await change(client, name, rate=f"{per_minute}/60s" if per_minute else "none")


async def state(client, name):
    return await result(client.subscription(name))


async def handle_job(job, hold=False, reply=False, once=True, fail=0, delay=None, park=None):
    """Fails the first `fail` attempts. With `hold`, it waits for a line of input first."""
    say(item={"id": job.id, "text": job.text, "attempt": job.attempt})
    if park:
        await result(job.park("hopeless"))
        return
    if hold:
        await asyncio.to_thread(sys.stdin.readline)
    if reply and job.text == "fail":
        await result(job.reply("refused", error="refused"))
    elif reply:
        await result(job.reply(job.text.upper(), once=once))
    with contextlib.suppress(weir.LeaseLost):
        await result(job.nack("failed", delay) if job.attempt <= fail else job.ack())


async def work(client, subscription, batch=1, idle=None, stop_after=math.inf, **handling):
    jobs = client.work(subscription, batch=batch, idle=idle)
    async for job in items(jobs):
        await handle_job(job, **handling)
        if (stop_after := stop_after - 1) == 0:
            await result(jobs.aclose() if hasattr(jobs, "aclose") else jobs.close())
            break


async def request(client, namespace, data, timeout):
    return (await result(client.request(namespace, data, timeout=timeout))).text


async def increment(client, namespace):
    produced = await result(client.update(namespace, lambda events: [str(len(events) + 1)]))
    return {"number": produced.number}


def withdrawal(balance, amount, raises):
    if balance < amount and raises:
        raise weir.WeirError("not enough money")
    return [-amount] if balance >= amount else []


def outcome(produced):
    return produced and {"number": produced.number, "repeated": produced.repeated}


async def withdraw(client, namespace, amount, raises=False, **options):
    def decide(events):
        return withdrawal(sum(event.json() for event in events), amount, raises)

    return outcome(await result(client.update(namespace, decide, **options)))


def part_of(namespace, events=None, expect=None, delay=None, at=None, cancel=None, **bound):
    if cancel:
        return weir.Cancel(namespace, cancel)
    if bound:
        return weir.Trim(namespace, **bound)
    if events is None:
        return weir.Check(namespace, expect)
    events = [weir.NewEvent(**each) if isinstance(each, dict) else each for each in events]
    return weir.Append(namespace, events, expect, delay=delay, at=time_of(at))


async def transact(client, parts, key=None):
    committed = await result(client.transact(*(part_of(**part) for part in parts), key=key))
    return dataclasses.asdict(committed)


def account(snapshots=None, applied=None, name=""):
    def apply(balance, event):
        if applied is not None:
            applied.append(event)
        return balance + event.json()

    return weir.Aggregate(int, apply, snapshots and weir.Snapshots(**snapshots), name)


async def load(client, namespace, snapshots=None, name="", **options):
    applied = []
    loaded = await result(client.load(namespace, account(snapshots, applied, name), **options))
    return [loaded.state, loaded.version, len(applied)]


async def load_types(client, namespace, snapshots, converts):
    """The state is a set, which JSON cannot hold."""
    conversion = {"encode": sorted, "decode": set} if converts else {}
    kept = weir.Snapshots(**snapshots, **conversion)
    aggregate = weir.Aggregate(set, lambda types, event: types | {event.type}, kept, "")
    return sorted((await result(client.load(namespace, aggregate))).state)


async def execute(client, namespace, amount, snapshots=None, key=None, hold=False):
    def decide(balance):
        if hold:
            say(item=balance)
            sys.stdin.readline()
        return withdrawal(balance, amount, False)

    return outcome(await result(client.execute(namespace, account(snapshots), decide, key=key)))


async def process(client, position, patterns, into, gone=False, **options):
    """Copies events. Some texts have other results, and a JSON array is a list of parts."""

    def handle(event):
        if event.text.startswith("["):
            return [part_of(**part) for part in event.json()]
        if event.text == "fail":
            raise weir.WeirError("the handler has failed")
        special = {"large": ["x" * 2**21], "many": [""] * 40_000, "most": [""] * 60_000}
        return [weir.Append(into, special.get(event.text, [event.text]))]

    on_gone = (lambda _: say(item={"gone": True})) if gone else None
    await result(client.process(position, patterns, handle, on_gone=on_gone, **options))


async def add_up(client, position, patterns, into, idle=None):
    """Appends the number of events in `into` to it, for each event."""
    count = weir.Aggregate(int, lambda count, _: count + 1)

    def append(loaded):
        return [weir.Append(into, [loaded.state + 1], expect=loaded.version)]

    def handle(_):
        return append(client.load(into, count))

    async def handle_async(_):
        return append(await client.load(into, count))

    handler = handle_async if isinstance(client, weir.AsyncWeir) else handle
    await result(client.process(position, patterns, handler, idle=idle))


async def keep_account(client, position, patterns, into, idle=None):
    """A deposit needs no state. A withdrawal that the balance does not cover has no result."""

    def decide(event, balance):
        is_covered = balance + event.json() >= 0
        return [weir.Append(into, [event.json()], expect="any")] if is_covered else []

    def handle(event):
        return decide(event, client.load(into, account()).state if event.json() < 0 else 0)

    async def handle_async(event):
        return decide(event, (await client.load(into, account())).state if event.json() < 0 else 0)

    handler = handle_async if isinstance(client, weir.AsyncWeir) else handle
    await result(client.process(position, patterns, handler, idle=idle))


async def misuse(client, namespace, mistake):
    async def apply_later(state, _):
        return state

    decided = {"part": [weir.Append("/other", [1])], "nothing": None}.get(mistake, [1])
    aggregate = weir.Aggregate(int, apply_later) if mistake == "async" else account()
    await result(client.execute(namespace, aggregate, lambda _: decided))


async def matching(_, pattern, names):
    return [name for name in names if matches(pattern, name)]


async def pattern_of(_, namespace):
    return weir.pattern_of(namespace)


async def put_blob(client, path):
    return await result(client.put_blob(pathlib.Path(path)))


async def get_blob(client, hash, path):
    with open(path, "wb") as file:
        async for piece in items(client.get_blob(hash)):
            file.write(piece)


async def manage(client, method, arguments, options):
    """Calls any method. An iterator becomes a list."""
    value = await result(getattr(client, method)(*arguments, **options))
    is_iterator = inspect.isgenerator(value) or inspect.isasyncgen(value)
    return [item async for item in items(value)] if is_iterator else value


def detail_of(error):
    return "; ".join([str(error), *getattr(error, "__notes__", [])])


def place_of(error):
    return {name: getattr(error, name, None) for name in ("part", "namespace", "version")}


class TokenFile:
    """The token function. The texts `fail` and `hang` make it do that."""

    def __init__(self, path: str) -> None:
        self.path = pathlib.Path(path)
        self.running = threading.Lock()

    @contextlib.contextmanager
    def invocation(self) -> Iterator[bool]:
        """Gives whether it hangs."""
        if not self.running.acquire(blocking=False):
            print("invocations overlap", file=sys.stderr, flush=True)
            os._exit(1)
        try:
            if hangs := self.read() == "hang":
                print("token function hangs\n", end="", file=sys.stderr, flush=True)
            yield hangs
        finally:
            self.running.release()

    def read(self) -> str:
        if (text := self.path.read_text().strip()) == "fail":
            raise OSError("no token")
        return text

    def blocking(self) -> str:
        with self.invocation() as hangs:
            if not hangs:
                return self.read()
        threading.Event().wait()  # nothing can cancel a thread, so the next call may overlap
        raise AssertionError

    async def suspending(self) -> str:
        with self.invocation() as hangs:
            return await asyncio.Future() if hangs else self.read()


def token_of(kind: str) -> str | Callable[[], str | Awaitable[str]] | None:
    if path := os.environ.get("ADAPTER_TOKEN_FILE"):
        return TokenFile(path).blocking if kind == "blocking" else TokenFile(path).suspending
    return os.environ.get("WEIR_TOKEN")


async def main(kind, *urls):
    ca = os.environ.get("ADAPTER_CA")
    tls = ssl.create_default_context(cafile=ca) if ca else None
    if tls and (certificate := os.environ.get("ADAPTER_CERTIFICATE")):
        tls.load_cert_chain(certificate)
    client = (weir.Weir if kind == "blocking" else weir.AsyncWeir)(
        *urls,
        token=token_of(kind),
        max_connections=int(os.environ.get("ADAPTER_MAX_CONNECTIONS", "32")),
        tls=tls,
        timeout=float(os.environ["ADAPTER_TIMEOUT"]),
        cluster=os.environ.get("ADAPTER_CLUSTER"),
    )
    while line := sys.stdin.readline():
        command = json.loads(line)
        try:
            say(ok=await globals()[command.pop("do")](client, **command))
        except weir.WeirError as error:
            say(error=type(error).__name__, detail=detail_of(error), **place_of(error))
        except (TypeError, ValueError) as error:
            say(error="Mistake", detail=str(error))


if sys.argv[1] == "uvloop":
    import uvloop

    asyncio.set_event_loop_policy(uvloop.EventLoopPolicy())
asyncio.run(main(*sys.argv[1:]))
