#!/usr/bin/env python3
"""The Python package asks its token function for a new token when a node refuses the old one."""

import asyncio
import contextlib
import importlib.util
import os
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from harness.weir_test import ROOT, Failure, Process, Server
from harness.weir_test import expect, expect_equal, main, test, wait_until

sys.path.insert(0, os.path.join(ROOT, "clients", "python"))

import weir


class Issuer:
    """A node, and a token function for it."""

    def __init__(self, folder: str) -> None:
        server = Server(folder)
        self.url = f"http://127.0.0.1:{server.port}"
        token = server.weir("access", "add", "admin", "--admin").lines[0]
        self.admin = weir.Weir(self.url, token=token)
        self.count = 0

    def __call__(self) -> str:
        rights = {"produce": "/**", "consume": "/**", "trim": "/**", "delegate": True}
        token = self.admin.add_token(f"t{self.count + 1}", **rights)["token"]
        self.count += 1
        return token + "\n"

    def revoke(self) -> None:
        """A node treats a removed token like an expired one."""
        self.admin.remove_token(f"t{self.count}")


def error_of(call: Callable[[], object]) -> weir.WeirError:
    try:
        call()
    except weir.WeirError as error:
        return error
    raise Failure("the call has succeeded")


@test
def threads_share_one_new_token_and_store_once(folder: str) -> None:
    issuer = Issuer(folder)
    client = weir.Weir(issuer.url, token=issuer)
    for count in (1, 2):
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(client.produce, ["/a"] * 8))
        expect_equal(issuer.count, count, "tokens")
        issuer.revoke()
    expect_equal(len(list(client.consume("/a"))), 16, "events")


@test
def tasks_share_one_call_of_an_async_function(folder: str) -> None:
    issuer = Issuer(folder)

    async def run() -> None:
        async with weir.AsyncWeir(issuer.url, token=lambda: asyncio.to_thread(issuer)) as client:
            for count in (1, 2):
                await asyncio.gather(*(client.produce("/a") for _ in range(8)))
                expect_equal(issuer.count, count, "tokens")
                issuer.revoke()

    asyncio.run(run())


@test
def tails_blobs_and_processors_outlast_derived_tokens(folder: str) -> None:
    issuer = Issuer(folder)
    rights = {"produce_subtree": "/**", "read_subtree": "/**", "trim_subtree": "/**"}
    client = weir.Weir(issuer.url, token=lambda: weir.derive_token(issuer(), **rights))
    with client.consume("/a", follow=True) as tail:
        for text in "123":
            issuer.admin.produce("/a", text)
            expect_equal(next(tail).text, text)
            issuer.revoke()
    content = os.urandom(3_000_000)
    name = client.put_blob(content)
    issuer.revoke()
    expect(b"".join(client.get_blob(name)) == content, "the blob differs")
    issuer.revoke()
    client.produce("/large", content[:1_000_000])

    def handle(event: weir.Event) -> list[weir.Part]:
        if event.text == "2":
            issuer.revoke()
        return [weir.Append("/b", [event.text], expect="any")]

    client.process("/position", "/a", handle, idle=0.2)
    expect_equal([event.text for event in client.consume("/b")], list("123"))


@test
def a_waiting_worker_outlasts_several_tokens(folder: str) -> None:
    issuer = Issuer(folder)
    issuer.admin.subscribe("mail", "/mail")
    jobs = weir.Weir(issuer.url, token=issuer).work("mail", idle=60)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(next, jobs)
        for count in (1, 2):
            wait_until(lambda: issuer.count == count, "a new token")
            wait_until(lambda: issuer.admin.subscription("mail")["consumers"], "the worker")
            issuer.revoke()
        issuer.admin.produce("/mail", "x")
        job = waiting.result()
    issuer.revoke()
    job.ack()
    expect_equal((job.text, job.attempt, issuer.count), ("x", 1, 4))


@test
def a_bad_token_or_function_fails_only_the_current_call(folder: str) -> None:
    issuer = Issuer(folder)
    revoked = issuer()
    issuer.revoke()
    results = [revoked, revoked, OSError("secret"), None, "a\nsecret", issuer()]
    client = weir.Weir(issuer.url, token=mock.Mock(side_effect=results))
    expect_equal(error_of(lambda: client.produce("/a")).status, 401)
    for cause in (OSError, TypeError, ValueError):
        error = error_of(lambda: client.produce("/a"))
        expect_equal((type(error), type(error.__cause__)), (weir.WeirError, cause))
        expect("secret" not in str(error), "the message quotes the function", error)
    expect_equal(error_of(lambda: list(client.tokens())).status, 403, "a missing right")
    expect_equal(list(client.consume("/a")), [])
    stuck = weir.AsyncWeir(issuer.url, token=asyncio.Future, timeout=0.05)
    expect_equal(type(error_of(lambda: asyncio.run(stuck.produce("/a"))).__cause__), TimeoutError)


@test
def a_worker_goes_on_after_an_ack_without_a_token(folder: str) -> None:
    issuer = Issuer(folder)
    issuer.admin.subscribe("mail", "/mail", ack_wait=3600)
    issuer.admin.produce_batch("/mail", ["1", "2"])
    function = mock.Mock(side_effect=issuer)
    jobs = weir.Weir(issuer.url, token=function, timeout=2).work("mail")
    job = next(jobs)
    issuer.revoke()
    function.side_effect = OSError
    expect_equal(type(error_of(job.ack)), weir.LeaseLost)
    expect(function.call_count > 2, "the function was not called again")
    function.side_effect = issuer
    expect_equal(next(jobs).text, "2")


@test
def a_worker_with_idle_outlasts_a_failure_of_the_function(folder: str) -> None:
    issuer = Issuer(folder)
    issuer.admin.subscribe("mail", "/mail")
    issuer.admin.produce("/mail", "x")
    client = weir.Weir(issuer.url, token=mock.Mock(side_effect=[OSError, issuer()]))
    expect_equal(next(client.work("mail", idle=30)).text, "x")
    broken = weir.Weir(issuer.url, token=mock.Mock(side_effect=OSError), timeout=0.2)
    expect("token function" in str(error_of(lambda: list(broken.work("mail", idle=0)))), "cause")


@test
def the_reply_of_an_endless_worker_waits_for_a_token(folder: str) -> None:
    issuer = Issuer(folder)
    issuer.admin.subscribe("mail", "/mail", ack_wait=3600)
    issuer.admin.produce("/mail", "x")
    function = mock.AsyncMock(side_effect=issuer)

    async def hang_once() -> None:
        function.side_effect = issuer
        await asyncio.Future()

    async def run() -> None:
        async with weir.AsyncWeir(issuer.url, token=function, timeout=2) as client:
            job = await anext(jobs := client.work("mail"))
            issuer.revoke()
            function.side_effect = hang_once
            await job.reply("y")
            await job.ack()
            await jobs.aclose()

    asyncio.run(run())
    expect_equal([event.text for event in issuer.admin.consume("/mail/reply")], ["y"])


@test
def a_client_outlasts_an_event_loop_that_was_closed_while_the_function_hung(folder: str) -> None:
    issuer = Issuer(folder)
    function = mock.AsyncMock(side_effect=asyncio.Event().wait)
    client = weir.AsyncWeir(issuer.url, token=function, timeout=20)

    async def give_up() -> None:
        tail = asyncio.ensure_future(anext(client.consume("/a", follow=True)))
        while not function.called:
            await asyncio.sleep(0)
        tail.cancel()
        await asyncio.wait([tail])

    with contextlib.closing(asyncio.new_event_loop()) as loop:
        loop.run_until_complete(give_up())
    function.side_effect = issuer
    asyncio.run(client.produce("/a"))


ENDS_WITH_A_JOB = """
import sys, weir
url, admin, first, second = sys.argv[1:]
jobs = weir.Weir(url, token=iter([first, second]).__next__).work("mail")
next(jobs)
weir.Weir(url, token=admin).remove_token("t1")
"""


@test
def a_program_ends_although_its_last_job_needs_a_new_token(folder: str) -> None:
    issuer = Issuer(folder)
    issuer.admin.subscribe("mail", "/mail", ack_wait=3600)
    issuer.admin.produce("/mail", "x")
    admin = issuer.admin.add_token("second-admin", admin=True)["token"]
    command = [sys.executable, "-c", ENDS_WITH_A_JOB, issuer.url, admin, issuer(), issuer()]
    program = Process(command, env={"PYTHONPATH": os.path.join(ROOT, "clients", "python")})
    expect_equal(program.wait(30), 0, "the exit status")


@test
def tokens_are_signed_alike_with_and_without_cryptography(_: str) -> None:
    def derive() -> str:
        weir._deriving.signing_key.cache_clear()
        return weir.derive_token("weir_" + "A" * 43, read="/a")

    with mock.patch("time.time_ns", return_value=10**18), mock.patch("weir._deriving.log") as log:
        weir._deriving._warn_of_own_signatures.cache_clear()
        first = derive()
        expect_equal(log.warning.called, not importlib.util.find_spec("cryptography"), "warned")
        weir._deriving._warn_of_own_signatures.cache_clear()
        log.reset_mock()
        with mock.patch("importlib.import_module", side_effect=ImportError):
            expect_equal([derive(), derive()], [first] * 2, "tokens")
        expect_equal(log.warning.call_count, 1, "warnings")


if __name__ == "__main__":
    main()
