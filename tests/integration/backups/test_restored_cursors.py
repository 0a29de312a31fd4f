#!/usr/bin/env python3
"""After a restore, a cursor of the former cluster goes on if the backup covers it."""

import json
import os
from pathlib import Path

from harness import link_tools
from harness import wire
from harness.cluster import Member, wait_for_one_cluster
from harness.cursors import bare
from harness.http_requests import ask
from harness.link_tools import FAILURE, GONE, SALES, USAGE, start
from harness.package_client import Client, remove, scenario, texts
from harness.weir_test import SERVER, Result, expect, expect_equal, main, run_weir, test, wait_until

LOSS = "may have seen events that are lost"
CONTINUE = ("--on-restore", "continue")


def restore(folder: str, source: Member, name: str) -> Member:
    """Returns a node that is not started, with the events that the source has now."""
    backup = os.path.join(folder, name + "-backup")
    source.weir("backup", backup, "--socket", os.path.join(source.data, "socket"), seconds=60)
    node = Member(os.path.join(folder, name))
    path = {"PATH": os.path.dirname(SERVER) + ":" + os.environ["PATH"]}
    run_weir("restore", backup, "--data-dir", node.data, env=path, seconds=60)
    return node


def go_live(node: Member) -> None:
    node.start_with()
    wait_until(node.may_produce, "the restored node accepts events", 60)
    node.produce("/a", "new")


def consume(node: Member, file: Path, *options: str, **more: object) -> Result:
    arguments = ("-n", "/a", "--output", "raw", "--cursor-file", str(file))
    return node.weir("consume", *arguments, *options, **more)


def get(node: Member, query: str, status: int = 200, headers: dict | None = None) -> dict:
    """Repeats the request only while the node says that it cannot tell yet."""
    headers = {"Accept": "application/json", **(headers or {})}

    def attempt() -> object:
        answer = ask(node, "GET", "/events/a?" + query, None, headers, None)
        return answer.status != 503 and answer

    answer = wait_until(attempt, "an answer", 30)
    expect(answer.status == status, f"{query}: expected {status}", answer)
    return answer.json()


def read(node: Member, query: str, headers: dict | None = None) -> list[str]:
    return [event["data"] for event in get(node, query, 200, headers)["events"]]


class Disaster:
    """The backup has "read" and "saved", but not "lost". There are files and HTTP cursors."""

    def __init__(self, folder: str) -> None:
        self.old = start(folder, "old")
        self.covered_file, self.ahead_file = Path(folder, "covered"), Path(folder, "ahead")
        self.covered = self.advance("read", self.covered_file)
        self.old.produce("/a", "saved")
        self.new = restore(folder, self.old, "new")
        self.ahead = self.advance("lost", self.ahead_file)

    def advance(self, data: str, file: Path) -> str:
        self.old.produce("/a", data)
        consume(self.old, file)
        return get(self.old, "")["cursor"]


@test
def a_cursor_file_goes_on_if_it_is_covered_or_the_loss_is_accepted(folder: str) -> None:
    case = Disaster(folder)
    new = case.new.start_with()
    expect_equal(consume(new, case.covered_file).lines, ["saved"], "right after the start")
    go_live(new)
    again = consume(new, case.covered_file)
    expect_equal((again.lines, again.stderr), (["new"], ""))
    consume(case.old, case.covered_file, *CONTINUE, status=FAILURE)

    before = case.ahead_file.read_text()
    refusal = consume(new, case.ahead_file, status=FAILURE)
    expect(LOSS in refusal.stderr and not refusal.stdout, "another refusal", refusal)
    expect_equal(case.ahead_file.read_text(), before, "the refused file")
    expect_equal([e["data"] for e in new.events("--from", refusal.stderr.split()[-1])], ["new"])
    case.old.weir("consume", "--from", refusal.stderr.split()[-1], status=FAILURE)
    consume(new, case.ahead_file, "--on-restore", "yes", status=USAGE)
    new.weir("consume", "--from", bare(before.strip()), *CONTINUE, status=USAGE)
    given = ("-n", "/a", "--from", before.strip())
    expect(LOSS in new.weir("consume", *given, status=FAILURE).stderr, "another refusal")
    expect_equal([e["data"] for e in new.events(*given, *CONTINUE)], ["new"])
    advice = new.weir("subscriptions", "create", "s", *given, status=FAILURE).stderr
    expect_equal(advice.split()[-1], refusal.stderr.split()[-1], "the cursor to go on with")
    accepted = consume(new, case.ahead_file, "--quiet", *CONTINUE)
    expect(LOSS in accepted.stderr and accepted.lines == ["new"], "no warning or event", accepted)
    expect_equal(consume(new, case.ahead_file).lines, [])


@test
def an_actor_that_the_backup_did_not_know_hides_no_new_event(folder: str) -> None:
    case = Disaster(folder)
    go_live(case.new)
    file = case.covered_file
    file.write_text(f"{bare(case.covered)},{2**62}.{case.new.status()['node']['actor']}\n")
    Path(f"{file}.cluster").write_text(case.old.status()["cluster"]["uuid"] + "\n")
    expect(LOSS in consume(case.new, file, status=FAILURE).stderr, "another refusal")
    expect_equal(consume(case.new, file, *CONTINUE).lines, ["saved", "new"])


@test
def a_trial_restore_among_the_addresses_does_not_get_the_file(folder: str) -> None:
    case = Disaster(folder)
    old, new, file = case.old, case.new, case.covered_file
    sibling = restore(folder, old, "sibling")
    go_live(new)
    go_live(sibling)
    hosts = f"--host=127.0.0.1:{new.port},127.0.0.1:"
    refusal = consume(new, file, hosts + str(sibling.port), status=FAILURE)
    expect("two clusters" in refusal.stderr, "another refusal", refusal)
    expect_equal(consume(new, file, hosts + str(old.port)).lines, ["saved", "lost"])
    expect_equal(consume(sibling, file).lines, ["new"])
    consume(new, file, *CONTINUE, status=FAILURE)
    problem = get(new, f"on-restore=continue&from={get(sibling, '')['cursor']}", 400)
    expect("restored_cursor" not in problem, "a sibling's cursor was cut", problem)


@test
def a_running_consumer_does_not_cross(folder: str) -> None:
    case = Disaster(folder)
    options = ("--tail", "--output", "raw", "--cursor-file", str(case.covered_file), *CONTINUE)
    running = case.old.weir_start("consume", *options)
    running.stdout.wait_count(2)
    case.old.stop()
    case.new.port = case.old.port
    go_live(case.new)
    expect_equal((running.wait(60), running.stdout.lines()), (FAILURE, ["saved", "lost"]))


def last_words(folder: str, case: Disaster) -> dict[str, str]:
    """Returns what running commands say when the successor takes the old node's port."""
    old, jobs = case.old, ("-n", "/a", "--from", "beginning", "--subscription")
    running = {
        "consume": old.weir_start("consume", "--tail", "--cursor-file", str(case.covered_file)),
        "group": old.weir_start("consume", "--tail", *jobs, "group"),
        "exec": old.weir_start("exec", *jobs, "exec", "--", "echo", "done"),
    }
    export = old.weir_start("export", f"{folder}/archive/", "--follow", "--every", "1s")
    for command in running.values():
        command.stdout.wait_count(1)
    wait_until(lambda: any(Path(folder, "archive").glob("*/*.gz")), "archived events")
    running["export"] = export
    old.kill()
    case.new.port = old.port
    go_live(case.new)
    for name, command in running.items():
        expect_equal(command.wait(60), FAILURE, name)
    return {name: "\n".join(command.stderr.lines()) for name, command in running.items()}


@test
def running_commands_say_what_to_do_after_a_restore(folder: str) -> None:
    case = Disaster(folder)
    said = last_words(folder, case)
    for name, text in said.items():
        expect("restart the client if the cluster was restored" in text, name, text)
    expect("same command continues" not in said["export"], "wrong advice", said["export"])
    restarted = case.new.weir("export", f"{folder}/archive/", status=FAILURE)
    expect("--take-over" in restarted.stderr, "no remedy", restarted)
    expect("stays valid after a restore" in said["consume"], "wrong advice", said["consume"])
    expect_equal(consume(case.new, case.covered_file, *CONTINUE).lines[-1], "new")


@test
def an_http_cursor_goes_on_if_it_is_covered_or_the_loss_is_accepted(folder: str) -> None:
    case = Disaster(folder)
    new = case.new.start_with()
    expect_equal(read(new, f"from={case.covered}"), ["saved"], "right after the start")
    go_live(new)
    problem = get(new, f"from={case.ahead}", 400)
    expect(problem["type"].endswith("other_cluster") and LOSS in problem["detail"], "type", problem)
    expect_equal(read(new, f"from={problem['restored_cursor']}"), ["new"])
    expect_equal(read(new, f"from={case.ahead}&on-restore=continue"), ["new"])
    get(new, "on-restore=yes", 400)
    get(new, f"wait-for={case.covered}")
    problem = get(new, f"wait-for={case.ahead}&on-restore=continue", 400)
    expect("restored_cursor" not in problem, "a lost write is offered as a start", problem)
    browser = {"Last-Event-ID": case.covered}
    get(new, "", 400, browser)
    expect_equal(read(new, "on-restore=continue", browser), ["saved", "new"])


@test
def a_new_member_accepts_each_kind_of_cursor_after_two_restores(folder: str) -> None:
    old = start(folder, "old")
    link_tools.produce_numbered(old, "/numbered", "-d", "1")
    (first,) = old.produce("/a", "first")
    leaver = Member(os.path.join(folder, "leaver")).start_with(old)
    wait_for_one_cluster(old, leaver)
    leaver.produce("/a", "of a retired member")
    wait_for_one_cluster(old, leaver)
    old.weir("cluster", "retire", str(leaver.status()["node"]["actor"]), "--yes", seconds=60)
    leaver.kill()
    starts = ("", "order=stable", "since=1h", f"from={first}", "last=1", "from=end", "latest")
    cursors = {query: get(old, query)["cursor"] for query in starts}
    middle = restore(folder, old, "middle")
    old.produce("/a", "lost")
    ahead = get(old, "")["cursor"]
    go_live(middle)
    of_middle = get(middle, "")["cursor"]
    last = restore(folder, middle, "last")
    go_live(last)
    joined = Member(os.path.join(folder, "joined")).start_with(last)
    for query, cursor in cursors.items():
        expect_equal(read(joined, f"from={cursor}"), ["new", "new"], query)
    stable = f"order=stable&from={cursors['order=stable']}"
    expect_equal(read(joined, stable), ["new", "new"])
    expect_equal(read(joined, f"from={of_middle}"), ["new"])
    expect_equal(get(joined, f"from={ahead}", 400), get(last, f"from={ahead}", 400))


@test
def only_new_removals_are_reported(folder: str) -> None:
    old, file = start(folder, "old"), Path(folder, "cursor")
    ids = old.produce("/a", "1", "2", "3", "4")
    remove(old, ids[2])
    strict = ("--on-gone", "fail")
    consume(old, file, "--limit", "1", *strict)
    cursor = get(old, "limit=1")["cursor"]
    before = file.read_text()
    new = restore(folder, old, "new")
    go_live(new)
    expect_equal(read(new, f"from={cursor}"), ["2", "4", "new"])
    expect_equal(consume(new, file, "--until", ids[0], *strict).lines, [])
    expect_equal(consume(new, file, *strict).lines, ["2", "4", "new"])
    remove(new, ids[3])
    file.write_text(before)
    consume(new, file, *strict, status=GONE)
    get(new, f"from={cursor}", 410)


@test
def the_seals_need_a_token_but_no_special_right(folder: str) -> None:
    case = Disaster(folder)
    new = case.new
    go_live(new)
    token = new.weir("access", "add", "reader", "--read", "/a").lines[0]
    new.weir("access", "on")
    expect_equal(consume(new, case.covered_file, env={"WEIR_TOKEN": token}).lines, ["saved", "new"])
    bearer = {"Authorization": "Bearer " + token}
    expect_equal(read(new, f"from={case.covered}", bearer), ["saved", "new"])
    get(new, f"from={case.ahead}", 401)
    with wire.Connection(new, hello=False) as connection:
        expect_equal(connection.ask(wire.HELLO, 1, 1, "test", 0)[13:], [], "seals without a token")


def continuing(package: str, action: str = "continue") -> dict[str, str]:
    return {"onRestore" if package == "javascript" else "on_restore": action}


@scenario
def reader_goes_on(folder: str, package: str) -> None:
    case = Disaster(folder)
    go_live(case.new)
    client = Client(package, case.new)

    def texts_from(cursor: str, **options: str) -> list[str]:
        items = client.send("consume", patterns=["/a"], start=cursor, **options).items()
        return [item["text"] for item in items]

    expect_equal(texts_from(case.covered), ["saved", "new"])
    refusal = client.fails("BadRequest", "consume", patterns=["/a"], start=case.ahead)
    expect(LOSS in refusal["detail"] and "continue" in refusal["detail"], "no advice", refusal)
    expect_equal(texts_from(case.ahead, **continuing(package)), ["new"])
    client.process.stderr.wait_line(LOSS)
    client.fails("Mistake", "consume", patterns=["/a"], **continuing(package, "yes"))


@scenario
def processor_stores_each_result_once(folder: str, package: str) -> None:
    copy = {"position": "/position", "patterns": ["/a"], "into": "/out", "idle": 0}
    old = start(folder, "old")
    old.produce("/a", "done")
    Client(package, old).ask("process", **copy)
    old.produce("/a", "saved")
    new = restore(folder, old, "new")
    old.produce("/a", "lost")
    go_live(new)
    client = Client(package, new)
    client.ask("process", **copy)
    expect_equal(texts(new, "/out"), ["done", "saved", "new"])

    # As if the backup's node had got a position, but not the input that it covers.
    ahead = {"cursor": get(old, "")["cursor"], "patterns": ["/b"], "run": "earlier"}
    link_tools.produce_numbered(new, "/ahead", "-d", json.dumps(ahead))
    copy |= {"position": "/ahead", "patterns": ["/b"], "into": "/more"}
    expect(LOSS in client.fails("BadRequest", "process", **copy)["detail"], "another error")
    Client(package, new).send("process", **copy | {"idle": 600}, **continuing(package))
    wait_until(lambda: len(texts(new, "/ahead")) == 2, "a new position without any input", 30)
    new.produce("/b", "next")
    link_tools.wait_for(new, "/more", ["next"])
    client.ask("process", **copy)
    expect_equal(texts(new, "/more"), ["next"])


@test
def a_worker_goes_on_from_a_position_beyond_the_seals(folder: str) -> None:
    case = Disaster(folder)
    go_live(case.new)
    case.new.weir("subscriptions", "create", "jobs", "-n", "/a")
    case.new.weir("subscriptions", "reset", "jobs", "--from", bare(case.old.cursor()), "--yes")
    last = restore(folder, case.new, "last")
    go_live(last)
    work = ("consume", "--subscription", "jobs", "-n", "/a", "--stop-when-empty", "--output", "raw")
    expect_equal(last.weir(*work).lines, ["new", "new"])


@test
def a_start_may_name_an_actor_that_only_the_former_cluster_had(folder: str) -> None:
    old, hub = start(folder, "old"), start(folder, "hub")
    old.produce("/a", "saved")
    new = restore(folder, old, "new")
    link_tools.produce_numbered(old, "/numbered", "-d", "lost")
    cursor, last_id = bare(old.cursor()), old.events("-n", "/numbered")[-1]["id"]
    go_live(new)
    new.weir("subscriptions", "create", "jobs", "-n", "/a", "--from", cursor)
    new.weir("subscriptions", "create", "by-id", "-n", "/a", "--start-after", last_id)
    for name in "jobs", "by-id":
        work = ("consume", "--subscription", name, "--stop-when-empty", "--output", "raw")
        expect_equal(new.weir(*work).lines, ["new"], name)
    new.weir("subscriptions", "create", "ahead", "--from", f"@{2**62}.7", status=FAILURE)
    new.weir("subscriptions", "create", "link.dry", "--from", f"@{2**62}.7", "--dry-run")
    new.produce("/sales/a", "new")
    link_tools.link(new, hub, *SALES, "--from", cursor)
    link_tools.wait_for(hub, "/shop/**", ["new"])


@test
def a_replay_starts_at_the_cursor_of_an_ancestor_that_never_owned_the_archive(folder: str) -> None:
    case = Disaster(folder)
    go_live(case.new)
    case.new.weir("export", f"{folder}/archive/")
    replay = ("--archive", f"{folder}/archive/")
    alone = consume(case.new, case.covered_file, *replay, "--archive-only", status=FAILURE)
    expect("without --archive-only" in alone.stderr, "another remedy", alone)
    expect_equal(consume(case.new, case.covered_file, *replay).lines, ["saved", "new"])
    refusal = consume(case.new, case.ahead_file, *replay, status=FAILURE)
    expect(LOSS in refusal.stderr, "another refusal", refusal)
    expect_equal(consume(case.new, case.ahead_file, *replay, *CONTINUE).lines, ["new"])


@test
def a_link_judges_its_start_only_when_it_needs_it(folder: str) -> None:
    case, hub = Disaster(folder), start(folder, "hub")
    options = ("--send", "/a", "--from")
    process = link_tools.link(case.old, hub, *options, case.ahead)
    case.old.produce("/a", "copied")
    link_tools.wait_for(hub, "/a", ["copied"])
    link_tools.end(process)
    go_live(case.new)
    link_tools.link(case.new, hub, *options, case.ahead)
    link_tools.wait_for(hub, "/a", ["copied", "new"])

    other = start(folder, "other")
    reset = link_tools.arguments("reset", other, *options, case.ahead, "--yes")
    refusal = case.new.weir(*reset, status=FAILURE)
    expect(LOSS in refusal.stderr and "backup, use c" in refusal.stderr, "another refusal", refusal)


@test
def a_link_cuts_its_position_and_warns(folder: str) -> None:
    site, hub = start(folder, "site"), start(folder, "hub")
    site.produce("/sales/a", "saved")
    new, seal = restore(folder, site, "new"), bare(site.cursor())
    site.produce("/sales/a", "lost")
    process = link_tools.link(site, hub, *SALES)
    link_tools.wait_for(hub, "/shop/**", ["saved", "lost"])
    link_tools.end(process)
    go_live(new)
    new.produce("/sales/a", "new")
    link_tools.link(new, hub, *SALES).stderr.wait_line("that the source has lost", 60)
    link_tools.wait_for(hub, "/shop/**", ["saved", "lost", "new"])
    expect_equal(link_tools.position(hub)["cursor"].split(",")[0], seal)


@test
def a_move_is_a_restore_and_a_link_for_the_rest(folder: str) -> None:
    old, file = start(folder, "old"), Path(folder, "cursor")
    link_tools.produce_numbered(old, "/a", "-d", "early")
    consume(old, file)
    new, cursor = restore(folder, old, "new"), old.cursor()
    old.produce("/a", "late", options=("--expect", "1"))
    link_tools.link(new.start_with(), old, "--receive", "**", "--from", cursor)
    wait_until(new.may_produce, "the restored node accepts events", 60)
    link_tools.wait_for(new, "/a", ["early", "late"])
    expect_equal([event["number"] for event in new.events("-n", "/a")], [1, 2])
    expect_equal(consume(new, file).lines, ["late"])


if __name__ == "__main__":
    main()
