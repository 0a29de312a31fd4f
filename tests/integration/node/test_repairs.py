#!/usr/bin/env python3
"""Repairs as an operator types them: in any directory, and as root in that of a service."""

import os
import shutil
import signal
from pathlib import Path

from harness.backups import without_points
from harness.data_files import files
from harness.weir_test import READY, ROOT, SERVER, Process, Server, Skip, expect, expect_equal, main
from harness.weir_test import test

OWNER = (1234, 4321)


def service_directory(folder: str, name: str) -> Path:
    """Like those in /var/lib/private, it is in a folder that its owner may not enter."""
    if os.getuid() != 0:
        raise Skip("needs root")
    path = Path(folder, name)
    path.mkdir(mode=0o700)
    os.chown(path, *OWNER)
    return path


def owners_below(path: Path) -> set[tuple[int, int]]:
    return {(found.st_uid, found.st_gid) for found in map(os.lstat, path.rglob("*"))}


def tear_log(server: Server) -> None:
    server.produce("/a", "kept")
    server.kill()
    with open(files(server.folder, "log", ".log")[-1], "ab") as log:
        log.write(b"garbage\n" * 20_000)


def writing_commands(place: Path) -> list[tuple[str, ...]]:
    if not (place / "plain").exists():
        plain, owner = Path(without_points(str(place), "plain")), place.stat()
        for path in (plain, *plain.iterdir()):
            os.chown(path, owner.st_uid, owner.st_gid)
    return [
        ("backup", f"{place}/plain"),
        ("backup", f"{place}/points", "--keep", "1d"),
        ("export", f"{place}/archive/"),
        ("export", f"{place}/events.json"),
        ("consume", "--cursor-file", f"{place}/cursor"),
    ]


@test
def repair_flags_refuse_a_directory_without_a_node(folder: str) -> None:
    for flag in ("--drop-torn-log", "--accept-loss", "--last-member"):
        for place in ((), ("--data-dir", folder), ("--temporary",)):
            process = Process([SERVER, "--port", "0", flag, *place], cwd=folder)
            expect_equal(process.wait(), 1, "exit status")
            process.stderr.wait_line(f"has no node for {flag}")
            expect_equal(os.listdir(folder), [], "files")


@test
def the_command_in_the_message_repairs_the_node_from_anywhere(folder: str) -> None:
    home = Path(folder, "it's $odd")
    home.mkdir()
    server = Server(str(home))
    tear_log(server)
    token = "weir_" + "A" * 43
    env = {"WEIR_DATA_DIR": "data", "WEIR_ADMIN_TOKEN": token}
    failed = Process([SERVER, "--port", str(server.port)], env, cwd=home)
    expect_equal(failed.wait(), 1, "exit status")
    expect(token not in failed.stderr.text(), "the token is in the log")
    command = failed.stderr.wait_line("The command is: (.*)")[1]
    repair = Process(["setsid", "bash", "-c", command], {"WEIR_ADMIN_TOKEN": token}, cwd=folder)
    try:
        repair.stderr.wait_line(READY, 20)
        read = server.weir("consume", "-n", "/a", "--output", "raw", env={"WEIR_TOKEN": token})
        expect_equal(read.lines, ["kept"], "events")
    finally:
        os.killpg(repair.pid, signal.SIGKILL)


@test
def a_unit_names_its_own_command_and_passes_the_flag(folder: str) -> None:
    server = Server(folder, env={"START_ONCE_COMMAND": "start-once a"})
    tear_log(server)
    failed = Process(server.arguments(), server.env)
    expect_equal(failed.wait(), 1, "exit status")
    server.env["START_ONCE_FLAGS"] = failed.stderr.wait_line("command is: start-once a (.*)")[1]
    expect_equal(len(server.start().events()), 1, "events")


@test
def an_interrupted_start_leaves_no_flag_for_a_later_one(folder: str) -> None:
    stubs = """
        id() { echo 0; }
        systemctl() { case $1 in show) echo "$file" ;; start) touch started; kill $$ ;; esac; }
    """
    script = Path(ROOT, "deploy/systemd/start-once").read_text(encoding="utf-8")
    script = stubs + script.replace("/run/", "./")
    process = Process(["sh", "-c", script, "sh", "weir-server", "--accept-loss"], cwd=folder)
    expect(process.wait() != 0, "it succeeds")
    expect_equal(os.listdir(folder), ["started"], "files")


@test
def a_server_of_root_leaves_only_files_of_the_owner_even_if_it_is_killed(folder: str) -> None:
    home = service_directory(folder, "home")
    socket = Path(folder, "socket")
    server = Server(str(home), "--log-dest", f"{home}/messages", "--socket", str(socket))
    tear_log(server)
    expect_equal(owners_below(home), {OWNER}, "owners after a kill")
    server.options.append("--drop-torn-log")
    server.start().weir("access", "add", "a", "--admin")
    server.weir("access", "on")
    server.stop()
    expect_equal(owners_below(home), {OWNER}, "owners after a repair")
    expect(not socket.exists(), "the socket in root's directory is left")


@test
def commands_of_root_leave_only_files_of_the_owner(folder: str) -> None:
    home = service_directory(folder, "home")
    server = Server(folder)
    for command in writing_commands(home) * 2:
        server.produce("/a", "x")
        server.weir(*command)
        expect_equal(owners_below(home), {OWNER}, f"owners after {command}")
    server.weir("restore", f"{home}/points", "--data-dir", f"{home}/restored")
    server.weir("import", f"{home}/events.json", "--data-dir", f"{home}/imported")
    expect_equal(owners_below(home), {OWNER}, "owners of new nodes")


@test
def root_goes_on_where_it_has_written_as_root_before(folder: str) -> None:
    home = service_directory(folder, "home")
    os.chown(home, 0, 0)
    for _ in range(2):
        server = Server(str(home))
        server.produce("/a", "x")
        for command in writing_commands(home):
            server.weir(*command)
        server.stop()
        for directory in filter(Path.is_dir, (home, *home.iterdir())):
            os.chown(directory, *OWNER)
    expect_equal(owners_below(home / "data"), {(0, 0)}, "owners")


@test
def root_goes_on_where_nfs_has_given_its_files_to_nobody(folder: str) -> None:
    home = service_directory(folder, "home")
    server = Server(folder)
    for _ in range(2):
        server.produce("/a", "x")
        for command in writing_commands(home):
            server.weir(*command)
        for path in home.glob("*/**/*"):
            os.chown(path, 65534, 65534)


@test
def links_of_the_owner_do_not_make_root_write_elsewhere(folder: str) -> None:
    home = service_directory(folder, "home")
    server = Server(folder)
    server.produce("/a", "x")
    server.weir("backup", f"{folder}/backup")
    file, directory = Path(folder, "file"), Path(folder, "directory")
    file.touch(mode=0o644)
    directory.mkdir(mode=0o755)
    restore = ("restore", f"{folder}/backup", "--data-dir", str(home))
    for name, target, command in (
        ("identity.new", file, (SERVER, "--port", "0", "--data-dir", str(home))),
        ("data", directory, (SERVER, "--port", "0", "--data-dir", f"{home}/data/")),
        ("identity.new", file, restore),
        ("plain", directory, ("backup", f"{home}/plain")),
        ("archive", directory, ("export", f"{home}/archive/")),
        ("events.json", file, ("export", f"{home}/events.json")),
        ("cursor.tmp", file, ("consume", "--cursor-file", f"{home}/cursor")),
    ):
        (home / "lock").touch()
        (home / name).symlink_to(target)
        for path in home.iterdir():
            os.lchown(path, *OWNER)
        process = Process(command) if command[0] == SERVER else server.weir_start(*command)
        expect(process.wait() != 0, "it succeeds", command)
        process.stderr.wait_line("Permission denied")
        expect_equal((file.read_bytes(), os.listdir(directory)), (b"", []), "root's files")
        shutil.rmtree(home)
        service_directory(folder, "home")


if __name__ == "__main__":
    main()
