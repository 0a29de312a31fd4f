#!/usr/bin/env python3
"""The page of measurements: each ratio follows from its printed figures, only losses are bold, and
no commit is named. A package's range covers all its runs, which must be from two days. The README's
headline has the page's figures. Each script finds exactly one place for its figures."""

import csv
import os
import re
import sys

import tidy

sys.path.append(os.path.join(tidy.ROOT, "tests", "bench"))

import page_figures

PAGE, RECORD, README = "docs/performance.md", "docs/performance.tsv", "README.md"
SCRIPTS = "summary", "packages", "mqtt"

FIGURE = r"(\d[\d,.]*)"
RATIO = r" \((\*\*)?([\d.]+)(?:\*\*)?\)"
BESIDE = re.compile(FIGURE + RATIO)  # in another system's column
PAIR = re.compile(f"{FIGURE} / {FIGURE}{RATIO}")  # weir's rate and the other's, in one cell
END = re.compile(rf"(\*\*)?{FIGURE}")  # of a range
COMMIT = re.compile(r"\b(?=\d*[a-f])(?=[a-f]*\d)[\da-f]{7,40}\b")
HEADLINE = re.compile(
    r"stores ([\d.]+) million events a second in bulk, and replays ([\d.]+) million\. "
    r"That is ([\d.]+) and ([\d.]+) times"
)


def number(text: str) -> float:
    return float(text.replace(",", ""))


def tables(page: str) -> list[list[list[str]]]:
    """Returns the cells of each table's rows, beginning with its head."""
    return [
        [[cell.strip() for cell in line[1:-1].split("|")] for line in table.splitlines()]
        for table in re.findall(r"(?m)(?:^\|.*\n)+", page)
    ]


def is_right(exact: float, bold: str | None, printed: str) -> bool:
    decimals = len(printed.partition(".")[2])
    return f"{exact:.{decimals}f}" == printed and bool(bold) == (float(printed) < 1)


def count_right_ratios(head: list[str], row: list[str], cell: str) -> int:
    if head[1] != "weir":
        pair = PAIR.fullmatch(cell)
        return int(bool(pair and is_right(number(pair[1]) / number(pair[2]), pair[3], pair[4])))
    power = 1 if row[0].endswith("/s]") else -1  # of a cost, less is better
    return sum(
        is_right((number(own) / number(other)) ** power, bold, ratio)
        for own, (other, bold, ratio) in zip(
            row[1].split(" / "), BESIDE.findall(cell), strict=False
        )
    )


def check_headline(readme: str, rows: dict[str, list[str]]) -> list[str]:
    """The table's first two systems are weir and the Redis that syncs."""
    found = [rows.get(f"{row} [events/s]") for row in ("bulk writes", "replay of these")]
    cells = [row for row in found if row]
    figures = [number(row[1]) / 1e6 for row in cells]
    figures += [float(ratio) for row in cells for _, _, ratio in BESIDE.findall(row[2])]
    stated = HEADLINE.search(" ".join(readme.split()))
    if stated and list(map(float, stated.groups())) == figures:
        return []
    return [f"{README}: the headline must have the millions and ratios {figures}, as in {PAGE}"]


def check_ranges(root: str, table: list[list[str]]) -> list[str]:
    """The table has all figures of the record, in the same order."""
    (_, _, *columns), *lines = csv.reader(tidy.read(root, RECORD).splitlines(), delimiter="\t")
    found = []
    for package, _, *cells in table[2:]:
        for column, cell in enumerate(cells, 2):
            runs = [line for line in lines if line[1] == package and line[column]]
            figures = [number(run[column]) for run in runs]
            is_repeated = len({run[0] for run in runs}) > 1
            ends = sorted({min(figures), max(figures)}) if is_repeated else []
            shown = [(number(text), bool(bold)) for bold, text in END.findall(cell)]
            if shown != [(end, end < 1) for end in ends]:
                found.append(f"{PAGE}: {RECORD} gives {package} {ends} for {columns[column - 2]}")
    return found


def check(root: str) -> list[str]:
    page = tidy.read(root, PAGE)
    found = [f"{PAGE}: names the commit {commit}" for commit in COMMIT.findall(page)]
    found += [
        f"{PAGE}: '{cell}' in the row '{row[0]}' does not follow from its figures"
        for head, *rows in tables(page)
        for row in rows
        for cell in row[1:]
        if count_right_ratios(head, row, cell) != len(re.findall(RATIO, cell))
    ]
    found += [
        f"{PAGE}: tests/bench/{script} must find exactly one pair of its markers"
        for script in SCRIPTS
        if len(page_figures.between_markers(script).findall(page)) != 1
    ]
    for table in tables(page):
        found += check_ranges(root, table) if table[0][:2] == ["weir / other", "other"] else []
    rows = {row[0]: row for table in tables(page) for row in table}
    return found + check_headline(tidy.read(root, README), rows)


MARKERS = "".join(f"<!-- tests/bench/{script} -->\nfigures\n<!-- end -->\n" for script in SCRIPTS)


def tree(more: str, bulk: str = "3.5", markers: str = MARKERS) -> dict[str, str]:
    return {
        PAGE: f"{markers}| Plain events | weir | Redis |\n|---|---|---|\n"
        "| bulk writes [events/s] | 3,500,000 | 350,000 (10) |\n"
        f"| replay of these [events/s] | 20,000,000 | 4,000,000 (5.0) |\n{more}\n",
        README: f"weir stores {bulk} million events a second in bulk, and replays 20 million.\n"
        "That is 10 and 5 times as many.",
    }


def ranges(cell: str, *runs: tuple[int, float]) -> dict[str, str]:
    lines = "".join(f"2027-01-0{day}\tGo\t{ratio}\n" for day, ratio in runs)
    table = f"\n| weir / other | other | 1 caller |\n|---|---|---|\n| Go | go-redis | {cell} |"
    return tree(table) | {RECORD: f"day\tpackage\tcaller\n{lines}"}


PACKAGES = "\n| weir / other | 1 caller |\n|---|---|\n| Go | "
BAD = [
    ("a wrong ratio", tree("| a [events/s] | 3,100 | 2,390 (1.2) |")),
    ("a cost that is taken for a rate", tree("| a [ms] | 4.0 | 2.0 (2.0) |")),
    ("a wrong ratio after a slash", tree("| a [jobs/s] | 4 / 2 | 2 (2.0) / 2 (2.0) |")),
    ("a loss that is not bold", tree("| a [events/s] | 1 | 2 (0.50) |")),
    ("a wrong ratio of a package", tree(PACKAGES + "300 / 100 (2.0) |")),
    ("a ratio without the other figure", tree(PACKAGES + "300 (2.0) |")),
    ("a range of one day", ranges("1.1 to 1.2", (1, 1.1), (1, 1.2))),
    ("a range without the worst run", ranges("1.1 to 1.2", (1, 1.1), (2, 1.2), (3, 0.6))),
    ("a range whose loss is not bold", ranges("0.6 to 1.2", (1, 0.6), (2, 1.2))),
    ("a commit", tree("This is commit 5a63a579.")),
    ("an old headline", tree("", bulk="3.9")),
    ("a lost part", tree("", markers=MARKERS.replace("packages", "other"))),
    ("a part without its end", tree("", markers=MARKERS.replace("<!-- end -->", "", 1))),
]
GOOD = [
    ("costs on two file systems", tree("| a [ms] | 4 / 5 | 2 (**0.50**) / 10 (2.0) |")),
    ("a package's pair", tree(PACKAGES + "100 / 300 (**0.33**) |")),
    ("a range of two days", ranges("**0.6** to 1.2", (1, 1.2), (1, 0.9), (2, 0.6))),
    ("no figure after one day", ranges("", (1, 1.2))),
    ("parts that are still empty", tree("", markers=MARKERS.replace("figures\n", ""))),
]

if __name__ == "__main__":
    tidy.run("performance", check, BAD, GOOD)
