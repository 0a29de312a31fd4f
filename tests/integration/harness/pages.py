"""The examples of the documentation: `$ command` and what it prints, in console blocks."""

import contextlib
import os
import re
import signal
import subprocess

from harness.weir_test import CLI, ROOT, SERVER, Process, expect

BLOCK = re.compile(r"^```console\n(.*?)^```$", re.MULTILINE | re.DOTALL)
NAMED_FILE = re.compile(r"`([\w./-]+)`:\n\n```(?!console)\w+\n(.*?)^```$", re.MULTILINE | re.DOTALL)
OUTPUT_AND_STATUS = re.compile(r"(.*)\0(\d+)\0", re.DOTALL)


def read_page(name):
    with open(os.path.join(ROOT, "docs", name), encoding="utf-8") as page:
        return page.read()


def documented_fields(command: str) -> set[str]:
    """The JSON fields that docs/scripts.md lists for a command."""
    table = read_page("scripts.md").split(f"### Fields of `{command}`\n")[1].split("\n#")[0]
    return set(re.findall(r"\w+", " ".join(re.findall(r"^\| (`.*?) \|", table, re.M))))


def examples(name):
    """(command, expected lines) in the order of docs/NAME; `...` alone stands for anything."""
    return examples_in(read_page(name))


def examples_in(text):
    found = []
    for block in BLOCK.findall(text):
        for line in block.splitlines():
            if line.startswith("$ "):
                found.append((line[2:], []))
            else:
                found[-1][1].append(line)
    return found


def expect_printed(command, printed, expected):
    """Compares the output with the expected lines, in which `...` stands for any text."""
    pattern = ".*".join(map(re.escape, "\n".join(expected).split("...")))
    expect(re.fullmatch(pattern, printed, re.DOTALL), f"{command!r}", printed, expected)


class Section:
    """One section of a page, with a shell that runs its examples. Use it as a context.

    `ports` maps the ports of the page to those of the test. A code block that follows "`NAME`:" is
    saved in the folder, under the last part of that name.
    """

    def __init__(self, page, heading, folder, ports, env=None):
        text = re.search(rf"^## {heading}\n(.*?)(?=^## |\Z)", read_page(page), re.M | re.S)[1]
        self.text = re.sub(r"\b(300\d|8080)\b", lambda shown: str(ports[int(shown[0])]), text)
        self.examples = examples_in(self.text)
        for name, content in NAMED_FILE.findall(self.text):
            path = os.path.join(folder, os.path.basename(name))
            with open(path, "w", encoding="utf-8") as file:
                file.write(content)
            os.chmod(path, 0o755 if content.startswith("#!") else 0o644)
        env = {
            "PATH": ":".join([os.path.dirname(CLI), os.path.dirname(SERVER), os.environ["PATH"]]),
            "WEIR_PORT": str(ports[3000]),
            "no_proxy": "*",
            **(env or {}),
        }
        self.shell = Process(["setsid", "bash", "-uo", "pipefail"], env, subprocess.PIPE, folder)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Ends the shell and its background jobs, which are in its process group."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.shell.pid, signal.SIGKILL)
        self.shell.popen.stdin.close()

    def block(self, language):
        """Returns the first code block in this language."""
        return re.search(rf"^```{language}\n(.*?)^```$", self.text, re.M | re.S)[1]

    def run(self, command):
        """Runs a command, which must succeed, and returns its output without the last newlines."""
        output = self.shell.stdout
        start = len(output.text())
        script = f"{{ {command}\n}} </dev/null; printf '\\0%d\\0' $?\n"
        self.shell.popen.stdin.write(script.encode())
        ended = output.wait(lambda: OUTPUT_AND_STATUS.match(output.text(), start), command, 60)
        expect(ended[2] == "0", f"{command!r} exits with {ended[2]}", ended[1])
        return ended[1].rstrip("\n")

    def run_examples(self, start=0, end=None):
        """Runs these examples, and compares their output with the page."""
        expect(self.examples[start:end], "the section has no such examples")
        for command, expected in self.examples[start:end]:
            expect_printed(command, self.run(command), expected)

    def command(self, part):
        """Returns the first example that contains this text."""
        return next(command for command, _ in self.examples if part in command)
