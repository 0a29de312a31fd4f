"""Reads an archive in a directory as any other program would, and checks its rules."""

import glob
import gzip
import json
import os

from harness.weir_test import expect, expect_equal, wait_until

LIMIT = 60  # seconds, for a machine that stalls
NO_ERASURES = b'{"mark":"erasures","type":"none"}\n'  # a pipe with it is imported as it comes


def keys(archive):
    """The numbered files, in their order."""
    paths = glob.glob(os.path.join(archive, "day=*", "*.json.gz"))
    return sorted(os.path.relpath(path, archive) for path in paths)


def parse(compressed):
    return [json.loads(line) for line in gzip.decompress(compressed).splitlines()]


def lines_of(archive, key):
    with open(os.path.join(archive, key), "rb") as file:
        return parse(file.read())


def all_lines(archive):
    return [line for key in keys(archive) for line in lines_of(archive, key)]


def check_chain(files):
    """`files` maps keys to lines. Each file is named by the one before it, and begins at its
    cursor. Returns the events, none of which occurs twice."""
    events = []
    before = files["_start"]
    for number, key in enumerate(sorted(set(files) - {"_start"}), 1):
        lines = files[key]
        expect_equal(key, f"{before[-2]['at']}/{number:010}.json.gz", "the name of the next file")
        first = next(line for line in lines if line.get("mark") == "cursor")
        expect_equal(first["cursor"], before[-1]["cursor"], f"the first cursor of {key}")
        expect_equal([line.get("mark") for line in lines[-2:]], ["next", "end"], "the last marks")
        events += [line for line in lines if "id" in line]
        before = lines
    expect(len({event["id"] for event in events}) == len(events), "an event occurs twice")
    return events


def events_of(archive):
    # A listing beside a writer can lack a file, but not one that an earlier listing has passed.
    last = max(keys(archive), default="")
    names = ["_start"] + [key for key in keys(archive) if key <= last]
    return check_chain({key: lines_of(archive, key) for key in names})


def wait_archived(archive, count):
    def has_all():
        return keys(archive) and len(events_of(archive)) >= count

    wait_until(has_all, f"{count} events in the archive", LIMIT)
    return events_of(archive)


def data_of(events):
    return [event["data"] for event in events]
