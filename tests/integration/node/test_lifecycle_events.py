#!/usr/bin/env python3
"""The setting lifecycle_events: a node stores its starts and stops."""

import os
from pathlib import Path

from harness.weir_test import SERVER, Server, expect, expect_equal, main, run_weir, test, wait_until

ON = {"WEIR_LIFECYCLE_EVENTS": "/nodes"}


def wait_for(server: Server, expected: list[str]) -> list[dict[str, str]]:
    """Waits for these events, given as type and last stop, and returns their attributes."""
    count = str(len(expected))
    server.events("-n", "/nodes", "--tail", "-l", count)
    found = [dict(event["attributes"]) for event in server.events("-n", "/nodes")]
    texts = [f"{each['type']} {each.get('last_stop', '')}".strip() for each in found]
    expect_equal(texts, expected, "the events")
    return found


def wait_writable(server: Server) -> None:
    produce = ("produce", "-n", "/a", "-d", "a")
    wait_until(lambda: server.weir(*produce, status=None).status == 0, "a produce works", 60)


@test
def a_start_says_how_the_last_run_ended(folder: str) -> None:
    server = Server(folder, env=ON)
    wait_for(server, ["started none"])
    server.restart()
    history = ["started none", "stopping", "started clean"]
    wait_for(server, history)
    server.kill()
    last = wait_for(server.start(), [*history, "started unclean"])[-1]
    server.process.stderr.wait_line(f"node {last['node']}, actor {last['actor']},")
    expect_equal(last["version"], run_weir("--version", program=SERVER).stdout.split()[1])


@test
def an_unused_node_can_still_join_and_members_get_its_events(folder: str) -> None:
    os.mkdir(f"{folder}/first")
    first, second = Server(f"{folder}/first"), Server(folder)
    first.produce("/a", "a")
    first.stop()
    second.env, second.options = ON, [f"--peer-addr=127.0.0.1:{first.port}"]
    second.restart().process.stderr.wait_line("the start will be stored later")
    second.stop()
    second.process.stderr.wait_line("the start and the stop were not stored")
    second.options.append("--stop-delay=10m")
    first.start()
    second.start()
    wait_for(first, ["started none"])
    second.process.popen.terminate()
    expect_equal(wait_for(first, ["started none", "stopping"])[1]["actor"], "2", "the actor")


@test
def a_node_with_a_secret_stores_its_start_once_it_has_a_member(folder: str) -> None:
    os.mkdir(f"{folder}/first")
    secret = Path(folder, "secret")
    secret.touch(0o600)
    secret.write_text(os.urandom(32).hex(), encoding="ascii")
    env = {"WEIR_CLUSTER_SECRET_FILE": str(secret)}
    first = Server(f"{folder}/first", env={**ON, **env})
    first.process.stderr.wait_line("the start will be stored later")
    Server(folder, f"--peer-addr=127.0.0.1:{first.port}", env=env)
    wait_for(first, ["started none"])


@test
def a_full_or_read_only_node_stores_nothing_and_stops(folder: str) -> None:
    server = Server(folder)
    server.produce("/a", "a")
    server.env = {**ON, "WEIR_DISK_RESERVE_MB": "1000000000"}
    server.restart().stop()
    server.process.stderr.wait_line("the start and the stop were not stored: .*disk")
    server.env, server.options = ON, ["--read-only", server.data]
    server.start().stop()
    server.options = []
    wait_for(server.start(), ["started clean"])


@test
def a_restored_node_has_no_last_stop(folder: str) -> None:
    server = Server(folder)
    server.produce("/a", "a")
    server.weir("backup", f"{folder}/backup")
    server.stop()
    server.data, server.env = f"{folder}/restored", ON
    path = {"PATH": os.path.dirname(SERVER)}
    run_weir("restore", f"{folder}/backup", "--data-dir", server.data, env={**ON, **path})
    wait_writable(server.start())
    wait_for(server, ["started none"])


@test
def a_bad_namespace_is_refused(folder: str) -> None:
    for name in ("/$weir/access", "false", "/n/**", "/a\x85"):
        env = {"WEIR_LIFECYCLE_EVENTS": name}
        result = run_weir("--check-config", program=SERVER, env=env, status=2)
        expect("lifecycle_events: " in result.stderr, "the setting is not named", result)


if __name__ == "__main__":
    main()
