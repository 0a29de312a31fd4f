#!/usr/bin/env python3
"""Alarms: each row of the table is raised somewhere, and has an entry in the manual that says what
happened and what to do. Each entry has a row."""

import re

import tidy

TABLE = "proto/model/cluster/alarm.h"
DOCUMENT = "docs/alarms.md"
FOLDERS = ("replication/", "server/")

ROW = re.compile(r'\bROW\((ALARM_\w+), "([a-z0-9_]+)"\)')
RAISED = re.compile(r"\balarm_raise\(\s*[^,()]+,\s*(ALARM_\w+)")
HEADING = re.compile(r"^## `([a-z0-9_]+)`$", re.MULTILINE)
WHOLE = re.compile(r"\s*[A-Z].*?\n\n\*Do:\* ", re.DOTALL)


def raised_kinds(root):
    sources = [path for path in tidy.files(root, ".c") if path.startswith(FOLDERS)]
    return {kind for path in sources for kind in RAISED.findall(tidy.read(root, path))}


def check(root):
    rows = ROW.findall(tidy.read(root, TABLE))
    raised = raised_kinds(root)
    document = tidy.read(root, DOCUMENT)
    sections = HEADING.split(document)[1:]
    texts = dict(zip(sections[::2], sections[1::2]))
    found = []
    for kind, code in rows:
        if kind != "ALARM_" + code.upper():
            found.append(f"{TABLE}: {kind} is not named after its code {code}")
        if kind not in raised:
            found.append(f"{TABLE}: {kind} is raised nowhere")
        if code not in texts:
            found.append(f"{DOCUMENT}: no heading for the alarm {code}")
    for code, text in texts.items():
        if code not in dict(rows).values():
            found.append(f"{DOCUMENT}: the alarm {code} has no row in {TABLE}")
        if not WHOLE.match(text):
            found.append(f"{DOCUMENT}: {code} lacks what happened, or what to do (*Do:*)")
    names = HEADING.findall(document)
    if names != sorted(set(names)):
        found.append(f"{DOCUMENT}: alarms are not in alphabetical order, or twice")
    return found


SECTION = "## `bad`\n\nIt went bad.\n\n*Do:* mend it.\n"
SAMPLE = {
    TABLE: 'ROW(ALARM_BAD, "bad")\n',
    "replication/a.c": 'alarm_raise(set, ALARM_BAD, 1, "text");\n',
    DOCUMENT: SECTION,
}
BAD = [
    ("an alarm without a heading", {**SAMPLE, DOCUMENT: ""}),
    ("a heading without an alarm", {**SAMPLE, DOCUMENT: SECTION + SECTION.replace("bad", "good")}),
    (
        "a heading without an explanation",
        {**SAMPLE, DOCUMENT: SECTION.replace("It went bad.\n\n", "")},
    ),
    ("a heading without a remedy", {**SAMPLE, DOCUMENT: SECTION.replace("*Do:* ", "")}),
    ("an alarm that is never raised", {**SAMPLE, "replication/a.c": ""}),
    (
        "a code that differs from its kind",
        {**SAMPLE, TABLE: 'ROW(ALARM_BAD, "odd")\n', DOCUMENT: SECTION.replace("bad", "odd")},
    ),
]
GOOD = [("a documented alarm", SAMPLE)]

if __name__ == "__main__":
    tidy.run("alarms", check, BAD, GOOD)
