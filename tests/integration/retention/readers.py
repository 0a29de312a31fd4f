"""Readers that keep their position between reads, one for each way in which a client can do that.

`read` returns the data of the next events, or GONE if the read fails because events were removed.
With `goes_on`, it asks to continue after removed events, and GONE is the list's first item if a
notice came.
"""

import json
import os
import tempfile
from http.client import HTTPConnection, HTTPResponse

from harness.weir_test import SLOWNESS, Failure, Server, expect

GONE = "<gone>"
EXIT_GONE = 12

Outcome = list[str] | str


class HttpReader:
    accept = "application/x-ndjson"
    options = ""

    def __init__(self, pattern: str) -> None:
        self.pattern = pattern
        self.cursor: str | None = None

    def read(self, node: Server, limit: int | None = None, goes_on: bool = False) -> Outcome:
        target = f"/events?namespace={self.pattern}{self.options}"
        target += "&on-gone=continue" if goes_on else ""
        connection = HTTPConnection("127.0.0.1", node.port, timeout=30 * SLOWNESS)
        try:
            self.send(connection, target, limit)
            response = connection.getresponse()
            if response.status == 410:
                return GONE
            if response.status != 200:
                raise Failure(f"{target}: {response.status} {response.read()!r}")
            data, is_told = self.receive(response, limit)
        finally:
            connection.close()
        return [GONE, *data] if is_told else data

    def send(self, connection: HTTPConnection, target: str, limit: int | None) -> None:
        target += f"&from={self.cursor or 'beginning'}" + (f"&limit={limit}" if limit else "")
        connection.request("GET", target, headers={"Accept": self.accept})

    def receive(self, response: HTTPResponse, limit: int | None) -> tuple[list[str], bool]:
        """Moves the cursor. Returns the events' data, and whether a notice came."""
        raise NotImplementedError


class LinesReader(HttpReader):
    """Resumes from the cursor in the last line."""

    def receive(self, response: HTTPResponse, limit: int | None) -> tuple[list[str], bool]:
        lines = [json.loads(line) for line in response]
        expect(lines[-1].get("mark") == "end", "the answer broke off", lines[-1])
        events = [line for line in lines if "mark" not in line]
        self.cursor = (events[-1] if events and "cursor" in events[-1] else lines[-1])["cursor"]
        return [event["data"] for event in events], any(x.get("mark") == "gone" for x in lines)


class EventCursorReader(LinesReader):
    """Resumes from the cursor of the last event."""

    options = "&cursors"


class DocumentReader(HttpReader):
    accept = "application/json"

    def receive(self, response: HTTPResponse, limit: int | None) -> tuple[list[str], bool]:
        document = json.load(response)
        self.cursor = document["cursor"]
        return [event["data"] for event in document["events"]], "gone" in document


class EventSource(HttpReader):
    """Follows server-sent events, disconnects, and resumes with Last-Event-ID as a browser does."""

    accept = "text/event-stream"
    options = "&follow&from=beginning"

    def send(self, connection: HTTPConnection, target: str, limit: int | None) -> None:
        resume = {"Last-Event-ID": self.cursor} if self.cursor else {}
        connection.request("GET", target, headers={"Accept": self.accept, **resume})

    def receive(self, response: HTTPResponse, limit: int | None) -> tuple[list[str], bool]:
        data, is_told, message = [], False, {}
        for line in response:
            if line.strip():
                name, _, value = line.decode().strip().partition(": ")
                message[name] = value
                continue
            self.cursor = message.get("id", self.cursor)
            is_told |= message.get("event") == "gone"
            if "data" in message and "event" not in message:
                data.append(json.loads(message["data"])["data"])
            if len(data) == limit or message.get("event") == "caught-up":
                return data, is_told
            message = {}
        raise Failure(f"the stream of {self.pattern} broke off after {data}")


class FileReader:
    """Runs `weir consume --cursor-file`."""

    def __init__(self, pattern: str, folder: str) -> None:
        self.pattern = pattern
        self.path = os.path.join(tempfile.mkdtemp(dir=folder), "cursor")

    def read(self, node: Server, limit: int | None = None, goes_on: bool = False) -> Outcome:
        options = ["-n", self.pattern, "--cursor-file", self.path, "--output", "raw"]
        options += ["--limit", str(limit)] if limit else []
        options += [] if goes_on else ["--on-gone", "fail"]
        result = node.weir("consume", *options, status=None, seconds=30)
        if result.status == EXIT_GONE:
            return GONE
        expect(result.status == 0, "the read has failed", result)
        return [GONE, *result.lines] if " gone" in result.stderr else result.lines


class Readers:
    """One reader of each kind, which must all get the same."""

    def __init__(self, pattern: str, folder: str) -> None:
        kinds = (LinesReader, EventCursorReader, DocumentReader, EventSource)
        self.all = [*(kind(pattern) for kind in kinds), FileReader(pattern, folder)]

    def use_pattern(self, pattern: str) -> None:
        for reader in self.all:
            reader.pattern = pattern

    def expect(
        self, node: Server, expected: Outcome, limit: int | None = None, goes_on: bool = False
    ) -> None:
        got = {type(reader).__name__: reader.read(node, limit, goes_on) for reader in self.all}
        wrong = {name: outcome for name, outcome in got.items() if outcome != expected}
        expect(not wrong, f"readers of {self.all[0].pattern} do not get {expected}", wrong)
