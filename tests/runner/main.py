"""Installs missing packages, builds, and runs the tests: the quick parts, or the parts named.

The last line is "N passed, N failed".
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import dataclasses
import fnmatch
import json
import pathlib
import signal
import subprocess
import sys

import durations
import rotation
from arm import ARM
from builds import CORES, PLAIN, ROOT, Build
from jobs import Job, Result, run_jobs
from parts import PARTS, QUICK, REGULAR, ROTATING, jobs_of
from summary import Verdict, has_verdict, outcomes_of, summarize

ALLOWED_SKIPS = pathlib.Path(__file__).with_name("allowed_skips.txt")
RESULTS = PLAIN.directory / "results.jsonl"


def parse_options() -> argparse.Namespace:
    groups = {"quick parts": QUICK, "CI adds": REGULAR, "rotating in CI": ROTATING}
    parser = argparse.ArgumentParser(
        prog="tests/run",
        usage="%(prog)s [OPTION...] [PART...]",
        description=__doc__,
        epilog="\n".join(
            f"{title}:\n" + "".join(f"  {name:14}{part.summary}\n" for name, part in parts.items())
            for title, parts in groups.items()
        ),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("parts", nargs="*", help=argparse.SUPPRESS)
    add("--all", action="store_true", help="run every test of every part")
    add("--ci", action="store_true", help="run the tests that CI runs next on this machine")
    add("--share", type=int, choices=rotation.SHARES, help="take this share of the rotating parts")
    add("--rotate", action="store_true", help="if --ci passes, let the next run take another share")
    add("--only", action="append", metavar="GLOB", help="only these jobs, such as '*-links'")
    add("--list", action="store_true", help="print the jobs instead of running them")
    add("--continue", action="store_true", dest="resume", help="keep the last run's passed jobs")
    add("--record", action="store_true", help="update tests/runner/durations.tsv")
    add("--no-install", action="store_true", help="do not look for missing packages")
    add("--stop", action="store_true", help="stop at the first failure")
    add("--keep-going", action="store_false", dest="stop", help="do not (the default)")
    options = parser.parse_intermixed_args()
    if unknown := [part for part in options.parts if part not in PARTS]:
        parser.error(f"unknown part {unknown[0]}; the parts are: {' '.join(PARTS)}")
    if options.all and options.share:
        parser.error("--all runs every share; leave out --all or --share")
    if options.rotate and (not options.ci or options.all or options.parts or options.only):
        parser.error("--rotate needs --ci, without --all, --only or parts")
    if options.all or not options.parts:
        options.parts = list(PARTS if options.all or options.ci or options.share else QUICK)
    return options


def find_jobs(options: argparse.Namespace) -> list[Job]:
    names = [name for name in PARTS if name in options.parts]
    if options.share not in (None, rotation.ARM_SHARE):  # configuring it downloads packages
        names = [name for name in names if PARTS[name].build != ARM]
    for build in dict.fromkeys([PLAIN, *(PARTS[name].build for name in names)]):
        build.configure()
    jobs = [job for name in names for job in jobs_of(name)]
    assert {job.part for job in jobs} == set(names), "a part has no tests"
    assert len({job.name for job in jobs}) == len(jobs), "two tests have the same name"
    durations.estimate(jobs)
    return jobs


def choose_jobs(jobs: list[Job], options: argparse.Namespace) -> list[Job]:
    if options.share:
        print(f"== share {options.share} of {len(rotation.SHARES)}")
    return [
        job
        for job in jobs
        if (job.part not in ROTATING or options.share in (None, rotation.share_of(job)))
        and any(fnmatch.fnmatchcase(job.name, pattern) for pattern in options.only or ["*"])
    ]


def compile_for(jobs: list[Job]) -> None:
    targets: dict[Build, set[str]] = collections.defaultdict(set)
    for job in jobs:
        targets[PLAIN].update(job.plain_targets)
        targets[PARTS[job.part].build].update(job.targets)
    for build, names in targets.items():
        if names:
            build.compile(sorted(names))
    rotating = [job for job in jobs if job.part in ROTATING and PARTS[job.part].build != ARM]
    if any(job.test.startswith("integration-") for job in rotating):
        print("== build the last release")
        subprocess.run([sys.executable, "tests/integration/harness/released.py"], check=True)
    if languages := sorted({job.language for job in jobs if job.language}):
        print(f"== prepare {', '.join(languages)}")
        command = [sys.executable, "-m", "harness.toolchains", *languages]
        subprocess.run(command, cwd=ROOT / "tests/integration", check=True)
    subprocess.run(["sync", "-f", ROOT])  # or the nodes' first syncs wait for the new files


def list_tree() -> bytes:
    """The path of each file, with the time of its last change."""
    ignored = "( -path ./build* -o -name .git -o -name node_modules -o -name __pycache__ )"
    command = ["find", ".", *ignored.split(), "-prune", "-o", "!", "-type", "d"]
    listing = subprocess.check_output([*command, "-printf", r"%p %C@\n"], cwd=ROOT)
    return b"\n".join(sorted(listing.splitlines()))


def prepare_log(keeps_results: bool) -> None:
    """Empties the log, unless its results are wanted and no file of the tree has changed since."""
    stamp, tree = RESULTS.with_suffix(".started"), list_tree()
    if keeps_results and stamp.exists():
        if stamp.read_bytes() == tree:
            return
        print("== files have changed since the last run, so its results are not kept")
    RESULTS.write_text("")
    stamp.write_bytes(tree)


def passed_before(jobs: list[Job]) -> list[Result]:
    lines = RESULTS.read_text().split("\n")[:-1]
    latest = {fields["name"]: Result(**fields) for fields in map(json.loads, lines)}
    results = [latest[job.name] for job in jobs if job.name in latest]
    return [r for r in results if all(each.verdict == Verdict.PASSED for each in outcomes_of(r))]


def run_and_log(jobs: list[Job], stops_at_failure: bool) -> list[Result]:
    print(f"== run {len(jobs)} jobs; their whole output goes to {RESULTS.relative_to(ROOT)}")
    results = []
    with RESULTS.open("a") as log, contextlib.closing(run_jobs(jobs, CORES)) as ended:
        for result in ended:
            results.append(result)
            print(json.dumps(dataclasses.asdict(result)), file=log, flush=True)
            has_failed = has_verdict(result, Verdict.FAILED)
            word = "FAILED" if has_failed else "ok"
            print(f"{len(results):4}/{len(jobs)} {word:6} {result.seconds:6.1f} s  {result.name}")
            if has_failed and stops_at_failure:
                break
    return results


def run(options: argparse.Namespace) -> bool:
    """Returns whether the tests have passed. Raises CalledProcessError if they cannot start."""
    if not options.no_install:
        is_quick = set(options.parts) <= set(QUICK)
        level = "--quick-tests" if is_quick else "--tests"
        subprocess.run(["deploy/install-deps", level], check=True)
    if options.ci and not options.all:
        options.share = options.share or rotation.current_share()
    all_jobs = find_jobs(options)
    jobs = choose_jobs(all_jobs, options)
    if not jobs:
        sys.exit(f"tests/run: no job of {', '.join(options.parts)} matches; see --list and --all")
    if options.list:
        print("\n".join(job.name for job in jobs))
        return True
    prepare_log(options.resume)
    results = passed_before(jobs)
    kept = {result.name for result in results}
    jobs = [job for job in jobs if job.name not in kept]
    compile_for(jobs)
    results += run_and_log(jobs, options.stop)
    if options.record:
        durations.record(all_jobs, (r for r in results if not has_verdict(r, Verdict.FAILED)))
    allowed_skips = ALLOWED_SKIPS.read_text().splitlines() if options.ci else ["*"]
    text, has_passed = summarize(results, allowed_skips)
    if has_passed and options.rotate:
        rotation.set_current_share(options.share + 1)
    print(f"\n{text}")
    return has_passed


def main() -> int:
    options = parse_options()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # under nohup
            signal.signal(number, signal.default_int_handler)
    try:
        return 0 if run(options) else 1
    except subprocess.CalledProcessError as error:
        print(f"{error.stdout or ''}{error.stderr or ''}failed: {' '.join(error.cmd[:3])}")
    except FileNotFoundError as error:
        print(f"failed: {error.filename} is missing; run deploy/install-deps --tests")
    except KeyboardInterrupt:
        print("\nfailed: interrupted; --continue runs the remaining jobs")
    print("0 passed, 1 failed")
    return 1


if __name__ == "__main__":
    sys.exit(main())
