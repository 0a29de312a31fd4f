"""Keeps the figures of each published run of `packages`, and gives their ranges.

The record is a file of tab-separated values, with a line for each package of a run. A figure is the
ratio of weir's rate to the other client's, or the memory in MiB, or empty if not measured.
"""

import csv
import pathlib

Line = dict[str, str]  # day, weir's version, machine, package, and the figures by column


def add(record: pathlib.Path, columns: list[str], lines: list[Line]) -> list[Line]:
    """Returns the whole record."""
    if record.exists():
        lines = [*csv.DictReader(record.read_text("utf-8").splitlines(), delimiter="\t"), *lines]
    with open(record, "w", encoding="utf-8") as file:
        fields = ["day", "package", *columns, "weir", "machine"]
        writer = csv.DictWriter(file, fields, delimiter="\t", lineterminator="\n")
        writer.writeheader()
        writer.writerows(lines)
    return lines


def format_range(lines: list[Line], package: str, column: str) -> str:
    """Is empty until the figure has been measured on two days."""
    found = [line for line in lines if line["package"] == package and line.get(column)]
    if len({line["day"] for line in found}) < 2:
        return ""
    figures = sorted((line[column] for line in found), key=float)
    ends = dict.fromkeys((figures[0], figures[-1]))
    return "\N{EN DASH}".join(f"**{end}**" if float(end) < 1 else end for end in ends)
