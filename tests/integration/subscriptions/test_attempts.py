#!/usr/bin/env python3
"""What counts as an attempt: failures, and not bad luck. Nothing is parked here that works."""

import json
import os
import shutil
import signal
import subprocess
import threading

from harness.weir_test import CLI, Server, expect_equal, main, test, wait_until


def show(server):
    return json.loads(server.weir("subscriptions", "show", "s", "--output", "json").stdout)


def numbers(count):
    return [str(number) for number in range(1, count + 1)]


def expect_none_parked(server):
    parked = [event["data"] for event in server.events("-n", "/$weir/parked/s")]
    expect_equal(parked, [], "what was parked")


@test
def what_a_consumer_did_not_ask_for_is_not_parked(folder):
    server = Server(folder)
    server.produce("/j", *numbers(20))
    options = ("--subscription", "s", "-n", "/j", "--attempts", "1", "--output", "raw")
    for number in numbers(20):
        expect_equal(server.weir("consume", *options, "-l", "1").lines, [number])
    server.produce("/j", *numbers(20))
    for first in range(1, 21, 4):
        wanted = [str(number) for number in range(first, first + 4)]
        expect_equal(server.weir("consume", *options, "-l", "4").lines, wanted)
    expect_none_parked(server)
    server.stop()


@test
def workers_that_end_after_each_job_leave_none_out(folder):
    server = Server(folder)
    server.produce("/j", *numbers(40))
    server.weir("subscriptions", "create", "s", "-n", "/j", "--attempts", "1")
    done = []

    def work():
        for _ in range(10):
            done.append(server.weir("exec", "--subscription", "s", "-l", "1", "--", "cat").stdout)

    threads = [threading.Thread(target=work) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    expect_none_parked(server)
    expect_equal(sorted(done, key=int), numbers(40), "what was done")
    row = show(server)
    expect_equal((row["lag_events"], row["parked"]), (0, 0), "what is left, and parked")
    server.stop()


@test
def a_hung_worker_does_not_starve_a_healthy_one(folder):
    server = Server(folder)
    options = ("--ack-wait", "300ms", "--attempts", "4")
    server.weir("subscriptions", "create", "s", "-n", "/j", *options)
    hung, healthy = (server.weir_start("exec", "--subscription", "s", "--", "cat") for _ in "12")
    wait_until(lambda: show(server)["consumers"] == 2, "two consumers")
    hung.signal(signal.SIGSTOP)
    server.weir("produce", "-n", "/j", "--lines", "-", stdin="\n".join(numbers(20)) + "\n")
    wait_until(lambda: show(server)["lag_events"] == 0, "all done", seconds=20)
    expect_none_parked(server)
    hung.kill()
    healthy.signal(signal.SIGTERM)
    healthy.wait()
    server.stop()


@test
def an_event_that_is_never_answered_is_parked_and_others_go_on(folder):
    server = Server(folder)
    options = ("--subscription", "s", "-n", "/j", "--ack-wait", "1s", "--attempts", "2")
    manual = ("--ack", "manual", "--output", "json")
    worker = server.weir_start("consume", *options, *manual, stdin=subprocess.PIPE)
    server.produce("/j", "ignored")
    worker.stdout.wait_count(2)  # the second time it is alone, and its consumer silent
    server.produce("/j", *numbers(3))
    answered = []

    def answer():
        for event in map(json.loads, worker.stdout.lines()):
            if event["data"] != "ignored" and event["id"] not in answered:
                answered.append(event["id"])
                worker.popen.stdin.write(event["id"].encode() + b"\n")
                worker.popen.stdin.flush()
        return len(answered) == 3 and show(server)["parked"] == 1

    wait_until(answer, "three are answered, and one is parked", seconds=20)
    expect_equal(show(server)["lag_events"], 0, "what is left")
    parked = [event["data"] for event in server.events("-n", "/$weir/parked/s")]
    expect_equal(parked, ["ignored"], "what was parked")
    worker.kill()
    server.stop()


@test
def a_worker_that_crashes_at_every_start_parks_nothing(folder):
    server = Server(folder)
    server.produce("/j", *numbers(300))
    options = ("--subscription", "s", "-n", "/j", "--output", "raw")
    for _ in range(10):
        worker = server.weir_start("consume", *options, "--ack", "manual", stdin=subprocess.PIPE)
        wait_until(lambda worker=worker: worker.stdout.lines(), "something to crash of")
        worker.kill()
    expect_equal(len(server.weir("consume", *options, "-l", "300").lines), 300, "done after all")
    expect_none_parked(server)
    server.stop()


@test
def who_is_told_to_end_has_not_failed(folder):
    server = Server(folder)
    server.produce("/j", "one")
    server.weir("subscriptions", "create", "s", "-n", "/j", "--attempts", "1")
    manual = ("consume", "--subscription", "s", "--output", "raw", "--ack", "manual")
    command = ("exec", "--subscription", "s", "--", "sh", "-c", "cat; echo; exec sleep 1000")
    for number, arguments in enumerate((manual, command) * 3):
        worker = server.weir_start(*arguments, stdin=subprocess.PIPE)
        wait_until(lambda worker=worker: worker.stdout.lines() == ["one"], f"work {number}")
        worker.signal(signal.SIGTERM)
        worker.wait()
    expect_equal(server.weir("exec", "--subscription", "s", "-l", "1", "--", "cat").stdout, "one")
    expect_none_parked(server)
    server.stop()


@test
def a_command_may_take_longer_than_the_ack_wait(folder):
    server = Server(folder)
    server.produce("/j", "long")
    options = ("--ack-wait", "200ms", "--attempts", "0", "--output", "raw")
    server.weir("subscriptions", "create", "s", "--ack-wait", "200ms", "--attempts", "1")
    wait = f'until test -e {folder}/go; do sleep 0.01; done; echo "$WEIR_ATTEMPT"'
    worker = server.weir_start("exec", "--subscription", "s", "-l", "1", "--", "sh", "-c", wait)
    wait_until(lambda: show(server)["in_flight"] == 1, "it runs")
    other = server.weir_start("consume", "--subscription", "s", "--output", "raw")
    manual = ("consume", "--subscription", "clock", "-n**", "--ack", "manual")
    clock = server.weir_start(*manual, *options, stdin=subprocess.PIPE)
    clock.stdout.wait_count(4)  # so often that wait is over
    with open(os.path.join(folder, "go"), "w", encoding="utf-8"):
        pass
    expect_equal(worker.wait(), 0, "exit status")
    expect_equal(worker.stdout.lines(), ["1"], "attempts")
    expect_equal(other.stdout.lines(), [], "what went to the other")
    row = show(server)
    expect_equal((row["delivered"], row["acknowledged"], row["parked"]), (1, 1, 0), "counts")
    other.kill()
    clock.kill()
    server.stop()


@test
def a_job_that_kills_its_worker_is_parked_alone(folder):
    """Also with a key, when each of a worker's places is a consumer of its own."""
    server = Server(folder)
    for key in ("none", "namespace"):
        spaces = [f"/{key}/{number}" for number in range(8)]
        for space in spaces:
            server.produce(space, "kill" if space.endswith("3") else "work")
        name = f"s-{key}"
        server.weir("subscriptions", "create", name, "-n", f"/{key}/*", "--group-key", key,
                    "--attempts", "2")  # fmt: skip
        job = 'read -r what; [ "$what" = work ] || kill -9 "$PPID"'
        for _ in range(20):
            worker = server.weir_start("exec", "--subscription", name, "-j", "4",
                                       "--stop-when-empty", "--", "sh", "-c", job)  # fmt: skip
            if worker.wait(60) == 0:
                break
        parked = [event["data"] for event in server.events("-n", f"/$weir/parked/{name}")]
        expect_equal(parked, ["kill"], f"what was parked with the key {key}")
    server.stop()


@test
def a_stopped_worker_parks_nothing(folder):
    """Its first job was cut short, the others were never begun. With one attempt each."""
    server = Server(folder)
    options = ("--ack-wait", "200ms", "--attempts", "1", "--group-key", "namespace")
    server.weir("subscriptions", "create", "s", "-n", "/j/*", *options)
    arguments = ("exec", "--subscription", "s", "-j", "2", "--", "sh", "-c", "cat; echo")
    worker = server.weir_start(*arguments)
    server.produce("/j/0", "first")
    worker.stdout.wait_count(1)
    worker.signal(signal.SIGSTOP)
    for number in numbers(5):
        server.produce(f"/j/{number}", number)
    wait_until(lambda: (show(server)["delivered"] or 0) > 12, "several tries", seconds=60)
    expect_none_parked(server)
    worker.signal(signal.SIGCONT)
    wait_until(lambda: show(server)["lag_events"] == 0, "all done", seconds=60)
    expect_none_parked(server)
    worker.signal(signal.SIGTERM)
    worker.wait()
    server.stop()


@test
def a_program_that_is_being_replaced_parks_nothing(folder):
    server = Server(folder)
    server.produce("/j", *numbers(5))
    server.weir("subscriptions", "create", "s", "-n", "/j", "--attempts", "1")
    program = os.path.join(folder, "program")
    shutil.copy("/usr/bin/printenv", program)
    with open(program, "ab"):
        options = ("--subscription", "s", "--stop-when-empty", "-j", "2")
        worker = server.weir_start("exec", *options, "--", program, "WEIR_ATTEMPT")
        worker.stderr.wait_line("Text file busy; trying again")
    expect_equal(worker.wait(), 0, "exit status")
    expect_equal(worker.stdout.lines(), ["1"] * 5, "attempts")
    expect_none_parked(server)
    server.stop()


@test
def a_slow_reader_loses_nothing(folder):
    server = Server(folder)
    server.produce("/j", *(number * 30000 for number in "123456789"))
    options = ("--subscription", "s", "-n", "/j", "--ack-wait", "200ms", "--attempts", "1")
    server.weir("subscriptions", "create", "s", "-n", "/j", *options[4:])
    with subprocess.Popen(
        [CLI, "consume", "--port", str(server.port), *options[:4], "--output", "raw"],
        stdout=subprocess.PIPE,
    ) as worker:
        wait_until(lambda: (show(server)["delivered"] or 0) > 15, "several tries", seconds=60)
        seen = set()
        while len(seen) < 9:
            seen.add(worker.stdout.readline()[:1])
        expect_none_parked(server)
        worker.kill()
    server.stop()


if __name__ == "__main__":
    main()
