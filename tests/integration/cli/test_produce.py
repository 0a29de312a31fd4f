#!/usr/bin/env python3
"""weir produce among pipes, files and nodes that come and go."""

import json
import os
import signal
import subprocess

from harness.weir_test import (
    CLI, ENVIRONMENT, Process, Server, Skip, expect, expect_equal, free_port, main, test,
)  # fmt: skip

FAILED, USAGE, NO_CONNECTION, SKIPPED = 1, 2, 3, 8


def data(events):
    return [event["data"] for event in events]


def numbered(count, first=0):
    return [f"line {number}" for number in range(first, first + count)]


def feed(process, lines):
    process.popen.stdin.write("".join(line + "\n" for line in lines).encode())


def bodies(server, namespace):
    """The one event there, byte by byte: what is printed behind it is a newline."""
    return server.weir("consume", "-n", namespace, "--output", "raw", binary=True).stdout[:-1]


# --- One event of a file --------------------------------------------------------------------------


@test
def a_file_is_one_event_whatever_is_in_it(folder):
    server = Server(folder)
    path = os.path.join(folder, "input")
    for number, content in enumerate(
        (bytes(range(256)) * 4096, b"a\r\nb\n", b"\xff\xfea\0", b"", b"-d @x\n\n")
    ):
        with open(path, "wb") as file:
            file.write(content)
        server.weir("produce", "-n", f"/file/{number}", "--file", path, "--attr", "k=v")
        server.weir("produce", "-n", f"/pipe/{number}", "--file", "-", stdin=content)
        expect_equal(bodies(server, f"/file/{number}"), content, "of a file")
        expect_equal(bodies(server, f"/pipe/{number}"), content, "of a pipe")
    expect_equal(server.events("-n", "/file/0")[0]["attributes"], {"k": "v"}, "attributes")


@test
def what_is_too_large_or_missing_is_named(folder):
    server = Server(folder, env={"WEIR_MAX_EVENT_BYTES": "2000000"})
    server.weir("produce", "-n", "/a", "--file", "-", stdin=b"x" * 2000000)
    result = server.weir("produce", "-n", "/a", "--file", "-", stdin=b"x" * 2000001, status=FAILED)
    for word in ("2000001", "2000000", "max_event_bytes"):
        expect(word in result.stderr, f"{word} is not said", result)
    for path in (folder, os.path.join(folder, "missing")):
        for option in ("--file", "--lines", "--json"):
            result = server.weir("produce", "-n", "/a", option, path, status=FAILED)
            expect(path in result.stderr, f"the file of {option} is not named", result)
    expect_equal(server.status()["events"], 1, "events")


@test
def unread_input_is_refused_unless_the_data_is_named(folder):
    server = Server(folder)

    def run(before, words):
        ended = shell(server, f'cd "{folder}"; {before} "$WEIR" {words}')
        expect((ended.returncode == USAGE) == ("--file -" in ended.stderr), "the remedy", ended)
        return ended.returncode

    shell(server, f'cd "{folder}"; echo hello >full; : >empty; mkfifo silent')
    for before in "echo hello |", "<full", "</proc/version", "0<>silent":
        for words in "produce -n /a --quiet", "request -n /a":
            expect_equal(run(before, words), USAGE, f"{before} {words}")
    expect_equal(server.events(), [], "events after the refusals")
    for before in "true |", "<empty", "</dev/null", "<&-", "exec <full; read -r line;":
        expect_equal(run(before, "produce -n /a"), 0, before)
    expect_equal(run("echo hello |", "produce -n /a -d ''"), 0, "with -d ''")
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"the next command\n")
    expect_equal(server.weir_start("produce", "-n", "/a", stdin=terminal).wait(), 0, "a terminal")
    expect_equal(data(server.events()), [""] * 7, "events")
    script = f'while read -r line; do "{CLI}" produce -n /loop -d "$line"; done'
    env = {**ENVIRONMENT, **server.client_env()}
    subprocess.run(
        ["sh", "-c", script], input=b"1\n2\n3\n", env=env, capture_output=True, timeout=60,
        check=True,
    )  # fmt: skip
    expect_equal(data(server.events("-n", "/loop")), ["1", "2", "3"], "events of the loop")


# --- Nodes that come and go -----------------------------------------------------------------------


@test
def a_stream_outlives_restarts_without_a_line_lost_or_doubled(folder):
    server = Server(folder)
    producer = server.weir_start("produce", "-n", "/a", "--lines", "-", stdin=subprocess.PIPE)
    wanted = numbered(60)
    for first in range(0, 60, 20):
        feed(producer, wanted[first : first + 10])
        producer.stdout.wait_count(first + 10)
        server.stop()
        producer.stderr.wait(
            lambda: producer.stderr.data.count(b"connecting again") > first // 20, "the loss"
        )
        feed(producer, wanted[first + 10 : first + 20])
        server.start()
        producer.stdout.wait_count(first + 20, seconds=30)
    producer.popen.stdin.close()
    expect_equal(producer.wait(), 0, "exit status")
    events = server.events("-n", "/a")
    expect_equal(data(events), wanted, "lines")
    expect_equal([event["id"] for event in events], producer.stdout.lines(), "ids")


@test
def a_killed_server_costs_no_line_and_repeats_only_what_was_in_flight(folder):
    server = Server(folder)
    count, in_flight = 30000, 100
    path = os.path.join(folder, "input")
    with open(path, "w", encoding="utf-8") as file:
        file.writelines(line + "\n" for line in numbered(count))
    producer = server.weir_start(
        *("produce", "-n", "/a", "--lines", path, "--in-flight", str(in_flight))
    )
    kills = 3
    for number in range(kills):
        producer.stdout.wait_count(1 + number * 5000, seconds=60)
        server.kill()
        server.start()
    expect_equal(producer.wait(60), 0, "exit status")
    events = {event["id"]: event["data"] for event in server.events("-n", "/a")}
    acknowledged = [events[identifier] for identifier in producer.stdout.lines()]
    expect_equal(acknowledged, numbered(count), "what was acknowledged")
    doubled = len(events) - count
    said = sum(
        int(line.split()[1])
        for line in producer.stderr.lines()
        if "sent again, and may be stored twice" in line
    )
    expect(doubled <= said <= kills * in_flight, f"{doubled} doubled, {said} said")


@test
def a_stream_waits_for_a_server_that_is_not_up_yet(folder):
    server = Server(folder, start=False)
    server.port = free_port()
    producer = server.weir_start("produce", "-n", "/a", "--lines", "-", stdin=subprocess.PIPE)
    feed(producer, ["early"])
    producer.popen.stdin.close()
    producer.stderr.wait_line("trying again")
    server.start()
    expect_equal(producer.wait(30), 0, "exit status")
    expect_equal(data(server.events("-n", "/a")), ["early"], "events")
    text = producer.stderr.text()
    expect(text.count("Connection refused") == 1, "an old refusal is told again", text)


@test
def waiting_has_a_limit(folder):
    server = Server(folder, start=False)
    server.port = free_port()
    for options in (("--lines", "-"), ("-d", "x"), ("--lines", "-", "--quiet")):
        for limit in ("0s", "50ms"):
            arguments = ("produce", "-n", "/a", *options, "--connect-timeout", limit)
            result = server.weir(*arguments, status=NO_CONNECTION)
            expect(str(server.port) in result.stderr, "the address is not named", result)
    server.start()
    arguments = ("produce", "-n", "/a", "--lines", "-", "--connect-timeout", "100ms")
    producer = server.weir_start(*arguments, stdin=subprocess.PIPE)
    feed(producer, ["one"])
    producer.stdout.wait_count(1)
    server.kill()
    expect_equal(producer.wait(30), NO_CONNECTION, "exit status after the loss")
    expect("--connect-timeout" in producer.stderr.text(), "the option is not named")


@test
def a_signal_ends_the_wait_for_a_server(folder):
    server = Server(folder, start=False)
    server.port = free_port()
    producer = server.weir_start("produce", "-n", "/a", "--lines", "-", stdin=subprocess.PIPE)
    producer.stderr.wait_line("trying again")
    producer.signal(signal.SIGTERM)
    expect_equal(producer.wait(), 128 + signal.SIGTERM, "exit status")


# --- Files as people save them --------------------------------------------------------------------


@test
def text_gives_the_same_events_however_it_was_saved(folder):
    server = Server(folder)
    lines = ["first", "", "Grüße – 𝄞", '"a, b"', "last"]
    text = "\n".join(lines)
    forms = {
        "clean": text + "\n",
        "no end": text,
        "windows": text.replace("\n", "\r\n") + "\r\n",
        "old mac": text.replace("\n", "\r") + "\r",
        "mark": "\ufeff" + text,
        "utf-16": ("\ufeff" + text.replace("\n", "\r\n")).encode("utf-16-le"),
        "utf-16-be": ("\ufeff" + text).encode("utf-16-be"),
        "utf-16 without a mark": text.encode("utf-16-le"),
        "utf-16-be without a mark": text.encode("utf-16-be"),
        "utf-32": ("\ufeff" + text).encode("utf-32-le"),
    }
    for number, (form, content) in enumerate(forms.items()):
        result = server.weir("produce", "-n", f"/{number}", "--lines", "-", stdin=content)
        expect_equal(data(server.events("-n", f"/{number}")), lines, form)
        expect_equal(len(result.stderr.splitlines()), 1, f"lines that it says of {form}")
    arguments = ("produce", "-n", "/1252", "--lines", "-", "--encoding", "windows-1252")
    server.weir(*arguments, stdin="Grüße –".encode("cp1252"))
    expect_equal(data(server.events("-n", "/1252")), ["Grüße –"], "windows-1252")
    arguments = ("produce", "-n", "/1258", "--lines", "-", "--encoding", "windows-1258")
    server.weir(*arguments, stdin=b"one\nHa")
    expect_equal(data(server.events("-n", "/1258")), ["one", "Ha"], "a letter at the end")


@test
def bytes_that_are_no_text_stay_and_are_named_once(folder):
    server = Server(folder)
    content = b"text\n\xff\x00\r\n\xfe\n"
    result = server.weir("produce", "-n", "/a", "--lines", "-", stdin=content)
    expect_equal(result.stderr.count("--encoding binary"), 1, "hints")
    expect("line 2 " in result.stderr, "the line is not named", result)
    expect_equal(bodies(server, "/a"), b"text\n\xff\x00\n\xfe", "bodies")
    content = b"\xef\xbb\xbf" + content
    arguments = ("produce", "-n", "/b", "--lines", "-", "--encoding", "binary")
    result = server.weir(*arguments, stdin=content)
    expect("encoding" not in result.stderr, "it is told what it knows", result)
    expect_equal(bodies(server, "/b"), content[:-1], "bodies, byte by byte")


@test
def an_encoding_that_is_wrong_is_named_with_its_line(folder):
    server = Server(folder)
    content = b"one\ntwo\n\xff\n"
    arguments = ("produce", "-n", "/a", "--lines", "-", "--encoding")
    result = server.weir(*arguments, "utf-8", stdin=content, status=FAILED)
    expect("line 3: " in result.stderr and "utf-8" in result.stderr, "what is wrong", result)
    expect_equal(data(server.events("-n", "/a")), ["one", "two"], "what was in front of it")
    result = server.weir(*arguments, "klingon", stdin=content, status=USAGE)
    expect("klingon" in result.stderr, "the name is not said", result)


@test
def json_gives_the_same_events_however_it_was_saved(folder):
    server = Server(folder)
    line = json.dumps({"namespace": "/a", "data": 'say "x"', "attributes": {"K": "v"}})
    cell = '"' + line.replace('"', '""') + '"'
    forms = {
        "blank lines": f"\n{line}\n \n\r\n",
        "windows": "\ufeff" + line + "\r\n",
        "utf-16": ("\ufeff" + line + "\r\n").encode("utf-16-le"),
        "capitals": line.replace("namespace", "Namespace").replace("data", "DATA"),
        "a spreadsheet": cell + "\r\n",
        "a mark between events": line + '\n{"mark":"frontier","at":"1.1"}\n',
        "a consumer of a subscription": line[:-1] + ',"attempt":1}',
    }
    for number, (form, content) in enumerate(forms.items(), 1):
        server.weir("produce", "--json", "-", stdin=content)
        events = server.events("-n", "/a")
        expect_equal(len(events), number, form)
        expect_equal((events[-1]["data"], events[-1]["attributes"]), ('say "x"', {"K": "v"}), form)
    for content, word in (
        (json.dumps([json.loads(line)]), "jq -c .[]"),
        (json.dumps(json.loads(line), indent=2), "jq -c ."),
        (line.replace('"K"', "K"), "not JSON"),
        (line[:-1] + ',"dta":"x"}', "dta"),
        (line[:-1] + ',"mark":"1"}', "mark"),
    ):
        result = server.weir("produce", "--json", "-", stdin=content, status=FAILED)
        expect("line 1: " in result.stderr and word in result.stderr, "what is wrong", result)


@test
def bad_lines_are_skipped_if_asked_so(folder):
    server = Server(folder)
    good = json.dumps({"namespace": "/a", "data": "x"}) + "\n"
    bad = ["{\n", '{"data":"no namespace"}\n', '{"namespace":"/$a"}\n', "x" * 9000000 + "\n"]
    text = "".join(good + line for line in bad) + good
    arguments = ("produce", "--json", "-", "--skip-bad-lines")
    result = server.weir(*arguments, stdin=text, status=SKIPPED)
    expect_equal(len(result.lines), 5, "ids")
    for number in (2, 4, 6, 8):
        expect(f"line {number} was skipped: " in result.stderr, "a line is not named", result)
    expect("4 lines were skipped" in result.stderr, "they are not counted", result)
    text = "one\n" + "x" * 3000000 + "\ntwo\n"
    arguments = ("produce", "-n", "/b", "--lines", "-", "--skip-bad-lines")
    result = server.weir(*arguments, stdin=text, status=SKIPPED)
    expect("line 2 was skipped: " in result.stderr, "the line is not named", result)
    expect_equal(data(server.events("-n", "/b")), ["one", "two"], "events")
    server.weir(*arguments, stdin="all is well\n")


# --- Copies ---------------------------------------------------------------------------------------


@test
def an_ignored_timestamp_gets_one_remark(folder):
    server = Server(folder)
    produce = ("produce", "-n", "/a", "--json", "-")
    for value in ('"2020-01-01T00:00:00Z"', "1577836800"):
        lines = '{"data":"a","timestamp":null}\n' + f'{{"data":"b","timestamp":{value}}}\n' * 2
        said = server.weir(*produce, stdin=lines).stderr
        expect(said.count("timestamp") == 1 and "line 2: timestamp" in said, "no remark", said)
    for option in ("--quiet", "--copy"):
        said = server.weir(*produce, option, stdin=lines).stderr
        expect("timestamp" not in said, f"a remark with {option}", said)


@test
def copies_keep_parents_and_times(folder):
    folders = [os.path.join(folder, name) for name in ("from", "to")]
    for each in folders:
        os.mkdir(each)
    source, target = map(Server, folders)
    target.produce("/other", "1", "2", "3")
    outside = source.produce("/a", "outside")[0]
    ids = source.produce("/b", "one", "two")
    source.produce("/b", "child", options=("-P", ids[1]))
    source.produce("/b", "of one outside", options=("-P", outside, "--attr", "k=v"))
    text = source.weir("consume", "-n", "/b", "--output", "json").stdout
    new = target.weir("produce", "--json", "-", "--copy", stdin=text).lines
    before, after = source.events("-n", "/b"), target.events("-n", "/b")
    expect_equal(data(after), data(before), "data")
    expect_equal([e["parent"] for e in after], [None, None, new[1], None], "parents")
    for old, copy in zip(before, after):
        expect_equal(copy["attributes"]["original-time"], old["timestamp"], "time")
        expect_equal(copy["attributes"]["original-id"], old["id"], "id")
    expect_equal(after[3]["attributes"]["original-parent"], outside, "a parent that is not copied")
    expect_equal(after[3]["attributes"]["k"], "v", "an attribute")
    expect("original-parent" not in after[2]["attributes"], "a parent twice", after[2])


# --- Slips ----------------------------------------------------------------------------------------


@test
def namespaces_that_are_slips_are_stored_with_a_word(folder):
    slips = {"/orders/*": "match", "/a/": "'/a'", "food": "'/food'", "//a": "'/a'", " /a ": "'/a'"}
    for options in (("-d", "x"), ("--lines", "-")):
        os.mkdir(os.path.join(folder, options[0]))
        server = Server(os.path.join(folder, options[0]))
        for name, missed in slips.items():
            result = server.weir("produce", "-n", name, *options, stdin="x\ny\n")
            expect_equal(result.stderr.count("will not see them"), 1, f"warnings of {name}")
            expect(missed in result.stderr, f"{missed} is not said", result)
            result = server.weir("produce", "-n", name, *options, stdin="x\n")
            expect("will not see" not in result.stderr, "a warning although it exists", result)
        rows = server.weir("namespaces", "--output", "json").json_lines()
        expect_equal({row["namespace"] for row in rows}, set(slips), "namespaces")
        result = server.weir("produce", "-n", "new", *options, "--quiet", stdin="x\n")
        expect_equal(result.stderr, "", "stderr with --quiet")
    lines = [json.dumps({"namespace": name}) + "\n" for name in ("a", "/a", "food", "b", "a")]
    result = server.weir("produce", "--json", "-", stdin="".join(lines))
    expect_equal(result.stderr.count("will not see them"), 2, "warnings")
    token = server.weir("access", "add", "writer", "--produce", "food").stdout.strip()
    server.weir("access", "on")
    result = server.weir("produce", "-n", "food", "-d", "x", env={"WEIR_TOKEN": token})
    expect_equal(len(result.lines), 1, "events of a token that cannot ask for the namespace")


# --- Pipelines, cron, containers ------------------------------------------------------------------


def shell(server, script):
    env = {**ENVIRONMENT, **server.client_env(), "WEIR": CLI}
    return subprocess.run(
        ["sh", "-c", script], env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True,
        timeout=60, check=False,
    )  # fmt: skip


@test
def closed_standard_files_do_no_harm(folder):
    server = Server(folder)
    for closed, ids in ((">&-", 0), ("<&-", 1), ("2>&-", 1), ("<&- >&- 2>&-", 0)):
        ended = shell(server, f'"$WEIR" produce -n /a -d x {closed}')
        expect_equal(ended.returncode, 0, f"exit status with {closed}: {ended.stderr}")
        expect_equal(len(ended.stdout.splitlines()), ids, f"ids with {closed}")
    expect_equal(data(server.events("-n", "/a")), ["x"] * 4, "events")
    ended = shell(server, '"$WEIR" produce -n /a --lines - <&-')
    expect_equal(ended.returncode, FAILED, "exit status without any input")
    expect("cannot read" in ended.stderr, "no word about it", ended.stderr)


@test
def quiet_is_quiet(folder):
    server = Server(folder)
    for options in ("-d x", "--lines /dev/null", "--file /dev/null", ""):
        ended = shell(server, f'"$WEIR" produce -n /a --quiet {options}')
        expect_equal((ended.returncode, ended.stdout, ended.stderr), (0, "", ""), options)


@test
def a_reader_that_leaves_ends_a_stream_on_a_quiet_day(folder):
    server = Server(folder)
    readable, writable = os.pipe()
    process = subprocess.Popen(
        [CLI, "produce", "-n", "/a", "--lines", "-"], stdin=subprocess.PIPE, stdout=writable,
        stderr=subprocess.PIPE, env={**ENVIRONMENT, **server.client_env()},
    )  # fmt: skip
    os.close(writable)
    process.stdin.write(b"one\n")
    process.stdin.flush()
    expect_equal(len(os.read(readable, 100)), 26, "bytes of an id")
    os.close(readable)
    try:
        expect_equal(process.wait(20), FAILED, "exit status")
        expect(b"standard output has gone" in process.stderr.read(), "no word about it")
    finally:
        process.kill()
        process.stdin.close()
        process.stderr.close()


@test
def process_1_ends_when_it_is_asked_to(folder):
    server = Server(folder)
    unshare = ("unshare", "--map-root-user", "--pid", "--fork", "--kill-child")
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
        raise Skip("no process namespaces here")
    arguments = [*unshare, CLI, "produce", "-n", "/a", "--lines", "-"]
    producer = Process(arguments, env=server.client_env(), stdin=subprocess.PIPE)
    feed(producer, ["one"])
    producer.stdout.wait_count(1)
    with open(f"/proc/{producer.pid}/task/{producer.pid}/children", encoding="ascii") as children:
        first = int(children.read().split()[0])
    os.kill(first, signal.SIGTERM)
    expect_equal(producer.wait(), 128 + signal.SIGTERM, "exit status")


if __name__ == "__main__":
    main()
