"""The recorded costs of jobs. They order the queue, and decide how many jobs run at once."""

from __future__ import annotations

import pathlib
from collections.abc import Iterable
from typing import NamedTuple

from jobs import Job, Result

FILE = pathlib.Path(__file__).with_name("durations.tsv")
HEADER = "# seconds, processor seconds, job. Written by tests/run --record; short jobs are omitted."
SECONDS_MIN = 5


class Duration(NamedTuple):
    seconds: int
    processor_seconds: int


def load() -> dict[str, Duration]:
    rows = (line.split("\t") for line in FILE.read_text().splitlines()[1:])
    return {name: Duration(int(seconds), int(processor)) for seconds, processor, name in rows}


def estimate(jobs: Iterable[Job]) -> None:
    """Sets the expected time and cores of each job, from its record, or its sanitized run's."""
    table = load()
    for job in jobs:
        if duration := table.get(job.name):
            job.expected_seconds = duration.seconds
            # A record from a busy machine understates the demand, so it lowers no job far.
            job.cores = max(min(job.cores, 1 / 2), duration.processor_seconds / duration.seconds)
        elif sanitized := table.get(f"asan/{job.test}"):
            job.expected_seconds = sanitized.seconds / 2
        else:  # it may be long, and an early start of a short job costs little
            job.expected_seconds = job.timeout_seconds


def record(jobs: Iterable[Job], results: Iterable[Result]) -> None:
    """Stores the costs of the results. `jobs` has whole parts, whose former jobs are dropped."""
    known = {job.name: job for job in jobs}
    parts = {job.part for job in known.values()}
    table = {n: d for n, d in load().items() if n in known or n.partition("/")[0] not in parts}
    for result in results:
        seconds = result.processor_seconds if known[result.name].is_background else result.seconds
        table[result.name] = Duration(round(seconds), round(result.processor_seconds))
    rows = [
        f"{seconds}\t{processor_seconds}\t{name}"
        for name, (seconds, processor_seconds) in sorted(table.items())
        if seconds >= SECONDS_MIN
    ]
    FILE.write_text("\n".join([HEADER, *rows, ""]))
