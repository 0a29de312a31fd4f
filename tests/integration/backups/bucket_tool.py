"""Runs bucket_tool.c, and checks with it what every kind of store must do."""

import hashlib
import os
import random
import subprocess

from harness.s3_server import ACCESS_KEY, SECRET_KEY
from harness.weir_test import BUILD, Process, expect, expect_equal, run_weir

TOOL = os.path.join(BUILD, "tests", "integration", "bucket_tool")
TOKEN = "a/session+token=" * 100
SECRETS = (ACCESS_KEY, SECRET_KEY, TOKEN[:16], "hunter2")


def run(*words, env=None, status=0):
    result = run_weir(*words, env=env, status=status, program=TOOL, seconds=120)
    expect(not any(secret in result.stderr for secret in SECRETS), "a secret is shown", result)
    return result


def start(*words, env=None):
    return Process([TOOL, *words], env=env, stdin=subprocess.PIPE)


def write(folder, name, data):
    path = os.path.join(folder, name)
    with open(path, "wb") as file:
        file.write(data)
    return path


def shown(data):
    return f"{len(data)}:{hashlib.sha256(data).hexdigest()}"


def expect_said(result, *phrases):
    for phrase in phrases:
        expect(phrase in result.stderr, f"the message lacks {phrase!r}", result)


def check_contract(folder, location, env, *options):
    """What bucket.h promises of every store."""
    large = random.Random(1).randbytes(1_500_000)
    one, two = write(folder, "one", b"one"), write(folder, "two", b"one and two")
    odd = "day=1/a b+c&d%é<'"
    steps = [
        (("list", "", "", "0"), ""),
        (("put", "a/1", one), ""),
        (("put", "a/1", one), ""),
        (("put", "a/1", two), "exists"),
        (("put", "a/2", two), ""),
        (("put", "a/2", one), "exists"),
        (("put", "a-z", write(folder, "empty", b"")), ""),
        (("put", "a-z", one), "exists"),
        (("put", "b/c/3", write(folder, "large", large)), ""),
        (("put", "b/c/3", one), "exists"),
        (("put", odd, one), ""),
        (("get", "a/1"), shown(b"one")),
        (("get", "a-z"), shown(b"")),
        (("get", odd), shown(b"one")),
        (("get", "a/3"), "missing"),
        (("start", "b/c/3", "5"), shown(large[:5])),
        (("start", "a/1", "5"), shown(b"one")),
        (("start", "a-z", "5"), shown(b"")),
        (("list", "", "", "0"), f"a-z:0|a/1:3|a/2:11|b/c/3:1500000|{odd}:3"),
        (("list", "a", "", "2"), "a-z:0|a/1:3"),
        (("list", "", "a/1", "2"), "a/2:11|b/c/3:1500000"),
        (("list", "b/", "a/1", "0"), "b/c/3:1500000"),
        (("list", "a/", "b", "0"), ""),
        (("list", "c/", "", "0"), ""),
        (("fold", "", "", "0"), "a-z:0|a/:0|b/:0|day=1/:0"),
        (("fold", "", "a/", "1"), "b/:0"),
        (("fold", "day=", "", "0"), "day=1/:0"),
        (("fold", "b/", "", "0"), "b/c/:0"),
        *((("add", key), "") for key in ("b/c/3", "a/3", "a/1", "a/2")),
        (("next",), shown(large)),
        (("get", "a/2"), shown(b"one and two")),
        (("next",), "missing"),
        (("cancel",), ""),
        (("add", "a/2"), ""),
        (("next",), shown(b"one and two")),
        (("delete", "b/c/3"), ""),
        (("delete", "b/c/3"), ""),
        (("fold", "", "a/", "0"), "day=1/:0"),
    ]
    result = run(*options, location, *(word for words, _ in steps for word in words), env=env)
    for (words, expected), line in zip(steps, result.lines, strict=True):
        expect_equal(line, expected, " ".join(words))


def check_rivals(folder: str, location: str, env: dict[str, str]) -> None:
    """Of four writers, exactly one stores each object."""
    rivals = []
    for name in "abcd":
        path = write(folder, name, name.encode())
        puts = [word for i in range(10) for word in ("put", f"{i // 3}/{i}", path)]
        rivals.append(start(location, "wait", *puts, env=env))
    for rival in rivals:
        rival.popen.stdin.close()
    expect_equal([rival.wait(120) for rival in rivals], [0] * 4, "exit statuses")
    for answers in zip(*(rival.stdout.lines()[1:] for rival in rivals)):
        expect_equal(sorted(answers), ["", "exists", "exists", "exists"], "answers")
