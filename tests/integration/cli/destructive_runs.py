"""Runs one command of the table, whatever its interface, and names its answer in one word."""

import shlex
from dataclasses import dataclass

from destructive_subjects import LIMIT, Node, Sent, Subject
from harness.http_requests import ask
from harness.resp_client import Error, Resp

EXIT_WORDS = {0: "done", 2: "invalid", 3: "unreachable", 5: "missing", 9: "partial"}
HTTP_WORDS = {400: "invalid", 404: "missing"}


@dataclass
class Answer:
    word: str
    text: str


def run_weir(subject: Subject, node: Node, command: str) -> Answer:
    command, _, stdin = command.partition(" <<< ")
    words = shlex.split(command)[1:]
    if isinstance(subject, Sent) and words[:2] == ["link", "run"]:
        result = subject.run_link(node, *words)
    else:
        result = node.weir(*words, stdin=stdin, status=None, seconds=2 * LIMIT)
    if result.status < 0 or (result.status > 0 and not result.stderr):
        return Answer("unexplained", repr(result))
    if "answer this with --yes" in result.stderr:
        return Answer("asks", repr(result))
    return Answer(EXIT_WORDS.get(result.status, "refused"), repr(result))


def run_http(node: Node, command: str) -> Answer:
    method, target, body = (command + "  ").split(" ", 2)
    headers = {"Authorization": f"Bearer {node.admin_token}", "Content-Type": "application/json"}
    answer = ask(node, method, target, body.strip(), headers, status=None, seconds=2 * LIMIT)
    if answer.status >= 300:
        return Answer(HTTP_WORDS.get(answer.status, "refused"), repr(answer))
    said = answer.json() if answer.body else {}
    is_partial = said.get("unreached") or said.get("everywhere") is False
    return Answer("partial" if is_partial else "done", repr(answer))


def run_redis(node: Node, command: str) -> Answer:
    with Resp(node.port, LIMIT) as client:
        reply = client.pipeline([each.split() for each in command.split("; ")])[-1]
    if isinstance(reply, Error):
        is_missing = reply.startswith("NOGROUP") or "requires the key to exist" in reply
        return Answer("missing" if is_missing else "refused", reply)
    return Answer("zero" if reply in (0, [0], None) else "done", repr(reply))


def run_command(subject: Subject, command: str, node: Node) -> Answer:
    for key, value in subject.values.items():
        command = command.replace(f"{{{key}}}", value)
    if command.startswith("weir "):
        return run_weir(subject, node, command)
    if command.startswith(("POST /", "PUT /", "DELETE /")):
        return run_http(node, command)
    return run_redis(node, command)
