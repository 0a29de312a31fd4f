#!/usr/bin/env python3
"""What the command line makes of a cluster's answers: the node is a script, so that every answer,
however rare, can be given."""

import contextlib
import json
import os
import socket
import struct
import threading

from harness.terminal import answer_on_terminal
from harness.weir_test import Failure, expect, expect_equal, main, run_weir, test
from harness.wire import ACCESS, CAUGHT_UP, CREDIT, D_END, D_MARK, HELLO, PING, PRODUCE, R_ERROR
from harness.wire import R_HELLO, R_PONG, R_PRODUCED, R_STATUS, R_SUBSCRIBED, STATUS, STOP
from harness.wire import SUBSCRIBE, NAMESPACE_VERSION, TIMEOUT, UNKNOWN_MESSAGE, pack, unpack

CLUSTER, R_CLUSTER = 12, 73
FRONTIER, WAITING = 4, 5
NOT_MEMBER, REFUSED = 41, 42
EQUAL, BEHIND, AHEAD, DIVERGED = 1, 2, 3, 4
SELF, CONNECTED = 1, 2
RETIRED = 3
FEWER, NOT_EQUAL, TIMED_OUT, FAILED = 4, 6, 7, 1


def row(actor, verdict=0, flags=0, held=0, claimed=0, state=0, diverged=(0, 0)):
    fixed = bytes([actor]) * 16 + struct.pack(">HBBIH", actor, state, verdict, flags, 0)
    fixed += struct.pack(">QQQQQQ", 1, held, claimed, 0, 0, 0) + struct.pack(">HQ", *diverged)
    return fixed + struct.pack(">H", 0) * 2


class Node:
    """Answers each request by what `script(message)` returns: messages behind kind and id."""

    def __init__(self, script):
        self.script, self.taken = script, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.env = {"WEIR_HOST": "127.0.0.1", "WEIR_PORT": str(self.listener.getsockname()[1])}
        threading.Thread(target=self.run, daemon=True).start()

    def run(self):
        with contextlib.suppress(OSError):
            while True:
                connection, _ = self.listener.accept()
                with connection, contextlib.suppress(OSError, EOFError):
                    self.serve(connection)

    @staticmethod
    def read(connection, length):
        data = b""
        while len(data) < length:
            piece = connection.recv(length - len(data))
            if not piece:
                raise EOFError
            data += piece
        return data

    def serve(self, connection):
        while True:
            length = struct.unpack(">I", self.read(connection, 4))[0]
            message = unpack(self.read(connection, length))
            if message[0] == HELLO:
                uuid, bits = b"0123456789abcdef", message[5]  # all features of the client
                answers = [[R_HELLO, {}, 1, "weir test", bits, 1, "kitchen", uuid, uuid, 1 << 20]]
            elif message[0] == PING:
                answers = [[R_PONG, {}]]
            elif message[0] in (ACCESS, NAMESPACE_VERSION):  # the command goes on without them
                answers = [[R_ERROR, {}, UNKNOWN_MESSAGE, "unknown message"]]
            else:
                self.taken.append(message)
                answers = self.script(message)
            for kind, *rest in answers:
                data = pack([kind, message[1], *rest])
                connection.sendall(struct.pack(">I", len(data)) + data)

    def weir(self, *arguments, **options):
        return run_weir(*arguments, env=self.env, **options)


def cluster(*rows, text="", why_not="", alarms=""):
    uuid = b"0123456789abcdef"
    return [
        [
            *(R_CLUSTER, {}, "kitchen", uuid, uuid, 1, "member", not why_not, why_not, 50, 2),
            *(100, 1, 0, 0, 0, 0, text, b"".join(rows), alarms),
        ]
    ]


@test
def lag_is_no_distance_of_counters(_):
    """They jump at each start."""
    rows = (row(1, flags=SELF), row(2, held=11, claimed=1_000_012), row(3, held=7, claimed=7))
    node = Node(lambda _: cluster(*rows))
    status = json.loads(node.weir("cluster", "status", "--output", "json").stdout)
    expect_equal([member["lag"] for member in status["members"]], [0, 1, 0], "lag")


@test
def verify_asks_again_until_all_are_equal(_):
    answers = [
        cluster(row(1, flags=SELF), row(2, BEHIND)),
        cluster(row(1, flags=SELF), row(2, AHEAD, held=5, claimed=9)),
        cluster(row(1, flags=SELF), row(2, EQUAL)),
    ]
    node = Node(lambda _: answers.pop(0) if len(answers) > 1 else answers[0])
    result = node.weir("cluster", "verify", status=NOT_EQUAL)
    expect_equal(result.lines[1], "actor 2: behind this node", "verdict")
    result = node.weir("cluster", "verify", "--wait", "60s")
    expect_equal(result.lines, ["actor 1: equal (this node)", "actor 2: equal"], "verdicts")
    expect_equal(len(node.taken), 3, "questions")


@test
def verify_waits_for_a_node_that_still_joins(_):
    answers = [cluster(), cluster(row(1)), cluster(row(1, EQUAL), row(2, flags=SELF))]
    node = Node(lambda _: answers.pop(0) if len(answers) > 1 else answers[0])
    result = node.weir("cluster", "verify", status=NOT_EQUAL)
    expect("not a member of a cluster yet" in result.stdout, "why", result)
    node.weir("cluster", "verify", "--wait", "60s")
    expect_equal(len(node.taken), 3, "questions")


@test
def verify_says_what_to_do_about_members_without_a_verdict(_):
    rows = [row(1, flags=SELF), row(2, flags=CONNECTED), row(3)]
    rows += [row(4, EQUAL), row(5, state=RETIRED)]
    result = Node(lambda _: cluster(*rows)).weir("cluster", "verify", status=NOT_EQUAL)
    verdicts = ["actor 2: did not answer", "actor 3: cannot be reached"]
    expect_equal(result.lines[1:3], verdicts, "verdicts")
    silent, absent = result.stderr.splitlines()
    expect("actor 2" in silent and "frozen" in silent and "--wait" in silent, "advice", result)
    expect("actor 3" in absent and "weir cluster retire 3" in absent, "advice", result)


@test
def verify_names_where_members_diverged(_):
    node = Node(lambda _: cluster(row(1, flags=SELF), row(2, DIVERGED, diverged=(3, 77))))
    result = node.weir("cluster", "verify", "--wait", "1ms", status=NOT_EQUAL)
    expect("actor 2: DIVERGED since 77 of actor 3" in result.lines, "verdict", result)
    result = node.weir("cluster", "verify", "--output", "json", status=NOT_EQUAL)
    found = json.loads(result.stdout)
    expect_equal(found["equal"], False, "equal")
    expect_equal(found["members"][1]["diverged"], {"actor": 3, "since": 77}, "diverged")


@test
def a_cluster_that_is_forming_costs_a_producer_one_line_and_the_last_reason(_):
    node = Node(lambda _: [[R_ERROR, {}, NOT_MEMBER, f"step {min(len(node.taken), 3)}"]])
    options = ("produce", "-n", "/a", "--lines", "-", "--connect-timeout", "3s")
    said = node.weir(*options, stdin="eggs\n", status=FAILED).stderr.splitlines()
    expect_equal(said[:2], ["weir: step 1; trying again", "weir: step 3"], "the first lines")
    expect("again" not in str(said[1:]), "more than one line about trying", said)


@test
def status_succeeds_whatever_it_has_to_say(_):
    node = Node(
        lambda _: cluster(row(1, flags=SELF), why_not="it waits", alarms="clone: look\nsecret: no")
    )
    result = node.weir("cluster", "status")
    for text in ("no: it waits", "ALARM:     clone: look", "held back by actor 2", "1.010 copies"):
        expect(text in result.stdout, f"'{text}' is missing", result)
    status = json.loads(node.weir("cluster", "status", "--output", "json").stdout)
    expect_equal(status["may_produce"], False, "may_produce")
    expect_equal([alarm["code"] for alarm in status["alarms"]], ["clone", "secret"], "codes")


@test
def text_from_nodes_cannot_control_the_terminal(_):
    text = "a\x1b[2J\u202eb"
    shown = r"a\x1b[2J\xe2\x80\xaeb"
    uuid = b"0123456789abcdef"
    address = struct.pack(">H", len(text.encode())) + text.encode()
    member = row(1, flags=SELF)[:-4] + address * 2
    answer = cluster(member, text=text, why_not=text, alarms="clone: " + text)
    answer[0][2] = answer[0][6] = text  # the name of the cluster, and the phase
    status = [[R_STATUS, {}, text, 1, text, uuid, uuid, 1, *[1] * 9, "clone: " + text]]
    node = Node(lambda message: status if message[0] == STATUS else answer)
    commands = {"status": 3, "cluster status": 6, "cluster verify": 1, "cluster leave --yes": 1}
    for command, count in commands.items():
        result = node.weir(*command.split())
        expect("\x1b" not in result.stdout, "an escape sequence is printed", result)
        expect_equal(result.stdout.count(shown), count, f"escaped texts of {command}")


@test
def a_command_says_what_was_done_or_why_not(_):
    answers = [
        cluster(),  # the status, for the question
        cluster(text="actor 3 is retired at 17"),
        [[R_ERROR, {}, REFUSED, "actor 2 cannot be asked: start it, or use --force"]],
    ]
    node = Node(lambda _: answers.pop(0))
    result = node.weir("cluster", "retire", "3", "--yes", "--force")
    expect_equal(result.stdout, "actor 3 is retired at 17\n", "stdout")
    kind, _, which, actor, _, _, is_forced, *_ = node.taken[1]
    expect_equal((kind, which, actor, bool(is_forced)), (CLUSTER, 2, 3, True), "the request")
    result = node.weir("cluster", "leave", "--yes", status=FAILED)
    expect("cannot be asked" in result.stderr, "the reason is missing", result)


@test
def retire_and_lost_say_whether_the_member_is_running(_):
    rows = [row(1, flags=SELF), row(2, flags=CONNECTED), row(3), row(4, state=3)]
    node = Node(lambda _: cluster(*rows))
    for words, said, unsaid in (
        ("retire 2", "Actor 2 is running", "stopped"),
        ("retire 3", "Actor 3 is not connected, but may only be stopped", "is running"),
        ("retire 4", "Actor 4 will never", "Actor 4 is"),
        ("lost 3 5..9", "Actor 3 is not connected, but may only be stopped", "is running"),
        ("lost 2 5..9", "Actor 2 is running. Actor 3 is not connected", "leave"),
    ):
        arguments = ["cluster", *words.split()]
        node.taken.clear()
        texts = [answer_on_terminal(node.env, b"n\n", arguments)[1]]
        texts.append(node.weir(*arguments, status=2).stderr)
        expect_equal([message[2] for message in node.taken], [0, 0], "only questions for status")
        texts.append(node.weir(*arguments, "--yes").stderr)
        expect(all(said in text and unsaid not in text for text in texts), words, texts)
    rows += [row(actor) for actor in range(5, 12)]
    result = node.weir("cluster", "retire", "3", status=2)
    expect("may be running" in result.stderr, "a large cluster has few connections", result)


@test
def a_terminal_is_asked_first(_):
    node = Node(lambda _: cluster(text="done"))
    for answer, status in ((b"n\n", FAILED), (b"\n", FAILED), (b"yesterday\n", FAILED)):
        actual = answer_on_terminal(node.env, answer, ["cluster", "leave"])[0]
        expect_equal(actual, status, f"exit status after {answer!r}")
    expect_equal(node.taken, [], "requests")
    expect_equal(answer_on_terminal(node.env, b"y\n", ["cluster", "leave"])[0], 0, "exit status")
    expect_equal(len(node.taken), 1, "requests")


@test
def fewer_replicas_than_asked_for_have_their_own_exit_status(_):
    nodes = [1]

    def produced(message):
        if message[0] != PRODUCE:
            raise Failure(f"not a produce: {message!r}")
        remarks = 0 if nodes[0] == 3 else 2
        return [[R_PRODUCED, {}, struct.pack(">QH", 7, 1), message[3], nodes[0], remarks]]

    node = Node(produced)
    options = ("produce", "-n", "/a", "-d", "x", "--replicas", "3", "--timeout", "50ms")
    result = node.weir(*options, status=FEWER)
    expect_equal(len(result.lines), 1, "ids: the event is stored")
    for text in ("1 of the 3", "Successfully produced 1"):
        expect(text in result.stderr, f"'{text}' is missing", result)
    nodes[0] = 3
    result = node.weir(*options, "--output", "json")
    expect_equal(result.json_lines()[0]["nodes"], 3, "nodes")


@test
def a_node_that_may_not_produce_says_why(_):
    node = Node(lambda _: [[R_ERROR, {}, NOT_MEMBER, "this node was retired: start afresh"]])
    result = node.weir("produce", "-n", "/a", "-d", "x", status=FAILED)
    expect("was retired" in result.stderr, "the reason is missing", result)


@test
def a_single_event_waits_for_a_node_that_joins(_):
    joining = [[R_ERROR, {}, NOT_MEMBER, "this node is joining a cluster"]]
    stored = [[R_PRODUCED, {}, struct.pack(">QH", 7, 1), 1, 1, 0]]
    answers = [joining, joining, stored]
    node = Node(lambda _: answers.pop(0) if len(answers) > 1 else answers[0])
    result = node.weir("produce", "-n", "/a", "-d", "x", "--connect-timeout", "60s")
    expect_equal((len(result.lines), len(node.taken)), (1, 3), "ids and requests")
    answers[0] = joining
    options = ("produce", "-n", "/a", "-d", "x", "--connect-timeout", "20ms")
    result = node.weir(*options, status=FAILED)  # also if it is connecting again by then
    expect("--connect-timeout" in result.stderr, "the option is not named", result)
    expect("1 event was not stored" in result.stderr, "whether it is stored", result)


@test
def an_import_says_if_a_member_may_have_stored_the_events_too(folder):
    """The token may not ask about members, and the frontier does not reach the imported event."""

    def script(message):
        if message[0] == STATUS:
            ids = [bytes(16), bytes(16)]  # of the cluster and the node
            return [[R_STATUS, {}, "weir", 1, "kitchen", *ids, 1, *[0] * 9, ""]]
        if message[0] == CLUSTER:
            return [[R_ERROR, {}, REFUSED, "only administrators"]]
        if message[0] == SUBSCRIBE and b"/$weir/imports" in pack(message):
            return [[R_SUBSCRIBED, {}], [D_END, {}, 1, 0]]  # no earlier imports
        if message[0] == SUBSCRIBE:
            return [[R_SUBSCRIBED, {}], [D_MARK, {}, CAUGHT_UP, 0]]
        if message[0] == STOP:
            return [[D_END, {}, 2, 0]]
        produced = [[R_PRODUCED, {}, struct.pack(">QH", 6, 1), 1, 1, 0]]
        return produced if message[0] == PRODUCE else []

    path = os.path.join(folder, "export")
    with open(path, "w", encoding="utf-8") as file:
        file.write('{"mark":"export","cluster":"00000000-0000-0000-0000-000000000001"}\n')
        file.write('{"id":"7.1","namespace":"/a","data":"new"}\n{"mark":"end","cursor":"@7.1"}\n')
    result = Node(script).weir("import", path, status=9)
    expect("1 event imported, 0 were there" in result.stderr, "what was stored", result)
    expect("not every member has answered" in result.stderr, "what is not known", result)


def marks(message):
    if message[0] == CREDIT:
        return []
    if message[0] == PING:
        return [[R_PONG, {}]]
    if message[0] != SUBSCRIBE:
        raise Failure(f"not a subscription: {message!r}")
    at = struct.pack(">QH", 9, 65535)
    waiting = [D_MARK, {}, WAITING, 0, struct.pack(">QH", 9, 3)]
    return [[R_SUBSCRIBED, {}], [D_MARK, {}, FRONTIER, 0, at], waiting, waiting, [D_END, {}, 1, 0]]


@test
def marks_are_lines_of_json_or_said(_):
    node = Node(marks)
    result = node.weir("consume", "--marks", "--output", "json")
    expect_equal(
        result.json_lines(), [{"mark": "frontier", "at": "0000000000000000000965535"}], "lines"
    )
    result = node.weir("consume", "--marks")
    expect_equal(result.stdout, "", "stdout")
    expect("frontier 0000000000000000000965535" in result.stderr, "frontier", result)
    for options in ((), ("-v",)):
        result = node.weir("consume", *options, "--order", "stable")
        expect_equal(result.stderr.count("waiting for actor 3"), 1, "how often it says so")
        expect("weir cluster retire 3" in result.stderr, "the remedy", result)
    expect_equal(node.weir("consume", "--quiet", "--order", "stable").stderr, "", "with --quiet")


@test
def every_request_can_wait_for_what_was_written_elsewhere(_):
    answer = [[R_ERROR, {}, TIMEOUT, "the cursor is not reached yet"]]
    node = Node(lambda _: answer)
    for arguments in (
        ("get", "1.1"),
        ("last",),
        ("namespaces",),
        ("consume", "-n", "/a"),
        ("produce", "-n", "/a", "-d", "x"),
    ):
        after = ("--after", "@5.2,3.1", "--after-timeout", "70ms")
        result = node.weir(*arguments, *after, status=TIMED_OUT)
        expect("not reached" in result.stderr, "the reason is missing", result)
        expect_equal(node.taken[-1][2], [{2: 5, 1: 3}, 70], f"after, of {arguments[0]}")


if __name__ == "__main__":
    main()
