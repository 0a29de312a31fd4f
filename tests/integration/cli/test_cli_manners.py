#!/usr/bin/env python3
"""The weir command among others: shells, pipes, terminals, cron jobs, containers."""

import os
import pty
import shutil
import signal
import socket
import subprocess

from harness.weir_test import (
    CLI,
    ENVIRONMENT,
    SLOWNESS,
    Process,
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    run_weir,
    test,
    wait_until,
)

OK, FAILED, NO_CONNECTION = 0, 1, 3


def shell(server, line, program="sh", env=None):
    """Runs a line in which `weir` is the command; its end, with what it printed."""
    path = f"{os.path.dirname(CLI)}:{os.environ['PATH']}"
    return subprocess.run(
        [program, "-c", line], env={**ENVIRONMENT, **server.client_env(env), "PATH": path},
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=30 * SLOWNESS,
        check=False,
    )  # fmt: skip


def commands(event):
    """Each that prints something, with an event to print."""
    return (
        "consume", "consume --output json", "consume --subscription s -n** -l 1", "last",
        f"get {event}",
        "namespaces", "subscriptions list", "subscriptions reset s --from beginning",
        "subscriptions replay s", "status", "cluster status", "cluster verify", "ping",
        "completion bash", "help", "consume --help", "--version",
    )  # fmt: skip


# --- standard files ------------------------------------------------------------------------------


@test
def closed_files_are_not_taken_for_sockets(folder):
    """Without a standard output it is an error to have something to say."""
    server = Server(folder)
    event = server.produce("/a", "x")[0]
    server.weir("subscriptions", "create", "s")
    for command in commands(event):
        ended = shell(server, f"weir {command} >&-")
        expect_equal(ended.returncode, FAILED, f"exit of {command} without standard output")
        expect("standard output: Bad file" in ended.stderr, f"{command} does not say why", ended)
        ended = shell(server, f"weir {command} <&- 2>&-")
        expect_equal((ended.returncode, bool(ended.stdout)), (OK, True), f"{command}, no others")
    server.stop()


@test
def a_full_disk_is_noticed(folder):
    server = Server(folder)
    event = server.produce("/a", "x")[0]
    server.weir("subscriptions", "create", "s")
    for command in commands(event):
        ended = shell(server, f"weir {command} > /dev/full")
        expect_equal(ended.returncode, FAILED, f"exit of {command} onto a full disk")
        expect("No space left" in ended.stderr, f"{command} does not say why", ended)
    again = server.weir("consume", "--subscription", "s", "-l", "1", "--output", "raw")
    expect_equal(again.lines, ["x"], "what was not printed")
    server.stop()


@test
def a_cursor_that_cannot_be_written_is_said_once(folder):
    server = Server(folder)
    server.produce("/a", "x")
    path = os.path.join(folder, "cursor")
    tail = server.weir_start("consume", "--tail", "--from", "end", "--cursor-file", path)
    wait_until(lambda: os.path.exists(path), "the cursor file")
    os.mkdir(path + ".tmp")
    server.produce("/a", "y")
    expect_equal(tail.wait(), FAILED, "exit status")
    expect_equal(tail.stderr.text().count("cannot write"), 1, "how often it is said")
    server.stop()


@test
def a_reader_who_goes_ends_a_tail_on_a_quiet_day(folder):
    server = Server(folder)
    server.produce("/a", "x")
    for words, status in (
        ("consume -t --output raw", OK),
        ("consume -t --output raw --order stable", OK),
        ("consume --subscription s -n** --output raw", FAILED),
    ):
        process = server.weir_start(*words.split())
        process.stdout.wait_lines(1)
        process.kill()
        line = f"weir {words} | head -n 1; exit ${{PIPESTATUS[0]}}"
        if "--subscription" in words:
            server.produce("/a", "x")
        ended = shell(server, line, "bash")
        expect_equal((ended.stdout, ended.returncode), ("x\n", status), f"weir {words}")
    server.stop()


@test
def a_failed_command_is_seen_when_sigchld_was_ignored(folder):
    server = Server(folder)
    server.produce("/a", "x")
    server.weir("subscriptions", "create", "s", "--attempts", "1")
    ended = shell(server, "env --ignore-signal=CHLD weir exec --subscription s -l 1 -- false")
    expect("exit status 1" in ended.stderr, "the event was acknowledged", ended)
    server.stop()


@test
def quiet_is_quiet(folder):
    server = Server(folder)
    server.produce("/a", "x")
    for words in (
        "-q consume --subscription s -n** -l 1",
        "consume -q --subscription t -n /a -l 1",
        "consume -q --subscription v -n /b --stop-when-empty",
        "exec --quiet --subscription u -n** -l 1 -- true",
        "-q subscriptions replay s",
        "-q ping",
    ):
        expect_equal(server.weir(*words.split()).stderr, "", f"stderr of weir {words}")
    missing = server.weir("-q", "get", "900.1", status=None)
    expect("weir: " in missing.stderr, "an error is not said", missing)
    server.stop()


# --- terminals -----------------------------------------------------------------------------------


def on_terminal(server, *arguments, stream="stdout", **env):
    """What the command prints on a terminal, which is its standard output or error."""
    controller, terminal = pty.openpty()
    with subprocess.Popen(
        [CLI, *arguments], env={**ENVIRONMENT, "TERM": "xterm", **server.client_env(), **env},
        stdin=subprocess.DEVNULL, **{"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL,
                                     stream: terminal},
    ) as process:  # fmt: skip
        os.close(terminal)
        text = b""
        try:
            while piece := os.read(controller, 65536):
                text += piece
        except OSError:  # nobody has the terminal open any more
            pass
        expect_equal(process.wait(), OK, "exit status")
    os.close(controller)
    return text.decode()


@test
def colours_are_for_terminals_that_want_them(folder):
    server = Server(folder)
    server.produce("/a", "x")
    for env, has_colours in (
        ({}, True),
        ({"NO_COLOR": ""}, True),
        ({"NO_COLOR": "1"}, False),
        ({"TERM": "dumb"}, False),
        ({"TERM": ""}, False),
    ):
        text = on_terminal(server, "consume", **env)
        expect_equal("\033[" in text, has_colours, f"colours with {env}: {text!r}")
    expect("\033" not in server.weir("consume").stdout, "colours in a pipe")
    server.stop()


@test
def a_status_of_the_cluster_fits_a_terminal(folder):
    server = Server(folder)
    server.produce("/a", "x")
    wide = [line for line in server.weir("cluster", "status").lines if len(line) > 80]
    expect_equal(wide, [], "lines of more than 80 columns")
    server.stop()


@test
def a_tail_that_finds_nothing_says_what_it_waits_for(folder):
    server = Server(folder)
    server.produce("/food", "x")
    for options, is_said in (
        (("-n", "/fod/**"), True),
        (("-n", "/fod/**", "--from", "end"), True),
        (("--from", "end"), False),
        (("-n", "/food"), False),
        (("-n", "/food", "--from", "end"), False),
    ):
        process = server.weir_start("consume", "-t", "-v", "--output", "raw", *options)
        process.stderr.wait_line("caught up")
        if is_said:
            process.stderr.wait_line("nothing matches '/fod/..' yet")
        else:
            server.produce("/food", "next")
            process.stdout.wait_line("next")
            text = process.stderr.text()
            expect("nothing" not in text, f"it is said with {options}", text)
        process.kill()
    server.stop()


@test
def nothing_found_is_said_on_a_terminal(folder):
    server = Server(folder)
    server.produce("/food", "x")
    for words, said in (
        ("last -n 3", "no events in namespaces that match '3': -n takes a namespace"),
        ("last -n /fod", "no events in namespaces that match '/fod': for the namespaces below it"),
        ("consume -n food", "match 'food': most names begin with '/'"),
        ("consume -n /food --from end", "no events from there on in namespaces that match '/food'"),
        ("consume --from end", "no events from there on"),
        ("consume -n /food", ""),
        ("last -q -n 3", ""),
        ("last -n 3 --output json", ""),
    ):
        text = on_terminal(server, *words.split(), stream="stderr")
        expect(said in text and bool(said) == bool(text), f"what weir {words} says", text)
        expect_equal(server.weir(*words.split()).stderr, "", f"stderr of weir {words} in a script")
    server.stop()


@test
def help_explains_commands(_):
    expect_equal(run_weir("help").stdout, run_weir("--help").stdout, "weir help")
    expect_equal(run_weir("help", "get").stdout, run_weir("get", "--help").stdout, "weir help get")
    refused = run_weir("help", "fetch", status=2)
    expect("'fetch'" in refused.stderr, "the word is not named", refused)


# --- completion ----------------------------------------------------------------------------------


def completed(server, line, env=None):
    """What bash offers for the last word of a line."""
    words = line.split(" ")
    array = " ".join(f"'{word}'" for word in words)
    script = (
        f". <(weir completion bash); COMP_LINE='{line}'; COMP_WORDS=({array}); "
        f"COMP_CWORD={len(words) - 1}; compopt() {{ :; }}; _weir; "
        "[ ${#COMPREPLY[@]} = 0 ] || printf '%s\\n' \"${COMPREPLY[@]}\""
    )
    ended = shell(server, script, "bash", env)
    expect_equal(ended.stderr, "", f"what completing {line!r} says")
    return ended.stdout.splitlines()


@test
def names_are_completed_from_the_node(folder):
    server = Server(folder)
    for name in ("/food/bacon", "/food/bars/1", "/food/bars/2", "/fuel", "/x/$(touch no) y"):
        server.produce(name, "x")
    for name in ("mail", "main", "other"):
        server.weir("subscriptions", "create", name)
    for line, expected in (
        ("weir consume -n /f", ["/food/", "/fuel"]),
        ("weir consume -n /food/", ["/food/bacon", "/food/bars/"]),
        ("weir consume -n /food/bars/", ["/food/bars/1", "/food/bars/2"]),
        ("weir consume -n /none", []),
        ("weir last -n /x/", ["/x/\\$\\(touch\\ no\\)\\ y"]),
        ("weir consume --subscription ma", ["mail", "main"]),
        ("weir subscriptions show o", ["other"]),
        (f"weir -p {server.port} subscriptions replay ma", ["mail", "main"]),
        ("weir help su", ["subscriptions"]),
        ("weir subscriptions re", ["reset", "replay", "retry"]),
    ):
        expect_equal(completed(server, line), expected, line)
    expect_equal(completed(server, "weir -n ")[:1] != [], True, "without a command")
    server.stop()


@test
def a_dead_node_does_not_hold_up_the_shell(folder):
    server = Server(folder)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = str(silent.getsockname()[1])
        line = "weir consume -n /f"
        expect_equal(completed(server, line, {"WEIR_PORT": port}), [], "of a silent node")
    server.stop()
    expect_equal(completed(server, line), [], "of one that is down")


# --- signals -------------------------------------------------------------------------------------


@test
def signals_that_were_ignored_stay_so(folder):
    """Under nohup, and in the background of a script."""
    server = Server(folder)
    for words in (("consume", "-t", "-o", "raw"), ("exec", "--subscription=s", "-n**", "cat")):
        ignoring = ("sh", "-c", "trap '' HUP INT; exec \"$@\"", "sh")
        process = Process([CLI, *words], env=server.client_env(), prefix=ignoring)
        server.produce("/a", "1")
        process.stdout.wait(lambda p=process: b"1" in p.stdout.data, "an event")
        process.signal(signal.SIGHUP)
        process.signal(signal.SIGINT)
        server.produce("/a", "2")
        process.stdout.wait(lambda p=process: b"2" in p.stdout.data, "one after the signals")
        process.signal(signal.SIGTERM)
        expect_equal(process.wait(), 128 + signal.SIGTERM, f"exit of {words[0]}")
    server.stop()


def children(pid):
    """Of a process: {pid: state}."""
    with open(f"/proc/{pid}/task/{pid}/children", encoding="ascii") as file:
        pids = file.read().split()
    found = {}
    for child in pids:
        try:
            with open(f"/proc/{child}/stat", encoding="utf-8") as file:
                found[int(child)] = file.read().rsplit(")", 1)[1].split()[0]
        except OSError:
            pass  # it has just ended
    return found


def start_as_process_1(server, *words):
    """As in a container. The process, and the pid outside of it."""
    if os.getuid() != 0 or not shutil.which("unshare"):
        raise Skip("needs root and unshare, for a process 1")
    prefix = ("unshare", "--pid", "--fork", "--kill-child")
    process = Process([CLI, *words], env=server.client_env(), prefix=prefix)
    [pid] = wait_until(lambda: list(children(process.pid)), "process 1")
    return process, pid


@test
def process_1_ends_when_it_is_told(folder):
    server = Server(folder)
    server.produce("/a", "x")
    for words in ("consume -t --output raw", "consume --subscription s -n** --output raw"):
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
            process, pid = start_as_process_1(server, *words.split())
            server.produce("/a", "x")
            process.stdout.wait_lines(1)
            os.kill(pid, number)
            expect_equal(process.wait(), 128 + number, f"exit of {words}")
    server.stop()


@test
def process_1_buries_what_its_commands_leave_behind(folder):
    server = Server(folder)
    left = "for i in 1 2 3; do (sh -c 'exec 2>&-; read -r x < go' > ended &) ; done; echo started"
    os.mkfifo(os.path.join(folder, "go"))
    server.produce("/a", "x")
    words = ("exec", "--subscription", "s", "-n**", "--", "sh", "-c", f"cd {folder}; {left}")
    process, pid = start_as_process_1(server, *words)
    process.stdout.wait_line("started")
    wait_until(lambda: len(children(pid)) == 3, "three processes that were left behind")
    go = os.open(os.path.join(folder, "go"), os.O_RDWR)  # a later reader finds its line
    os.write(go, b"x\n" * 3)
    wait_until(lambda: not children(pid), "nobody left, and no zombie")
    os.close(go)
    os.kill(pid, signal.SIGTERM)
    expect_equal(process.wait(), 128 + signal.SIGTERM, "exit status")
    server.stop()


if __name__ == "__main__":
    main()
