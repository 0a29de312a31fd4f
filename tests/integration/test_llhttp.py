#!/usr/bin/env python3
"""The HTTP tests pass with llhttp too, on a system whose build uses http-parser.

Only parser.c sees the library. It is compiled against Debian 13's llhttp, and linked into copies of
the server and the unit tests.
"""

import os
import pathlib
import shlex
import shutil
import subprocess
import sys

from weir_test import BUILD, ENVIRONMENT, REDUCED, ROOT, Skip, expect, main, slow_test

PACKAGE = pathlib.Path(ROOT, "build-llhttp", "libllhttp-dev.deb")
KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
PARSER = "server/libweir-server-frontend.a.p/frontend_http_parser.c.o"
UNIT_TESTS = ("parser", "http", "gate", "produce", "read")
INTEGRATION_TESTS = {  # with words that select some tests of the file
    "http_produce": (),
    "http_read": (),
    "http_gate": (),
    "http_bad_days": ("refused", "pipelined", "random_bytes", "utf8"),
}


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


@slow_test
def the_http_tests_pass_with_llhttp(folder):
    if REDUCED:
        raise Skip("llhttp is tested without sanitizers")
    if "-DHAVE_LLHTTP" in command_of(PARSER):
        raise Skip("this build uses llhttp already")
    folder = pathlib.Path(folder)
    if not PACKAGE.exists():
        download_package(folder / "apt")
    call("dpkg-deb", "--extract", PACKAGE, folder)
    parser = rebuild(PARSER, folder, "-DHAVE_LLHTTP", f"-I{folder}/usr/include")
    objects = parser, next(folder.glob("usr/lib/*/libllhttp.a"))

    for name in UNIT_TESTS:
        call(rebuild(f"tests/unit/test_server_frontend_http_{name}", folder, *objects), cwd=folder)
    server = rebuild("server/weir-server", folder, *objects)
    expect(b"http_parser_execute" not in server.read_bytes(), "the server still uses http-parser")
    (folder / "client-cli").symlink_to(pathlib.Path(BUILD, "client-cli"))
    for name, words in INTEGRATION_TESTS.items():
        path = os.path.join(ROOT, "tests", "integration", f"test_{name}.py")
        call(sys.executable, "-B", path, *words, WEIR_BUILD=str(folder), WEIR_TESTS="quick")


main()
