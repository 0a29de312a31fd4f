#!/usr/bin/env python3
"""Files that call each other in a circle can only be understood together: circles may only shrink.

A .c file calls another one of its top folder by the name of a function, or through a pointer: a
member, `x->ended(...)`, for which the other file registers a function (`.ended = f`), or an
argument, `watch(x, f)`, that `watch` calls.
"""

import re
from collections.abc import Iterable, Iterator

import tidy

# Lines of the largest circle of each top folder, rounded up: by name alone, and also through
# pointers. Lower them whenever you can.
LINES_MAX = {
    "client": (1200, 1200),
    "client-cli": (0, 1900),
    "proto": (0, 0),
    "replication": (1400, 1400),
    "server": (3850, 4000),
    "storage": (900, 1500),
}
SLACK = 200  # a circle this much smaller than its limit lowers the limit
# argp calls back into a command; command_parse.c only passes those calls on.
LIBRARY_CALLBACKS = {"set", "operand"}

Calls = dict[str, dict[str, set[str]]]  # caller -> called file -> functions

DEFINITION = re.compile(r"^(static\s)?[A-Za-z_][\w \t*]*?\b(\w+)\([^;{}]*\)\s*\{", re.MULTILINE)
CALL = re.compile(r"(?<![\w.>])([A-Za-z_]\w*)\s*\(")
MEMBER_CALL = re.compile(r"(?:->|\.)\s*(\w+)\s*\(")
REGISTERED = re.compile(r"(?:->|\.)\s*(\w+)\s*=\s*&?(\w+)\s*[,;}]")
ARGUMENT = re.compile(r"[(,]\s*&?(\w+)\s*(?=[,)])")


class Source:
    """What one .c file defines, calls and hands to others."""

    def __init__(self, text: str) -> None:
        self.lines = text.count("\n")
        text = tidy.c_without_comments(text)
        definitions = DEFINITION.findall(re.sub(r"PRINTF_LIKE\(.*?\)", "", text))
        own = {name for _, name in definitions}
        self.public = {name for static, name in definitions if not static}
        self.called = set(CALL.findall(text)) - own  # a static function hides another file's
        self.members_called = set(MEMBER_CALL.findall(text))
        if "argp_parse" in self.called:
            self.members_called -= LIBRARY_CALLBACKS
        self.registered = {pair for pair in REGISTERED.findall(text) if pair[1] in own}
        self.passed = {
            (taker_of(text, match.start()), match[1])
            for match in ARGUMENT.finditer(text)
            if match[1] in own
        }


def taker_of(text: str, position: int) -> str:
    """The function whose arguments hold the bracket or comma at this position."""
    depth = 0
    for i in range(position, -1, -1):
        if text[i] == ")":
            depth += 1
        elif text[i] == "(" and depth:
            depth -= 1
        elif text[i] == "(":
            name = re.search(r"\w*$", text[max(0, i - 80) : i])
            return name[0] if name else ""
        elif text[i] in ";{}":
            break
    return ""


def edges(sources: dict[str, Source], by_name: bool) -> Iterator[tuple[str, str, str]]:
    """(caller, called file, function) within one folder."""
    homes = {name: path for path, source in sources.items() for name in source.public}
    for path, source in sources.items():
        for name in source.called & homes.keys():
            yield path, homes[name], f"{name}()"
        if by_name:
            continue
        for taker, name in source.passed:
            if taker in homes:
                yield homes[taker], path, f"{name}(), which {taker}() is given"
        for member, name in source.registered:
            for caller, other in sources.items():
                if member in other.members_called:
                    yield caller, path, f"{name}() as ->{member}()"


def calls_between(sources: dict[str, Source], by_name: bool = False) -> Calls:
    calls: Calls = {path: {} for path in sources}
    for caller, called, function in edges(sources, by_name):
        if caller != called:
            calls[caller].setdefault(called, set()).add(function)
    return calls


def circles(calls: Calls) -> Iterator[list[str]]:
    """The strongly connected parts, by Tarjan's algorithm."""
    low: dict[str, int] = {}
    stack: list[str] = []

    def visit(path: str) -> Iterator[list[str]]:
        order = low[path] = len(low)
        stack.append(path)
        for called in calls[path]:
            if called not in low:
                yield from visit(called)
            if called in stack:
                low[path] = min(low[path], low[called])
        if low[path] == order:
            start = stack.index(path)
            yield stack[start:]
            del stack[start:]

    for path in calls:
        if path not in low:
            yield from visit(path)


def largest(sources: dict[str, Source], calls: Calls) -> tuple[int, list[str]]:
    """The circle with the most lines: (lines, files)."""
    found = (circle for circle in circles(calls) if len(circle) > 1)
    return max(((lines_of(sources, circle), sorted(circle)) for circle in found), default=(0, []))


def lines_of(sources: dict[str, Source], circle: Iterable[str]) -> int:
    return sum(sources[path].lines for path in circle)


def closing(sources: dict[str, Source], calls: Calls, circle: list[str]) -> list[str]:
    """The calls without which the circle would be smallest, best first."""
    found = []
    inside = {path: {to: calls[path][to] for to in calls[path] if to in circle} for path in circle}
    for path in circle:
        for called, functions in list(inside[path].items()):
            del inside[path][called]
            found.append((largest(sources, inside)[0], path, called, functions))
            inside[path][called] = functions
    found.sort(key=lambda row: (row[0], len(row[3])))
    return [
        f"  {lines} lines if {path} did not call {called}: {', '.join(sorted(functions))}"
        for lines, path, called, functions in found[:8]
    ]


def check_folder(folder: str, sources: dict[str, Source], by_name: bool, limit: int) -> list[str]:
    calls = calls_between(sources, by_name)
    lines, circle = largest(sources, calls)
    how = "by name" if by_name else "by name or through pointers"
    if lines > limit:
        return [
            f"{folder}: {len(circle)} files with {lines} lines call each other {how},",
            f"  at most {limit} are allowed. Turn a call round, or shorten the files:",
        ] + closing(sources, calls, circle)
    if sources and lines <= limit - SLACK:
        return [f"{folder}: {lines} lines call each other {how}: lower the limit of {limit}"]
    return []


def check(root: str) -> list[str]:
    found = []
    for folder, (by_name, in_all) in LINES_MAX.items():
        paths = [path for path in tidy.files(root, ".c") if path.startswith(folder + "/")]
        sources = {path: Source(tidy.read(root, path)) for path in paths}
        found += check_folder(folder, sources, True, by_name)
        found += check_folder(folder, sources, False, in_all)
    return found


# Bodies of the functions a and b, each in a file of its own.
def pair(a: str, b: str) -> dict[str, str]:
    static = "static void f(void)\n{\n}\n"
    return {
        "proto/a.c": f"{static}void a(void)\n{{\n    {a}\n}}\n",
        "proto/b.c": f"{static}void b(struct c *c, void (*d)(void))\n{{\n    {b}\n}}\n",
    }


BAD = [
    ("two files that call each other", pair("b();", "a();")),
    ("a function that is registered in a struct", pair("b(&(struct c){.e = f});", "c->e();")),
    ("a function that is given as an argument", pair("b(g(1), f);", "d();")),
]
GOOD = [
    ("calls in one direction", pair("b(); f();", "f();")),
    ("a member that is called like a function", pair("b();", "c->a();")),
]

if __name__ == "__main__":
    tidy.run("circles", check, BAD, GOOD)
