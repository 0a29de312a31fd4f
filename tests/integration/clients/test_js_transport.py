#!/usr/bin/env python3
"""Runs js_transport_checks.mjs with the system's Node.js, and all checks with old and new ones."""

import fcntl
import os
import shutil
from pathlib import Path

from harness.certificates import Authority
from harness.weir_test import (
    BUILD,
    ROOT,
    Process,
    Server,
    Skip,
    expect_equal,
    free_port,
    main,
    slow_test,
    test,
)

HERE = Path(__file__).parent
# The versions of Node.js, each with a version of undici that its fetch can use.
UNDICI = {"18": "6.21.3", "20": "6.21.3", "26": "8.14.1"}

WITH_PROXY_FROM_ENVIRONMENT = """
const { Weir } = await import(process.argv[1]);
const { once } = await import("node:events");
const proxy = (await import("node:net")).createServer(async (socket) => {
  console.log(String(await once(socket, "data")).includes(new URL(process.argv[2]).host));
  process.exit();
});
await once(proxy.listen(new URL(process.env.http_proxy).port, "127.0.0.1"), "listening");
await new Weir(process.argv[2]).produce("/a", "x");
process.exit(1);
"""


def run(*command: str | Path, env: dict[str, str] | None = None, seconds: int = 90) -> list[str]:
    return finish(Process([str(word) for word in command], env=env), seconds)


def finish(process: Process, seconds: int) -> list[str]:
    status = process.wait(seconds)
    expect_equal(status, 0, f"exit after:\n{process.stdout.text()}{process.stderr.text()}")
    return list(process.stdout.lines())


def install(version: str) -> Path:
    """Returns a folder with bin/node and node_modules/undici."""
    prefix = Path(ROOT, "build-nodejs", f"{version}-undici-{UNDICI[version]}")
    with Path(__file__).open("rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / ".installed").exists():
            if not shutil.which("micromamba"):
                raise Skip(f"micromamba is not installed, so there is no Node.js {version}")
            shutil.rmtree(prefix, ignore_errors=True)
            source = ["--override-channels", "--channel", "conda-forge", f"nodejs={version}"]
            run("micromamba", "create", "--yes", "--prefix", prefix, *source, seconds=300)
            quiet = ["--ignore-scripts", "--no-audit", "--no-fund"]
            run("npm", "install", "--prefix", prefix, *quiet, f"undici@{UNDICI[version]}")
            (prefix / ".installed").touch()
    return prefix


def run_checks(folder: str, node: str | Path, *undici: Path) -> str:
    """Returns the URL of the node that the checks have used."""
    authority = Authority(os.path.join(folder, "authority"))
    authority.sign("node", "IP:127.0.0.1")
    url = f"http://127.0.0.1:{Server(folder).port}"
    for mode in ("direct", "fetch"):
        printed = run(node, HERE / "js_transport_checks.mjs", mode, url, authority.folder, *undici)
        expect_equal(printed[-1], "passed", f"the last line with {mode}")
    return url


def check_version(folder: str, version: str) -> tuple[Path, str]:
    prefix = install(version)
    node = prefix / "bin" / "node"
    return node, run_checks(folder, node, prefix / "node_modules" / "undici")


@test
def the_package_behaves_the_same_without_fetch(folder: str) -> None:
    run_checks(folder, "node")


@slow_test
def the_oldest_and_the_newest_node_pass_all_checks(folder: str) -> None:
    """The four runs overlap, because they mostly wait."""
    programs = [install(version) / "bin" for version in (min(UNDICI), max(UNDICI))]
    env = {"WEIR_BUILD": BUILD, "WEIR_TESTS": "quick"}
    processes = [
        Process([str(HERE / name)], env=env | {"PATH": f"{first}:{os.environ['PATH']}"})
        for first in programs
        for name in ("test_js_package.py", "test_js_jobs.py")
    ]
    for process in processes:
        finish(process, 600)


@slow_test
def node_18_keeps_its_dispatchers(folder: str) -> None:
    check_version(folder, "18")


@slow_test
def node_20_keeps_its_dispatchers(folder: str) -> None:
    check_version(folder, "20")


@slow_test
def node_26_keeps_its_dispatchers_and_the_proxy_of_its_environment(folder: str) -> None:
    node, url = check_version(folder, "26")
    proxy = f"http://127.0.0.1:{free_port()}"
    env = {"NODE_USE_ENV_PROXY": "1", "http_proxy": proxy, "no_proxy": "", "NO_PROXY": ""}
    program = ["--input-type=module", "-e", WITH_PROXY_FROM_ENVIRONMENT]
    printed = run(node, *program, Path(ROOT, "clients/js/src/index.js"), url, env=env)
    expect_equal(printed, ["true"], "whether the proxy was asked for the node")


if __name__ == "__main__":
    main()
