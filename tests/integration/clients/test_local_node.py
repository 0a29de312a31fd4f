#!/usr/bin/env python3
"""Python's local_node, JavaScript's startNode, and the flag --parent that they use."""

import os
import subprocess
import sys

from harness.weir_test import (
    ROOT, SERVER, Process, Server, expect, expect_equal, main, run_weir, test, wait_until,
)

PYTHON = "import os, signal, sys, threading, unittest, weir\ncheck = unittest.TestCase()\n"
JAVASCRIPT = f"""
import assert from "node:assert/strict";
import {{ Denied, Weir, startNode }} from "{ROOT}/clients/js/src/index.js";
"""


def start(folder: str, *command: str) -> Process:
    env = {
        "PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"],
        "PYTHONPATH": f"{ROOT}/clients/python",
        "TMPDIR": folder,
        "WEIR_PORT": "must not reach the server",
    }
    return Process(command, env=env, cwd=folder, stdin=subprocess.PIPE)


def python(folder: str, source: str) -> Process:
    return start(folder, sys.executable, "-Bu", "-Werror::ResourceWarning", "-c", PYTHON + source)


def javascript(folder: str, source: str) -> Process:
    return start(folder, "node", "--no-warnings", "--input-type=module", "-e", JAVASCRIPT + source)


def finish(script: Process) -> list[str]:
    expect_equal((script.wait(60), script.stderr.text()), (0, ""), "the script's end")
    return script.stdout.lines()


def has_ended(pid: str) -> bool:
    try:
        with open(f"/proc/{pid}/status", encoding="ascii") as file:
            status = file.read()
        return "(zombie)" in status and "Threads:\t1\n" in status
    except (FileNotFoundError, ProcessLookupError):
        return True


@test
def a_temporary_node_has_a_token_and_settings_and_leaves_nothing(folder: str) -> None:
    finish(python(folder, """
with weir.local_node(settings={"lifecycle_events": "/n é", "log": {"level": "trace"}}) as node:
    with weir.Weir(node.url) as stranger, check.assertRaises(weir.Denied):
        stranger.produce("/a", "a")
    with weir.Weir(node.url, token=node.token) as other:
        with other.consume("/n é", follow=True) as events:
            assert next(events).text == "started"
"""))
    finish(javascript(folder, """
const node = await startNode({ settings: { max_event_bytes: 3, listen: ["127.0.0.1"] } });
await assert.rejects(new Weir(node.url).produce("/a", "a"), Denied);
await new Weir(node.url, { token: node.token }).produce("/a", "a");
await assert.rejects(node.produce("/a", "long"), { name: "BadRequest" });
await Promise.all([node.stop(), node.stop()]);
"""))
    expect_equal(os.listdir(folder), [], "the files left")


@test
def a_node_runs_during_an_async_block(folder: str) -> None:
    finish(python(folder, """
import asyncio
async def main():
    async with weir.local_node() as node:
        assert (await node.get((await node.produce("/a", "a")).id)).text == "a"
    with check.assertRaises(ProcessLookupError):
        os.kill(node.pid, 0)
asyncio.run(main())
"""))
    expect_equal(os.listdir(folder), [], "the files left")


@test
def a_directory_keeps_its_events_and_its_token(folder: str) -> None:
    token = "weir_" + "A" * 43
    finish(javascript(folder, f"""
const node = await startNode({{ directory: "data", adminToken: "{token}" }});
await node.produce("/a", "kept");
"""))
    finish(python(folder, f"""
with weir.local_node("data", admin_token="{token}") as node:
    assert [event.text for event in node.consume("/a")] == ["kept"]
"""))


@test
def failures_name_their_cause(folder: str) -> None:
    finish(python(folder, """
def fails(text, *arguments, **options):
    with check.assertRaisesRegex(Exception, text), weir.local_node(*arguments, **options):
        pass

fails("settings: .*prot", settings={"prot": 1})
fails("first argument", settings={"data_dir": "data"})
fails("install weir-server", program="./missing")
with check.assertRaisesRegex(weir.WeirError, "status -9"), weir.local_node("data") as node:
    fails("in use by process", "data")
    os.kill(node.pid, signal.SIGKILL)
"""))
    finish(javascript(folder, """
await assert.rejects(startNode({ settings: { prot: 1 } }), /settings: .*prot/);
await assert.rejects(startNode({ settings: { data_dir: "data" } }), /option `directory`/);
await assert.rejects(startNode({ program: "./missing" }), /install weir-server/);
const node = await startNode({ directory: "data" });
await assert.rejects(startNode({ directory: "data" }), /in use by process/);
process.kill(node.pid, "SIGKILL");
await assert.rejects(node.stop(), /SIGKILL/);
"""))


@test
def a_node_outlives_its_thread_but_not_its_killed_parent(folder: str) -> None:
    scripts = [python(folder, """
manager, nodes = weir.local_node("data", settings={"log": {"dest": "log"}}), []
thread = threading.Thread(target=lambda: nodes.append(manager.__enter__()))
thread.start()
thread.join()
nodes[0].produce("/a", "a")
if os.fork():
    print(nodes[0].pid)
sys.stdin.read()
os._exit(0)
"""), javascript(folder, "console.log(`${(await startNode()).pid}`); process.stdin.resume();")]
    for script in scripts:
        pid = script.stdout.wait_lines(1, 60)[0]
        expect(not has_ended(pid), "the node has ended before its parent")
        script.kill()
        wait_until(lambda: has_ended(pid), "the node ends", 30)
        script.popen.stdin.close()
    wait_until(lambda: sorted(os.listdir(folder)) == ["data", "log"], "no temporary files")
    with open(f"{folder}/log", encoding="utf-8") as log:
        expect("SIGTERM: stopping" in log.read(), "the stop was not orderly")


@test
def a_child_stops_cleanly_after_two_signals(folder: str) -> None:
    server = Server(folder, f"--parent={os.getpid()}", "--stop-delay=500ms")
    server.process.popen.terminate()
    server.process.stderr.wait_line("SIGTERM: stopping")
    server.stop(20)


@test
def a_child_waits_for_the_node_that_still_has_its_directory(folder: str) -> None:
    old = Server(folder)
    old.produce("/a", "kept")
    new = Process([*old.arguments(), f"--parent={os.getpid()}", "--stop-delay=10m"])
    new.stderr.wait_line("waiting for the previous node", 60)
    old.stop(20)
    new.stderr.wait_line("^ready: ", 60)
    read = ("--socket", f"{old.data}/socket", "consume", "-n", "/a", "--output", "raw")
    expect_equal(run_weir(*read).lines, ["kept"])


@test
def a_wrong_parent_is_refused(folder: str) -> None:
    for pid, status in (("x", 2), ("0", 2), (str(os.getpid() + 1), 1)):
        result = run_weir("-d", folder, "-p0", "--parent", pid, program=SERVER, status=status)
        expect("--parent: " in result.stderr, "the flag is not named", result)


if __name__ == "__main__":
    main()
