#!/usr/bin/env python3
"""`weir run`: only the highest trusted version runs, and no process outlives its supervisor."""

import contextlib
import json
import os
import pathlib
import re
import signal

from harness.weir_test import (
    Server,
    Skip,
    expect,
    expect_equal,
    main,
    run_weir,
    slow_test,
    test,
    wait_until,
)
from run_site import FUTURE, Site, openssl

WAIT = "exec sleep 300\n"
# It leaves a child, and an orphan in another session. All three processes ignore SIGTERM.
STUBBORN = """trap '' TERM
sleep 300 & echo $! >> $HOME/pids
(setsid sleep 300 & echo $! >> $HOME/pids)
echo $$ >> $HOME/pids
"""


def marking(word):
    return f"echo {word} >> $HOME/ran\n{WAIT}"


def stop(serve):
    serve.signal(signal.SIGTERM)
    expect_equal(serve.wait(), 128 + signal.SIGTERM, "the exit status of serve")


def living_processes():
    """Maps each process that is not a zombie to its parent."""
    parents = {}
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):
            fields = (path / "stat").read_bytes().rpartition(b")")[2].split()
            if fields[0] != b"Z":
                parents[int(path.name)] = int(fields[1])
    return parents


def descendants(pid):
    parents, found = living_processes(), [pid]
    for ancestor in found:
        found += [child for child, parent in parents.items() if parent == ancestor]
    return found[1:]


def wait_stubborn(site, serve):
    """Returns all processes below serve, once the stubborn program has started its own."""
    wait_until(lambda: len(site.lines("pids")) >= 3, "three processes")
    return {*descendants(serve.pid), *map(int, site.lines("pids")[:3])}


def expect_gone(pids):
    expect_equal(pids & living_processes().keys(), set(), "the processes that are left")


@test
def a_handler_replies_and_is_replaced_and_removed(folder):
    site = Site(folder)
    added = site.add("upper", "tr a-z A-Z\n", "--on", "/upper", "--reply")
    version = int(re.fullmatch(r"added program upper, version (\d+)\n", added.stdout).group(1))
    serve = site.serve("upper")
    request = ("request", "--timeout", "15s", "-d", "Hello", "-n")
    expect_equal(site.server.weir(*request, "/upper").stdout, "HELLO")

    options = ("--on", "/lower", "--reply=/out", "--reply-errors", "-j", "2", "--timeout", "1m")
    site.add("upper", "grep . | tr A-Z a-z | grep .\n", *options, "--reply-type", "text/plain")
    expect_equal(site.server.weir(*request, "/lower", "--reply", "/out").stdout, "hello\n")
    site.server.produce("/lower", "")
    site.wait_data("/out", 2)
    good, bad = (event["attributes"] for event in site.server.events("-n", "/out"))
    expect(good["content-type"] == "text/plain" and "error" in bad, "options were lost", good, bad)

    site.remove("upper")
    states = site.states("upper", 4)
    expect_equal([state["state"] for state in states], ["started", "stopped"] * 2)
    expect_equal((states[0]["version"], states[0]["serve_pid"]), (version, serve.pid))
    expect_equal(descendants(serve.pid), [], "processes after the removal")
    stop(serve)
    expect(not (site.state / "upper.program").exists(), "the removed program's file is left")


@test
def lines_flow_in_and_out_and_a_stop_loses_none(folder):
    site = Site(folder)
    script = 'while read -r line; do echo "$(($line))"; done; echo bye\n'
    site.add("calc", script, "--input", "/calc/in", "--output", "/calc/out")
    site.add("ticks", "echo tick\n" + WAIT, "--output", "/ticks")
    site.server.produce("/calc/in", "1+1", "2*3")
    serve = site.serve("calc", "ticks")
    expect_equal(site.wait_data("/calc/out", 2), ["2", "6"])
    expect_equal(site.wait_data("/ticks", 1), ["tick"])
    site.add("calc", "sed -u s/^/got:/\n", "--input", "/calc/in", "--output", "/calc/out")
    site.states("calc", 3)
    site.server.produce("/calc/in", "7")
    expect_equal(site.wait_data("/calc/out", 4), ["2", "6", "bye", "got:7"])
    stop(serve)
    expect_equal([state["state"] for state in site.states("ticks", 2)], ["started", "stopped"])


@test
def a_program_of_1_3_0_does_not_read_its_lines_from_a_name_with_a_dot(folder: str) -> None:
    site = Site(folder)
    site.store("job", site.signed("exec cat\n", more="input /a/**\noutput /a/.out\n"))
    serve = site.serve("job")
    for count, line in enumerate(("1", "2"), 1):
        site.server.produce("/a/in", line)
        site.wait_data("/a/.out", count)
    expect_equal(site.wait_data("/a/.out", 2), ["1", "2"], "the lines")
    stop(serve)


@test
def a_program_starts_at_the_end_or_at_a_time_and_has_a_group_key(folder):
    site = Site(folder)
    site.server.produce("/in", "before add")
    handler = ("--on", "/in", "--reply=/since", "--since", "now", "--group-key", "1")
    site.add("since", "cat\n", *handler)
    lines = ("--input", "/in", "--output", "/end", "--from", "end")
    site.add("end", "exec cat\n", *lines)
    site.server.produce("/in", "before serve")
    serve = site.serve("since", "end")

    def subscriptions():
        return site.server.weir("subscriptions", "list", "--output", "json").json_lines()

    wait_until(lambda: len(subscriptions()) == 2, "both subscriptions")
    expect_equal(str(subscriptions()[1]["group_key"]), "1")
    site.server.produce("/in", "new")
    expect_equal(site.wait_data("/since", 2), ["before serve", "new"])
    expect_equal(site.wait_data("/end", 1), ["new"])
    stop(serve)


@test
def a_program_starts_at_an_id(folder: str) -> None:
    site = Site(folder)
    start = ("--from", site.server.produce("/in", "a", "b", "c")[1])
    site.add("on", "cat\n", "--on", "/in", "--reply=/on", *start)
    site.add("lines", "cat\n", "--input", "/in", "--output", "/lines", *start)
    serve = site.serve("on", "lines")
    expect_equal([site.wait_data(name, 2) for name in ("/on", "/lines")], [["b", "c"]] * 2)
    stop(serve)
    again = site.add("on", "cat\n", "--on", "/in", *start)
    expect("only to a new subscription" in again.stderr, "no remark", again)
    site.add("on", "cat\n", "--on", "/in", "--from", "2020-11", status=2)


@test
def a_new_version_keeps_the_start_of_the_same_pattern(folder: str) -> None:
    site = Site(folder)

    def start_of(*options: str) -> list[str]:
        site.add("job", "cat\n", *options)
        manifest = dict(site.versions("job")[-1]["attributes"])["manifest"]
        return re.findall("^(?:from|since) .*", manifest, re.MULTILINE)

    [since] = start_of("--on=/k", "--since=now")
    site.store("job", site.signed("cat", key="other", more="on /k\nfrom end\n"))
    expect_equal([start_of("--on=/k"), start_of("--input=/k")], [[since]] * 2)
    expect_equal([start_of("--on=/k", "--from=end"), start_of("--on=/k")], [["from end"]] * 2)
    expect_equal(start_of("--on=/other"), [])
    start_of("--on=/k", "--from=end")
    site.remove("job")
    expect_equal(start_of("--on=/k"), [])


@slow_test
def a_start_ahead_of_the_node_is_refused(folder: str) -> None:
    site = Site(folder)
    site.server.produce("/k", "old")
    result = site.add("job", "cat\n", "--on=/k", "--from=99999999999.1", status=None)
    expect(result.status != 0 and "has not reached" in result.stderr, "no refusal", result)
    expect("--after" not in result.stderr, "an option of consume is advised", result)
    expect_equal(site.versions("job"), [])


def add_version(site: Site, script: str, *options: str, key: str = "me") -> int:
    return int(site.add("job", script, *options, key=key).stdout.split()[-1])


@test
def the_list_has_the_highest_version_and_the_last_state_of_each_host(folder: str) -> None:
    site = Site(folder)

    def listed(keys: str, *options: str) -> list[list[object]]:
        rows = site.server.weir("run", "list", "-o", "json", *options).json_lines()
        return [[row.get(key) for key in keys.split()] for row in rows]

    expect_equal(listed("name"), [])
    site.store("job", site.signed(WAIT, key="other"))
    mine = add_version(site, WAIT)
    site.add("gone", WAIT)
    site.remove("gone")
    for host, state in (("b\x1b", "started"), ("a", "started"), ("a", "exited"), ("c" * 99, "x")):
        data = json.dumps({"host": host, "state": state, "version": 7})
        site.server.produce("/programs/job/state", data, "junk", "{}", "")
    expect_equal(
        listed("name removed host state"),
        [
            ["gone", True, None, None],
            ["job", False, "a", "exited"],
            ["job", False, "b\x1b", "started"],
        ],
    )
    expect_equal(listed("newest_version version", "job"), [[FUTURE, 7]] * 2)
    expect_equal(listed("newest_version", "job", "--trust", site.path("me.pub")), [[mine]] * 2)
    expect("b\\x1b" in site.server.weir("run", "list").stdout, "the host is not escaped")
    site.server.weir("run", "list", "typo", status=5)


@test
def a_broken_handler_leaves_its_events_to_the_last_good_version(folder: str) -> None:
    site = Site(folder)
    options = ("--on", "/in", "--reply", "--reply-errors", "--fallback", "failure")

    def ask(data: str, status: int = 0) -> str:
        words = ("request", "-n", "/in", "--timeout", "30s", "-d", data)
        return site.server.weir(*words, status=status).stdout.strip()

    good = add_version(site, "grep -q ok && echo old $WEIR_ATTEMPT\n", *options)
    serve = site.serve("job", "--warm-up", "1h")
    expect_equal(ask("ok"), "old 1")
    broken = add_version(site, "if then\n", *options)
    serve.stderr.wait_line(f"started version {broken}")
    expect_equal(ask("ok"), "old 1")
    serve.stderr.wait_line(f"{broken} failed at its start; going back to version {good}")
    state = site.states("job", 5)[4]
    expect_equal((state["version"], state["failed_version"]), (good, broken))
    expect(f"{broken} failed" in site.server.weir("run", "list").stdout, "the list hides it")
    stop(serve)
    site.server.weir("rm", "--yes", site.versions("job")[0]["id"])
    serve = site.serve("job", "--warm-up", "1h")
    expect_equal(ask("ok"), "old 1")

    (site.home / "file").write_text("#!/missing/interpreter\n")
    key = ("--sign-key", site.path("me.pem"))
    added = site.server.weir("run", "add", "job", site.path("file"), *key, *options)
    serve.stderr.wait_line(f"{added.stdout.split()[-1]} failed at its start")
    expect_equal(ask("ok"), "old 1")

    mended = add_version(site, "grep -q ok && echo new\n", *options)
    serve.stderr.wait_line(f"started version {mended}")
    for _ in ("before its proof", "after it"):  # a bad event does not count against it
        ask("bad", status=1)
        expect_equal(ask("ok"), "new")
    stop(serve)
    expect_equal(serve.stderr.text().count(f"{mended} failed"), 1)


@test
def fallback_unrunnable_keeps_a_version_that_rejects_its_first_event(folder: str) -> None:
    site = Site(folder)
    options = ("--on", "/in", "--reply", "--reply-errors", "--fallback", "unrunnable")
    request = ("request", "-n", "/in", "--timeout", "30s", "-d", "loan")
    add_version(site, "echo approved $WEIR_ATTEMPT\n", *options)
    serve = site.serve("job", "--warm-up", "1h")
    expect_equal(site.server.weir(*request).stdout, "approved 1\n")
    for script in "no-such-command\n", "/dev/null\n":
        broken = add_version(site, script, *options)
        serve.stderr.wait_line(f"started version {broken}")
        expect_equal(site.server.weir(*request).stdout, "approved 1\n")
        serve.stderr.wait_line(f"{broken} failed at its start")
    for script, *more in ["exit 1\n"], ["kill -KILL $$\n"], [WAIT, "--timeout", "50ms"]:
        strict = add_version(site, script, *options, *more)
        serve.stderr.wait_line(f"started version {strict}")
        site.server.weir(*request, status=1)
        serve.stderr.wait_line(f"version {strict} is good")
    site.store("job", site.signed("true\n", more="on /in\nfallback never\n"))
    serve.stderr.wait_line("cannot read its manifest")
    stop(serve)
    expect("needs --on" in site.add("job", "", *options[-2:], status=2).stderr, "no reason")
    site.add("plain", "", "--on", "/in", "--fallback", "failure")
    expect("fallback" not in str(site.versions("plain")), "1.3.0 refuses that value")


@test
def a_version_that_failed_is_tried_again_with_growing_pauses(folder: str) -> None:
    site = Site(folder)
    good = add_version(site, "true\n", "--on", "/in")
    serve = site.serve("job", "--warm-up", "10ms")
    site.server.produce("/in", "a")
    serve.stderr.wait_line(f"version {good} is good", 60)
    new = add_version(site, "test -e $HOME/mended\n", "--on", "/in")

    def produce_until(text: str) -> None:
        def is_said() -> bool:
            site.server.produce("/in", "a")
            return text in serve.stderr.text()

        wait_until(is_said, text, 60)

    produce_until(f"trying version {new} again in 60 ms")
    (site.home / "mended").touch()
    produce_until(f"version {new} is good")
    stop(serve)


@test
def a_fallback_outlasts_an_outage_but_not_a_removal_that_comes_late(folder: str) -> None:
    site = Site(folder)
    good = add_version(site, "echo $$ >> $HOME/pids; [ -e $HOME/stay ] || exit 0\n" + WAIT)
    serve = site.serve("job", "--warm-up", "1h")
    serve.stderr.wait_line(f"version {good} is good", 60)
    stop(serve)
    site.remove("job")
    removal = site.versions("job")[-1]
    site.add("job", "exit 3\n")
    site.server.weir("rm", "--yes", removal["id"])
    (site.home / "pids").rename(site.home / "stay")
    serve = site.serve("job", "--warm-up", "1h")
    wait_until(lambda: site.lines("pids"), "the fallback runs", 60)
    site.server.stop()
    serve.stderr.wait_line("connecting again", 60)
    os.kill(int(site.lines("pids")[0]), signal.SIGKILL)
    wait_until(lambda: len(site.lines("pids")) == 2, "the fallback runs again", 60)
    site.server.start()
    site.store("job", removal)
    serve.stderr.wait_line(f"stopped version {good}", 60)
    expect(not (site.state / "job.good").exists(), "the removed version is still saved")
    stop(serve)


@test
def a_backlog_survives_a_broken_version_and_a_bad_event(folder: str) -> None:
    site = Site(folder)
    count = 0
    for script, jobs, events, replies in (
        ("grep ok", "1", ["ok"], ["ok"]),
        ("exit 1", "4", ["ok"] * 9, ["ok"] * 9),
        ("grep -c ok", "1", ["bad", "ok", "ok"], ["1"] * 2),
    ):
        site.add("job", f'x=$({script}) && printf "$x"\n', "--on", "/in", "--reply", "-j", jobs)
        site.server.produce("/in", *events)
        serve = site.serve("job", "--warm-up", "1h")
        expect_equal(site.wait_data("/in/reply", count + len(replies))[count:], replies)
        count += len(replies)
        stop(serve)


@test
def only_a_trusted_and_intact_version_that_was_not_removed_is_a_fallback(folder: str) -> None:
    site = Site(folder)
    (site.home / "both.pub").write_text("\n".join(site.lines("me.pub") + site.lines("other.pub")))

    def expect_no_fallback(trust: str, text: str) -> None:
        serve = site.serve("job", "--warm-up", "1h", trust=trust)
        serve.stderr.wait_line(text)
        serve.stderr.wait_line("job: the .* process ended")
        stop(serve)
        expect("going back" not in serve.stderr.text(), "it went back", serve.stderr.text())

    good = add_version(site, marking("good"), key="other")
    serve = site.serve("job", "--warm-up", "1ms", trust="both.pub")
    serve.stderr.wait_line(f"version {good} is good")
    site.wait_ran("good")
    stop(serve)
    site.add("job", "exit 3\n", "--input", "/in", "--output", "/out")
    serve = site.serve("job", "--warm-up", "1h", trust="both.pub")
    site.wait_ran("good", "good")
    stop(serve)
    expect_no_fallback("me.pub", "last good version .* not signed by a trusted key")

    saved = site.state / "job.good"
    record = saved.read_bytes()
    saved.write_bytes(record[:-1])
    expect_no_fallback("both.pub", "not the file that was signed")
    saved.write_bytes(record)
    site.add("job", "head -c 20000000 /dev/zero; exec sleep 300\n", "--output", "/out")
    expect_no_fallback("both.pub", "the output process ended")

    site.remove("job")
    site.add("job", "exit 3\n")
    expect_no_fallback("both.pub", "status 3")
    expect(not saved.exists(), "the removed version is still saved")
    quick = add_version(site, "exit 0\n")
    expect_no_fallback("both.pub", f"version {quick} is good")


@test
def input_that_a_program_leaves_unread_is_reported(folder):
    site = Site(folder)
    site.add("job", "read -r line\n", "--input", "/in")
    site.server.produce("/in", "first\nrest")
    serve = site.serve("job")
    serve.stderr.wait_line("job: 5 bytes of its input were not read")
    stop(serve)


@test
def forged_and_misplaced_versions_never_run(folder):
    site = Site(folder)
    site.add("job", marking("old"))
    site.add("job", marking("good"))
    site.add("another", marking("renamed"))
    old, good = site.versions("job")
    evil = site.signed(marking("evil"))

    def changed(event, **attributes):
        return {"data": event["data"], "attributes": {**event["attributes"], **attributes}}

    def edited(event, pattern, text):
        return changed(event, manifest=re.sub(pattern, text, event["attributes"]["manifest"]))

    untrusted = "not signed by a trusted key"
    cases = [
        ({"data": evil["data"]}, "it is not signed$"),
        (changed(evil, signature=""), "it is not signed$"),
        (changed(evil, signature="A" * 88), untrusted),
        (changed(evil, signature="A" * 4000), untrusted),
        (changed(evil, signature=good["attributes"]["signature"]), untrusted),
        (site.signed(marking("evil"), key="other"), untrusted),
        (edited(old, r"version \d+", f"version {FUTURE}"), untrusted),
        (edited(good, r"\Z", "output /stolen\n"), untrusted),
        (edited(site.versions("another")[0], "name another", "name job"), untrusted),
        ({**evil, "data": evil["data"] + "#"}, "not the file that was signed"),
        ({**evil, "data": ""}, "not the file that was signed"),
        (site.versions("another")[0], "signed for another program, another"),
        (site.signed(marking("evil"), cluster="0" * 36), "signed for another cluster"),
        (site.signed(marking("evil"), more="sandbox yes\n"), "cannot read its manifest"),
        (site.signed(marking("evil"), version=1), "is not newer"),
        (old, "is not newer"),
        (good, "is not newer"),
    ]
    ids = [site.store("job", event) for event, _ in cases]  # in the history
    serve = site.serve("job")
    site.wait_ran("good")
    ids += [site.store("job", event) for event, _ in cases]  # and while it runs
    for event_id, (_, reason) in zip(ids, cases * 2):
        serve.stderr.wait_line(f"job: ignoring event {event_id}: .*{reason}")
    site.remove("job", key="other")
    site.store("job", site.signed(marking("genuine")))
    site.wait_ran("good", "genuine")
    stop(serve)
    expect_equal(serve.stderr.text().count("started version"), 2, "the number of starts")
    expect("removed" not in serve.stderr.text(), "an untrusted key removed the program")


@test
def old_versions_stay_off_after_the_log_has_lost_the_newer_ones(folder):
    site = Site(folder)
    site.add("job", marking("old"))
    site.add("job", marking("good"))
    old, good = site.versions("job")
    serve = site.serve("job")
    site.wait_ran("good")
    site.remove("job")
    serve.stderr.wait_line("job: removed")
    serve.kill()
    for event in site.versions("job"):
        site.server.weir("rm", "--yes", event["id"])
    site.store("job", old)
    site.store("job", good)
    serve = site.serve("job")
    serve.stderr.wait_line("job: waiting for a new version: version .* was accepted before")
    site.add("job", marking("new"))
    site.wait_ran("good", "new")
    stop(serve)

    (site.state / "job.version").write_text("")
    serve = site.serve("job")
    expect_equal(serve.wait(), 1)
    serve.stderr.wait_line("job.version is damaged")


@test
def a_version_does_not_run_unless_it_can_be_remembered(folder):
    site = Site(folder)
    serve = site.serve("job")
    serve.stderr.wait_line("job: waiting for a version")
    (site.state / "job.version").mkdir()
    site.add("job", marking("forgotten"))
    expect_equal(serve.wait(), 1)
    serve.stderr.wait_line("cannot write .*job.version")
    expect("started" not in serve.stderr.text(), "the program was started")


@test
def versions_rise_and_only_trusted_keys_count(folder):
    site = Site(folder)
    site.store("job", site.signed(marking("early")))
    site.store("job", site.signed(marking("other"), version=2 * FUTURE, key="other"))
    added = site.add("job", marking("mine"))
    expect_equal(added.stdout, f"added program job, version {FUTURE + 1}\n")
    expect(f"also has version {2 * FUTURE}" in added.stderr, "no warning", added)
    serve = site.serve("job")
    site.wait_ran("mine")
    stop(serve)
    (site.home / "both.pub").write_text("\n".join(site.lines("me.pub") + site.lines("other.pub")))
    serve = site.serve("job", trust="both.pub")
    site.wait_ran("mine", "other")
    stop(serve)
    serve = site.serve("job")  # remembering a version does not make it trusted
    serve.stderr.wait_line("job: waiting for a new version")
    stop(serve)
    site.wait_ran("mine", "other")


@test
def programs_outlive_the_node_and_stay_with_their_cluster(folder):
    site = Site(folder)
    site.add("job", marking("first"))
    serve = site.serve("job")
    site.wait_ran("first")
    site.server.restart()
    site.add("job", marking("second"))
    site.wait_ran("first", "second")
    stop(serve)

    copied = site.versions("job")[-1]
    site.server.stop()
    (site.home / "staging").mkdir()
    site.server = Server(site.path("staging"))
    site.store("job", copied)
    serve = site.serve("job")
    expect_equal(serve.wait(), 1)
    serve.stderr.wait_line("use a separate --state-dir for each cluster")
    serve = site.serve("job", "--state-dir", site.path("fresh"))
    serve.stderr.wait_line("signed for another cluster")
    serve.stderr.wait_line("waiting for a version")
    stop(serve)
    site.wait_ran("first", "second")


@test
def programs_do_not_use_a_node_of_another_cluster(folder):
    site = Site(folder)
    (site.home / "staging").mkdir()
    foreign = Server(site.path("staging"))
    foreign.produce("/in", "foreign")
    foreign.stop()
    hosts = f"127.0.0.1:{foreign.port},127.0.0.1:{site.server.port}"
    serve = site.serve("handler", "lines", "--host", hosts)
    serve.stderr.wait_line("waiting for a version")
    foreign.start()
    site.server.produce("/in", "own")
    site.add("handler", "exec cat\n", "--on", "/in", "--reply=/out")
    site.add("lines", "exec cat\n", "--input", "/in", "--output", "/out")

    def outputs():
        return [[e["data"] for e in s.events("-n", "/out")] for s in (site.server, foreign)]

    wait_until(lambda: sum(map(len, outputs())) >= 2, "the output of both programs")
    expect_equal(outputs(), [["own", "own"], []])
    stop(serve)


@test
def restarts_have_growing_pauses_and_use_the_signed_file(folder):
    site = Site(folder)
    site.add("job", "echo 'exit 9' > $0.new; mv $0.new $0; exit 3\n", "--input", "/in")
    serve = site.serve("job")
    for pause in (250, 500, 1000):
        serve.stderr.wait_line(f"job: the program process ended with status 3; .* in {pause} ms")
    exited = site.states("job", 2)[1]
    expect_equal((exited["state"], exited["process"], exited["status"]), ("exited", "program", 3))
    site.add("job", "kill -KILL $$\n")
    serve.stderr.wait_line("ended with signal 9; restarting in 250 ms")
    stop(serve)


@test
def no_process_outlives_a_stop_a_replacement_or_an_exit(folder):
    site = Site(folder)
    site.server.produce("/in", "x")
    for ending, options in (
        ("stop", ("--on", "/in")),
        ("stop", ("--input", "/in", "--output", "/out")),
        ("replace", ()),
        ("exit", ("--output", "/out")),
    ):
        site.add("job", STUBBORN + WAIT, *options)
        (site.home / "pids").write_text("")
        serve = site.serve("job", "--stop-timeout", "1h" if ending == "exit" else "200ms")
        pids = wait_stubborn(site, serve)
        if ending == "replace":
            site.add("job", WAIT)
            serve.stderr.wait_line("job: stopped")
        elif ending == "exit":
            os.kill(int(site.lines("pids")[2]), signal.SIGKILL)
            serve.stderr.wait_line("the program process ended with signal 9")
        else:
            stop(serve)
        expect_gone(pids)
        left = set(descendants(serve.pid))
        serve.kill()
        wait_until(lambda left=left: not left & living_processes().keys(), "the end of the rest")


@test
def no_process_outlives_a_killed_supervisor(folder):
    site = Site(folder)
    site.server.produce("/in", "x")
    site.add("job", STUBBORN + WAIT, "--on", "/in")
    serve = site.serve("job", "--stop-timeout", "1h")
    pids = wait_stubborn(site, serve)
    serve.kill()
    wait_until(lambda: not pids & living_processes().keys(), "the end of all processes")

    (site.home / "pids").write_text("")
    site.add("job", STUBBORN + WAIT)
    serve = site.serve("job", "--stop-timeout", "200ms")
    pids = wait_stubborn(site, serve)
    os.kill(descendants(serve.pid)[0], signal.SIGKILL)
    serve.stderr.wait_line("the keeper process ended with signal 9")
    expect_gone(pids)
    stop(serve)


@test
def a_second_signal_kills_the_programs(folder):
    site = Site(folder)
    site.add("job", "trap 'echo asked >> $HOME/ran' TERM\n" + "sleep 300 & wait\n" * 2)
    serve = site.serve("job", "--stop-timeout", "1h")
    wait_until(lambda: len(descendants(serve.pid)) >= 3, "the program's child")
    pids = set(descendants(serve.pid))
    serve.signal(signal.SIGTERM)
    site.wait_ran("asked")
    serve.signal(signal.SIGTERM)
    expect_equal(serve.wait(), -signal.SIGTERM)
    wait_until(lambda: not pids & living_processes().keys(), "the end of all processes")


@test
def a_binary_runs(folder):
    site = Site(folder)
    options = ("--input", "/in", "--output", "/out", "--sign-key", site.path("me.pem"))
    site.server.weir("run", "add", "copy", "/bin/cat", *options)
    site.server.produce("/in", "x")
    serve = site.serve("copy")
    expect_equal(site.wait_data("/out", 1), ["x"])
    stop(serve)


@test
def the_token_reaches_the_commands_and_its_removal_stops_the_programs(folder):
    site = Site(folder)
    site.add("job", "cat\n", "--input", "/in", "--output", "/out")
    site.add("denied", "cat\n", "--input", "/secret")
    site.server.produce("/in", "x")
    reads = ("--consume", "/programs/**", "--consume", "/in")
    writes = ("--produce", "/programs/job/state", "--produce", "/out")
    (site.home / "token").write_text(
        site.server.weir("access", "add", "runner", *reads, *writes).stdout
    )
    serve = site.serve("job", "denied", "--token-file", site.path("token"))
    expect_equal(site.wait_data("/out", 1), ["x"])
    serve.stderr.wait_line("denied: the input process ended with status 1")
    serve.stderr.wait_line("cannot record the state of a program: .*/programs/denied/state")
    pids = set(descendants(serve.pid))
    site.server.weir("access", "remove", "runner")
    expect_equal(serve.wait(20), 1)
    expect_gone(pids)


@test
def root_needs_an_option(folder):
    if os.geteuid() != 0:
        raise Skip("the tests do not run as root")
    site = Site(folder)
    options = ("--trust", site.path("me.pub"), "--state-dir", site.path("state"))
    result = site.server.weir("run", "serve", *options, "job", status=1)
    expect("--as-root" in result.stderr, "no remedy", result)


@test
def wrong_keys_files_and_directories_are_refused(folder):
    site = Site(folder)
    openssl("genpkey", "-algorithm", "x25519", "-out", site.path("x.pem"))
    openssl("pkey", "-in", site.path("x.pem"), "-pubout", "-out", site.path("x.pub"))
    for content, key, text in (
        ("#!/bin/sh\n", "me.pub", "not an Ed25519 private key"),
        ("#!/bin/sh\n", "x.pem", "not an Ed25519 private key"),
        ("#!/bin/sh\n", "missing", "cannot read"),
        ("", "me.pem", "must begin with"),
        ("echo hello\n", "me.pem", "must begin with"),
        ("#!/bin/sh\r\n", "me.pem", "carriage returns"),
        ("#!/bin/sh\n" + "#" * (1 << 20), "me.pem", "bytes"),
    ):
        (site.home / "file").write_bytes(content.encode())
        arguments = ("job", site.path("file"), "--sign-key", site.path(key))
        result = site.server.weir("run", "add", *arguments, status=1)
        expect(text in result.stderr, f"'{text}' is missing", result)
    expect_equal(site.versions("job"), [])
    expect("check the name" in site.remove("typo").stderr, "no warning")

    (site.home / "open").mkdir()
    (site.home / "open").chmod(0o777)
    first = site.serve("job")
    first.stderr.wait_line("waiting for a version")
    for trust, options, text in (
        ("me.pem", (), "only Ed25519 public keys"),
        ("x.pub", (), "only Ed25519 public keys"),
        ("file", (), "only Ed25519 public keys"),
        ("me.pub", ("--state-dir", site.path("open")), "nobody else can write"),
        ("me.pub", (), "another `weir run serve' runs job"),
    ):
        serve = site.serve("job", *options, trust=trust)
        expect_equal(serve.wait(), 1)
        serve.stderr.wait_line(text)
    stop(first)


@test
def wrong_options_are_usage_errors(folder):
    add = ("add", "job", "file", "--sign-key", "key")
    for arguments, text in (
        ((), "missing action"),
        (("serve", "job"), "missing --trust"),
        (("serve", "--trust", "key"), "missing NAME"),
        (("serve", "--trust", "key", "a", "a"), "named twice"),
        (("serve", "--trust", "key", "../a"), "not a program's name"),
        (("serve", "--trust", "key", "a", "--on", "/a"), "--on cannot be used with serve"),
        (("remove", "job"), "missing --sign-key"),
        (("add", "job", "--sign-key", "key"), "missing FILE"),
        ((*add, "--reply"), "--reply needs --on"),
        ((*add, "--on", "/a"), "--on needs --fallback unrunnable"),
        ((*add, "--on", "/a", "--reply", "/b"), "--reply=NS"),
        ((*add, "--on", "/a", "--on", "/b"), "only once"),
        ((*add, "--on", "/a", "--output", "/b"), "cannot be combined"),
        ((*add, "--on", "/a", "--reply-errors"), "needs --reply"),
        ((*add, "--on", "/a", "-j", "0"), "--jobs"),
        ((*add, "--on", "/a", "--timeout", "1s\noutput /b"), "control characters"),
        ((*add, "--on", "/a/**", "--reply"), "use narrower patterns, or"),
        ((*add, "--input", "/a/*", "--output", "/a/out"), "its own lines"),
        ((*add, "--output", "/a", "--from", "end"), "--from needs --on PATTERN or --input"),
        ((*add, "--input", "/a", "--from", "1h"), "for a time, use --since"),
        ((*add, "--input", "/a", "--from", "end", "--since", "1h"), "cannot be combined"),
        ((*add, "--input", "/a", "--group-key", "user"), "attribute:NAME"),
        ((*add, "--input", "/a", "--group-key", "namespace"), "--group-key needs --on"),
        ((*add, "--on", "/a", "--since", "2200-01-01T00:00:00Z"), "in the future"),
        (("add", "job", "--sign-key", "key"), "missing FILE"),
    ):
        result = run_weir("--socket", os.path.join(folder, "none"), "run", *arguments, status=2)
        expect(text in result.stderr, f"'{text}' is missing", result)


if __name__ == "__main__":
    main()
