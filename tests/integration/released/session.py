"""A session of scripted commands: what a version answers, and whether another one answers the same.

A session is a list of steps, {"run": LINE, ...}. LINE is given to sh; `weir` and `weir-server` in
it are the programs of one version, and $WEIR_PORT is the port of a new node. In lines and answers,
ID3 is the third id that was seen, CURSOR the command's last cursor and RESUME that of HTTP. A
recorded step says how it ended (status) and what it said (stdout, stderr). Another version answers
the same if

- the exit status is the same,
- each line of JSON has at least the keys that were recorded, with the same values; of what cannot
  repeat (VARYING) only the type counts,
- other text is the same, but the command may print the same position as an opaque cursor;
- "text" asks for less: "types": of each value only the type counts; "lines": the recorded lines
  are among those that are printed; "any": something is printed;
- what is said on stderr is for people: it must be there where an error was explained.

For links, $SITE_PORT is the port of a second cluster, which runs today's server. A step may listen
at $FREE_PORT.
"""

import json
import math
import os
import re
import subprocess

from harness.cursors import bare
from harness.weir_test import ENVIRONMENT, SLOWNESS, Server, expect, free_port

CURSOR = r"@\d+\.\d+(?:[,+]\d+\.\d+)*"
HTTP_CURSOR = r'(?:(?<="cursor":")|(?<="up_to":")|(?<=^id: ))c[\w.-]+'
OPAQUE = r'(?:(?<="cursor":")|(?<="up_to":")|(?<=Cursor:        )|(?<=position     ))c[\w-]{12,}'
KNOWN = [
    (re.compile(r"weir_[\w-]{40,}"), "TOKEN"),
    (re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z"), "TIME"),
    (re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"), "UUID"),
    (re.compile(r"127\.0\.0\.1:\d+"), "ADDRESS"),
]
HEARTBEAT = '{"mark":"heartbeat",'  # a read that takes several steps may send one at any time
# Exports have gained these lines (docs/details.md, "Files of an archive").
ADDED_MARKS = ('{"mark":"erasures",', '{"mark":"pattern","pattern":"(** matches leading dots')
VARYING = re.compile(
    r"_ms$|_us$|_bytes$|_seconds$|^(version|format|connections|subscriptions|index_behind|"
    r"frontier|promised|held|claimed|checked|checksum|total|detail|remark|run)$"
)


class Names:
    """What ids and cursors are called in a session."""

    def __init__(self):
        self.ids, self.cursor, self.http_cursor = {}, "@0.1", "beginning"

    def name_id(self, id, ids_max):
        if id not in self.ids and len(self.ids) < ids_max:
            self.ids[id] = f"ID{len(self.ids) + 1}"
        return self.ids.get(id, "ADDED_ID")

    def hide(self, text, ids_max, is_of_http):
        """The text without what differs each time. At most `ids_max` ids have a number."""
        for pattern, name in KNOWN:
            text = pattern.sub(name, text)
        if not is_of_http:
            text = re.sub(OPAQUE, lambda m: bare(m[0]), text)
        for cursor in re.findall(CURSOR, text):
            self.cursor = cursor
        text = re.sub(CURSOR, "CURSOR", text)
        for cursor in re.findall(HTTP_CURSOR, text, re.MULTILINE):
            self.http_cursor = cursor
        text = re.sub(HTTP_CURSOR, "RESUME", text, flags=re.MULTILINE)
        return re.sub(r"\b\d{25}\b", lambda m: self.name_id(m[0], ids_max), text)

    def show(self, text):
        """The line with what they stand for."""
        ids = {name: value for value, name in self.ids.items()}
        text = text.replace("CURSOR", self.cursor).replace("RESUME", self.http_cursor)
        return re.sub(r"\bID\d+\b", lambda m: ids[m[0]], text)


def recorded_ids_max(step):
    """The highest number of an id in the step's recorded answer; no limit if it has no answer.

    An id that a later version adds to an answer must not shift the numbers of the following ids.
    """
    if "stdout" not in step:
        return math.inf
    text = "\n".join(step["stdout"] + step["stderr"])
    return max(map(int, re.findall(r"\bID(\d+)\b", text)), default=0)


def play(steps, port, weir, server, folder):
    """Runs every step; the same list with the answers."""
    programs = os.path.join(folder, "programs")
    place = os.path.join(folder, "place")
    os.makedirs(programs)
    os.makedirs(place)
    os.symlink(weir, os.path.join(programs, "weir"))
    os.symlink(server, os.path.join(programs, "weir-server"))
    env = {
        **ENVIRONMENT, "WEIR_HOST": "127.0.0.1", "WEIR_PORT": str(port), "LC_ALL": "C.UTF-8",
        "PATH": f"{programs}:{os.environ['PATH']}", "FREE_PORT": str(free_port()),
    }  # fmt: skip
    if any("$SITE_PORT" in step["run"] for step in steps):
        os.mkdir(os.path.join(folder, "site"))
        env["SITE_PORT"] = str(Server(os.path.join(folder, "site")).port)
    names, answers = Names(), []
    for step in steps:
        ended = subprocess.run(
            ["sh", "-c", names.show(step["run"])], cwd=place, env=env, capture_output=True,
            stdin=subprocess.DEVNULL, text=True, errors="replace", timeout=30 * SLOWNESS,
            check=False,
        )  # fmt: skip
        ids_max, is_of_http = recorded_ids_max(step), "curl" in step["run"]
        answers.append({
            "run": step["run"],
            **({"text": step["text"]} if "text" in step else {}),
            "status": ended.returncode,
            "stdout": names.hide(ended.stdout, ids_max, is_of_http).splitlines(),
            "stderr": names.hide(ended.stderr, ids_max, is_of_http).splitlines(),
        })  # fmt: skip
    return answers


def load(path):
    with open(path, encoding="utf-8") as file:
        return json.load(file)


# --- comparing ------------------------------------------------------------------------------------


def as_json(line):
    try:
        return json.loads(line) if line.startswith("{") else None
    except ValueError:
        return None


def kind(value):
    return "number" if type(value) in (int, float) else type(value).__name__


def differences(recorded, now, path="", may_vary=False):
    """What a script that was written for `recorded` would stumble over in `now`."""
    if isinstance(recorded, dict) and isinstance(now, dict):
        for key, value in recorded.items():
            if key not in now:
                yield f"{path}.{key} is gone"
            else:
                varies = may_vary or bool(VARYING.search(key))
                yield from differences(value, now[key], f"{path}.{key}", varies)
    elif isinstance(recorded, list) and isinstance(now, list) and len(recorded) == len(now):
        for i, (one, other) in enumerate(zip(recorded, now)):
            yield from differences(one, other, f"{path}[{i}]", may_vary)
    elif may_vary and (kind(recorded) == kind(now) or None in (recorded, now)):
        return
    elif recorded != now or kind(recorded) != kind(now):
        yield f"{path} was {recorded!r}, is {now!r}"


def compare_step(recorded, now):
    if recorded["status"] != now["status"]:
        yield f"exit status was {recorded['status']}, is {now['status']}: {now['stderr']}"
        return
    if recorded["status"] and recorded["stderr"] and not now["stderr"]:
        yield "says nothing about its failure"
    old, new = recorded["stdout"], now["stdout"]
    if not any(HEARTBEAT in line for line in old):
        new = [line for line in new if HEARTBEAT not in line]
    if not any(line.startswith(ADDED_MARKS) for line in old):
        new = [line for line in new if not line.startswith(ADDED_MARKS)]
    how = recorded.get("text", "same")
    if how == "any":
        if old and not new:
            yield "prints nothing"
    elif how == "lines":
        yield from (f"does not print {line!r}" for line in old if line not in new)
    elif len(old) != len(new):
        yield f"printed {len(old)} lines, prints {len(new)}: {new[:20]}"
    else:
        for one, other in zip(old, new):
            before, after = as_json(one), as_json(other)
            if before is not None and after is not None:
                yield from differences(before, after, may_vary=how == "types")
            elif one != other:
                yield f"printed {one!r}, prints {other!r}"


def expect_same(recorded, now):
    """Failure with every difference."""
    found = [
        f"{one['run']}\n      {difference}"
        for one, other in zip(recorded, now)
        for difference in compare_step(one, other)
    ]
    expect(not found, "a script of that day stumbles:\n    " + "\n    ".join(found))
