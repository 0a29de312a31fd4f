#!/usr/bin/env python3
"""The HTTP tests pass with llhttp too, on a system whose build uses http-parser.

Only parser.c sees the library. It is compiled against Debian 13's llhttp, and linked into copies of
the server, the unit tests and the fuzzer.
"""

import fcntl
import os
import pathlib
import shlex
import shutil
import subprocess
import sys

from harness.weir_test import (
    BUILD,
    ENVIRONMENT,
    REDUCED,
    ROOT,
    Skip,
    expect,
    expect_all_passed,
    main,
    slow_test,
)

PACKAGE = pathlib.Path(ROOT, "build-llhttp", "libllhttp-dev.deb")
KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
PARSER = "server/libweir-server-frontend.a.p/frontend_http_parser.c.o"
UNIT_TESTS = ("parser", "http", "gate", "produce", "read")
FUZZER = "tests/fuzz/fuzz_http"
# Of a long file, only the tests with these words run.
CHOSEN_TESTS = {"test_http_bad_days.py": ("refused", "pipelined", "random_bytes", "utf8")}


def call(*command, cwd=BUILD, **env):
    ended = subprocess.run(
        command, cwd=cwd, env=ENVIRONMENT | env, capture_output=True, text=True, timeout=300
    )
    expect(ended.returncode == 0, f"{command[:3]} has failed:\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def download_package(folder):
    """Uses the system's mirror, but separate package lists, and installs nothing."""
    asking = ("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian")
    mirrors = call(*asking).split() if shutil.which("apt-get") else []
    if not mirrors:
        raise Skip("apt knows no mirror of Debian, so there is no llhttp")
    (folder / "lists" / "partial").mkdir(parents=True)
    (folder / "sources.list").write_text(
        f"deb [signed-by={KEYS} target=Packages] {mirrors[0]} trixie main\n"
    )
    (folder / "apt.conf").write_text(
        f'Dir::Etc::SourceList "{folder}/sources.list"; Dir::Etc::SourceParts "-";\n'
        f'Dir::State::Lists "{folder}/lists"; Dir::Cache "{folder}";\n'
        "#clear APT::Update;\n"  # its hooks change the system's caches
    )
    call("apt-get", "-c", "apt.conf", "update", "--error-on=any", cwd=folder)
    call("apt-get", "-c", "apt.conf", "download", PACKAGE.stem, cwd=folder)
    PACKAGE.parent.mkdir(exist_ok=True)
    os.replace(shutil.copy(next(folder.glob("*.deb")), PACKAGE.parent), PACKAGE)


def command_of(target):
    return shlex.split(call("ninja", "-t", "commands", "-s", target))


def rebuild(target, folder, *arguments):
    """Repeats the last step of a target with more arguments, and returns its path in the folder."""
    command, output = command_of(target), folder / target
    output.parent.mkdir(parents=True, exist_ok=True)
    if "-MF" in command:
        command[command.index("-MF") + 1] = f"{output}.d"
    at = command.index("-o")
    command[at : at + 2] = [*arguments, "-o", output]
    call(*(word for word in command if word != "-lhttp_parser"))
    return output


def compile_parser(folder: pathlib.Path) -> list[pathlib.Path]:
    """Returns the objects that replace http-parser in a program."""
    if "-DHAVE_LLHTTP" in command_of(PARSER):
        raise Skip("this build uses llhttp already")
    with open(__file__, "rb") as lock:  # the tests of all builds share the package
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not PACKAGE.exists():
            download_package(folder / "apt")
    call("dpkg-deb", "--extract", PACKAGE, folder)
    parser = rebuild(PARSER, folder, "-DHAVE_LLHTTP", f"-I{folder}/usr/include")
    return [parser, next(folder.glob("usr/lib/*/libllhttp.a"))]


@slow_test
def the_unit_tests_and_the_corpus_pass_with_llhttp(path: str) -> None:
    folder = pathlib.Path(path)
    objects = compile_parser(folder)
    for name in UNIT_TESTS:
        program = rebuild(f"tests/unit/test_server_frontend_http_{name}", folder, *objects)
        expect_all_passed(call(program, cwd=folder), program.name)
    fuzzer = rebuild(FUZZER, folder, *objects)
    corpus = pathlib.Path(ROOT, "tests", "fuzz", "corpus", "http")
    if "-fsanitize=fuzzer" in command_of(FUZZER):
        call(fuzzer, *corpus.iterdir(), cwd=folder)  # libFuzzer runs each named file once
    else:
        expect_all_passed(call(fuzzer, corpus, cwd=folder), fuzzer.name)


@slow_test
def the_http_tests_pass_with_llhttp(path: str) -> None:
    if REDUCED:
        raise Skip("under sanitizers, only the unit tests and the corpus run with llhttp")
    folder = pathlib.Path(path)
    server = rebuild("server/weir-server", folder, *compile_parser(folder))
    expect(b"http_parser_execute" not in server.read_bytes(), "the server still uses http-parser")
    (folder / "client-cli").symlink_to(pathlib.Path(BUILD, "client-cli"))
    for file in sorted(pathlib.Path(__file__).resolve().parent.glob("test_http_*.py")):
        command = sys.executable, "-B", file, *CHOSEN_TESTS.get(file.name, ())
        expect_all_passed(call(*command, WEIR_BUILD=path, WEIR_TESTS="quick"), file.name)


main()
