"""Runs the commands of test_package_scenarios.py with the Python package.

usage: adapter.py blocking|asyncio URL...
"""

import asyncio
import contextlib
import inspect
import json
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[3] / "clients" / "python"))

import weir


def say(**line):
    print(json.dumps(line), flush=True)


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


async def produce(client, namespace, data, **options):
    produced = await result(client.produce(namespace, data, **options))
    return {"id": produced.id, "number": produced.number, "repeated": produced.repeated}


async def produce_batch(client, namespace, data, **options):
    produced = await result(client.produce_batch(namespace, data, **options))
    return {"id": produced.id, "count": produced.count}


async def consume(client, patterns, gone=False, **options):
    on_gone = (lambda _: say(item={"gone": True})) if gone else None
    async for event in items(client.consume(*patterns, on_gone=on_gone, **options)):
        say(item={name: getattr(event, name) for name in ("id", "namespace", "text", "cursor")})


async def work(client, subscription, hold=False, reply=False, once=True, **options):
    async for job in items(client.work(subscription, **options)):
        say(item={"id": job.id, "text": job.text, "attempt": job.attempt})
        if hold:
            await asyncio.to_thread(sys.stdin.readline)
        if reply and job.text == "fail":
            await result(job.reply("refused", error="refused"))
        elif reply:
            await result(job.reply(job.text.upper(), once=once))
        with contextlib.suppress(weir.LeaseLost):
            await result(job.ack())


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


async def withdraw(client, namespace, amount, raises=False, key=None):
    def decide(events):
        return withdrawal(sum(event.json() for event in events), amount, raises)

    return outcome(await result(client.update(namespace, decide, key=key)))


async def pattern_of(_, namespace):
    return weir.pattern_of(namespace)


async def put_blob(client, path):
    return await result(client.put_blob(pathlib.Path(path)))


async def get_blob(client, hash, path):
    with open(path, "wb") as file:
        async for piece in items(client.get_blob(hash)):
            file.write(piece)


async def main(kind, *urls):
    client = {"blocking": weir.Weir, "asyncio": weir.AsyncWeir}[kind](
        *urls, token=os.environ.get("WEIR_TOKEN"), timeout=float(os.environ["ADAPTER_TIMEOUT"])
    )
    while line := sys.stdin.readline():
        command = json.loads(line)
        try:
            say(ok=await globals()[command.pop("do")](client, **command))
        except weir.WeirError as error:
            say(error=type(error).__name__, detail=str(error))


asyncio.run(main(*sys.argv[1:]))
