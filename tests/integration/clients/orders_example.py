"""The scenarios for the programs in examples/csharp and examples/ruby, which behave alike."""

import json
import pathlib
import sys
from collections.abc import Callable, Sequence

from harness.answer_cutter import AnswerCutter
from harness.cluster import Cluster
from harness.http_requests import ask, post
from harness.redis_cluster import leader_and_followers
from harness.weir_test import Process, Server, expect, expect_equal, test, wait_until

Start = Callable[..., Process]


def order(item: str) -> str:
    return json.dumps({"item": item}, ensure_ascii=False)


def expect_failure(process: Process, pattern: str) -> None:
    expect_equal(process.wait(60), 1, "the exit status")
    process.stderr.wait_line(pattern)


def shown(tail: Process, count: int) -> list[str]:
    events = map(json.loads, tail.stdout.wait_lines(count, 60))
    return [event.get("data", event.get("data_base64")) for event in events]


def a_produce_with_a_lost_answer_is_unknown_and_stored_once(folder: str, start: Start) -> None:
    server = Server(folder)
    words = ("produce", 'order "é"', order("crème"))
    with AnswerCutter(server, 0) as silent, AnswerCutter(server, 40) as cut:
        expect_failure(start([silent, cut], *words), "^perhaps stored")
        again = start([silent, server], *words)
        expect_equal(again.wait(60), 0, "the exit status")
    stored = [(event["id"], event["data"]) for event in server.events("-n", "/orders")]
    expect_equal(stored, [(again.stdout.text().strip(), order("crème"))])


def a_refusal_means_not_stored_only_at_the_first_attempt(folder: str, start: Start) -> None:
    server = Server(folder)
    token = server.weir("access", "add", "shop", "--produce", "/orders").stdout.strip()
    server.weir("access", "on")
    expect_failure(start([server], "produce", "k", "1"), "^not stored.*401")
    with AnswerCutter(server, 0) as silent:
        expect_failure(start([silent, server], "produce", "k", "1"), "^perhaps stored.*401")
    expect_equal(start([server], "produce", "k", "1", WEIR_TOKEN=token).wait(60), 0)
    expect_failure(start([server], "tail", "cursor", WEIR_TOKEN=token), "403")
    expect_failure(start([server], "work", WEIR_TOKEN=token), "403")


def a_tail_resumes_after_cuts_and_restarts_and_reports_removals(folder: str, start: Start) -> None:
    server = Server(folder)
    texts = [f"{n}{'é' * 5000}" for n in range(10)]
    server.produce("/orders", *texts)
    post(server, "/events/orders", b"\xff")
    cursor = pathlib.Path(folder, "cursor")

    def has_saved_all() -> bool:
        return not server.events("-n", "/orders", "--from", cursor.read_text())

    with AnswerCutter(server, 45_000) as cutter:
        tail = start([cutter], "tail", "cursor")
        expect_equal(shown(tail, 11), [*texts, "/w=="])
        expect(cutter.cuts > 0, "no answer was cut")
        wait_until(has_saved_all, "the last cursor", 60)
        tail.kill()
    server.produce("/orders", "new")
    tail = start([server], "tail", "cursor")
    expect_equal(shown(tail, 1), ["new"])
    tail.kill()

    server.produce("/orders", "removed")
    server.weir("rm", "--namespace", "/orders", "--yes")
    server.produce("/orders", "kept")
    tail = start([server], "tail", "cursor")
    expect_equal(shown(tail, 1), ["kept"])
    tail.stderr.wait_line("^events are gone.*/orders")
    expect_failure(start([server], "tail", "missing/cursor"), "missing/cursor")


def a_tail_into_a_closed_pipe_ends_and_skips_nothing(folder: str, start: Start) -> None:
    server = Server(folder)
    server.produce("/orders", "unseen")
    script = "import os, sys; os.dup2(os.pipe()[1], 1); os.execvp(sys.argv[1], sys.argv[1:])"
    unread = start([server], "tail", "cursor", prefix=(sys.executable, "-c", script))
    expect(unread.wait(60) != 0, "the tail reports success")
    expect_equal(shown(start([server], "tail", "cursor"), 1), ["unseen"])


def a_worker_retries_failed_jobs_and_reports_removals(folder: str, start: Start) -> None:
    server = Server(folder)
    options = json.dumps({"namespace": ["/orders"]})
    ask(server, "PUT", "/subscriptions/pack", options, status=201)
    server.produce("/orders", order("removed"))
    server.weir("rm", "--namespace", "/orders", "--yes")
    bad, _ = server.produce("/orders", "not JSON", order("eggs"))
    worker = start([server], "work")
    worker.stderr.wait_line("^events are gone.*/orders", 60)
    worker.stderr.wait_line(f"^attempt 2 at {bad} failed", 60)
    expect_equal(worker.stdout.wait_lines(1), ['packed "eggs"'])
    wait_until(lambda: lag(server) == 1, "the acknowledgement", 60)


def a_worker_goes_on_after_it_has_lost_a_lease(folder: str, start: Start) -> None:
    server = Server(folder)
    server.produce("/orders", order("eggs"))
    with AnswerCutter(server) as cutter:
        cutter.refused = b"/ack"
        worker = start([cutter], "work")
        worker.stdout.wait_line("eggs", 60)
        server.weir("subscriptions", "reset", "pack", "--since", "1h", "--yes")
        cutter.refused = None
        worker.stderr.wait_line("^the job may come again.*lease_lost", 60)
        wait_until(lambda: lag(server) == 0, "the acknowledgement", 60)


def all_commands_go_on_when_their_node_is_killed(folder: str, start: Start) -> None:
    with Cluster(folder, 3) as cluster:
        nodes = leader_and_followers(cluster)
        tail, worker = start(nodes, "tail", "cursor"), start(nodes, "work")

        def pack(item: str) -> None:
            words = ("produce", item, order(item))
            wait_until(lambda: start(nodes, *words).wait(120) == 0, "a produce", 120)
            worker.stdout.wait_line(f'^packed "{item}"', 90)
            tail.stdout.wait_line(item, 60)

        pack("eggs")
        cluster.wait_equal()
        nodes[0].kill()
        pack("milk")
        expect_equal(shown(tail, 2), [order("eggs"), order("milk")])


def lag(server: Server) -> int:
    return ask(server, "GET", "/subscriptions/pack").json()["lag_events"]


def add_tests(program: Callable[[], list[str]]) -> None:
    """Makes a test of each scenario. `program` builds the example, and returns its command."""
    for scenario in (
        a_produce_with_a_lost_answer_is_unknown_and_stored_once,
        a_refusal_means_not_stored_only_at_the_first_attempt,
        a_tail_resumes_after_cuts_and_restarts_and_reports_removals,
        a_tail_into_a_closed_pipe_ends_and_skips_nothing,
        a_worker_retries_failed_jobs_and_reports_removals,
        a_worker_goes_on_after_it_has_lost_a_lease,
        all_commands_go_on_when_their_node_is_killed,
    ):

        def run(folder: str, scenario: Callable[[str, Start], None] = scenario) -> None:
            command = program()

            def start(
                nodes: list[Server | AnswerCutter],
                *words: str,
                prefix: Sequence[str] = (),
                **env: str,
            ) -> Process:
                urls = ",".join(f"http://127.0.0.1:{node.port}" for node in nodes)
                env["WEIR_URLS"] = urls
                return Process([*command, *words], env=env, cwd=folder, prefix=prefix)

            scenario(folder, start)

        run.__name__ = scenario.__name__
        test(run)
