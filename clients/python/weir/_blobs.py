"""Blobs: content of any size in numbered parts, named by its hash. See docs/programs.md."""

import hashlib
import os
import re
from dataclasses import dataclass
from typing import Any, BinaryIO

from ._cluster import Cluster
from ._errors import BadBlob, BadRequest, Denied, NotFound, VersionConflict
from ._events import Event
from ._http import Request
from ._producing import store
from ._reading import AsyncEvents

PART_BYTES = 1024 * 1024


@dataclass
class _Copy:
    """A copy of a blob: the parts `start` to `version`. Without any, `start` is 0."""

    version: int = 0
    start: int = 0
    size: int = 0
    stored: int = 0

    def is_complete(self) -> bool:
        return self.start > 0 and self.stored == self.size


async def _last_line(cluster: Cluster, name: str, last: int | None, linearizable: bool) -> Any:
    """Returns the part with the number `last`, by default the version; or a mark if it is gone."""
    query = {"backwards": True, "limit": 1, "on-gone": "continue", "linearizable": linearizable}
    if last:
        query["from-number"] = last
    return await cluster.call(Request("GET", f"/events/blobs/{name}", query))


async def _last_copy(
    cluster: Cluster, name: str, last: int | None = None, linearizable: bool = True
) -> _Copy:
    line = await _last_line(cluster, name, last, linearizable)
    if "mark" in line:
        return _Copy(line.get("last_number", 0))
    part = Event(line)
    version = part.number or 0
    start, size, offset = (_number(part, key) for key in ("start", "size", "offset"))
    if not 0 < start <= version or size < 0 or offset < 0:
        return _Copy(version)
    return _Copy(version, start, size, offset + len(part.data))


async def _readable_copy(cluster: Cluster, name: str, linearizable: bool) -> _Copy:
    """Returns the last complete copy, or else the last copy."""
    last = copy = await _last_copy(cluster, name, None, linearizable)
    while copy.start > 1 and copy.stored < copy.size:
        copy = await _last_copy(cluster, name, copy.start - 1, linearizable)
    return copy if copy.is_complete() else last


async def _has_policy(cluster: Cluster, name: str) -> bool:
    namespace = f"/blobs/{name}"

    async def patterns(query: dict[str, object]) -> list[str]:
        request = Request("GET", "/retention", query, headers={"Accept": "application/json"})
        return [policy["pattern"] for policy in (await cluster.call(request))["policies"]]

    try:
        try:
            return bool(await patterns({"namespace": namespace}))
        except BadRequest:  # a node of 0.3.0 only lists all policies
            prefixes = [re.split(r"[*?[{\\]", pattern)[0] for pattern in await patterns({})]
            return namespace.startswith(tuple(prefixes))
    except Denied:
        return True  # a node of 0.3.0 does not tell a token with few rights


def _number(part: Event, key: str) -> int:
    """Returns the attribute, or -1 if it is not a number."""
    value = part.attributes.get(key)
    return int(value) if isinstance(value, str) and re.fullmatch("[0-9]{1,20}", value) else -1


def _parts(
    cluster: Cluster, name: str, first: int, last: int, linearizable: bool = True
) -> AsyncEvents:
    query = {"namespace": f"/blobs/{name}", "from-number": first, "linearizable": linearizable}
    return AsyncEvents(cluster, query, last - first + 1, on_gone=lambda _: None)


class Download:
    """The hash proves the content, so the leader is asked only if the node lacks some parts."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        if not re.fullmatch("sha256-[0-9a-f]{64}", name):
            raise ValueError(f"{name!r} is not a blob's name: 'sha256-' and 64 hexadecimal digits")
        self._cluster = cluster
        self._name = name
        self._parts: AsyncEvents | None = None
        self._first = self._last = 0  # the numbers of the parts that are still to come
        self._is_linearizable = False  # of `_parts`
        self._digest = hashlib.sha256()

    async def next(self) -> bytes | None:
        """Returns the next piece, or None after the last piece if the hash is right."""
        if not self._parts:
            copy = await self._find()
            self._first, self._last = copy.start, copy.version
            self._parts = _parts(self._cluster, self._name, self._first, self._last, False)
        part = await anext(self._parts, None)
        if not part and self._first <= self._last and not self._is_linearizable:
            self._is_linearizable = True  # the read may have moved to a node that is behind
            self._parts = _parts(self._cluster, self._name, self._first, self._last)
            part = await anext(self._parts, None)
        if part:
            self._first = (part.number or 0) + 1
            piece = part.data
            self._digest.update(piece)
            return piece
        if "sha256-" + self._digest.hexdigest() != self._name:
            raise BadBlob(f"the blob {self._name} is damaged or partly removed; put it again")
        return None

    async def close(self) -> None:
        if self._parts:
            await self._parts.aclose()

    async def _find(self) -> _Copy:
        copy = await _readable_copy(self._cluster, self._name, linearizable=False)
        if not copy.is_complete():
            copy = await _readable_copy(self._cluster, self._name, linearizable=True)
        if not copy.start:
            raise NotFound(f"there is no blob {self._name}")
        if copy.stored < copy.size:
            detail = f"it has {copy.stored} of {copy.size} bytes; put it again"
            raise BadBlob(f"the blob {self._name} is incomplete: {detail}")
        return copy


class Upload:
    """Compares the stored parts with the file, and appends the missing parts or a fresh copy."""

    def __init__(self, cluster: Cluster, file: BinaryIO) -> None:
        if not file.seekable():
            raise ValueError("a blob is read twice, so its file must be seekable, not a pipe")
        self._cluster = cluster
        self._file = file
        self._origin = file.tell()
        self._size = file.seek(0, os.SEEK_END) - self._origin
        self._name = ""
        self._part_bytes = PART_BYTES
        self._start_min = 1  # copies that begin before this number are too old
        self._type: Any = None
        self._begin(0)

    def _begin(self, start: int) -> None:
        """The parts `_start` to `_version` are known to hold the first `_offset` bytes."""
        self._start, self._version, self._offset = start, start - 1, 0
        self._digest = hashlib.sha256()

    def _advance(self, piece: bytes) -> None:
        self._version += 1
        self._offset += len(piece)
        self._digest.update(piece)

    async def _read(self, count: int) -> bytes:
        self._file.seek(self._origin + self._offset)
        count = min(count, self._size - self._offset)
        piece = await self._cluster.runtime.offload(lambda: self._file.read(count))
        if count and not piece:
            raise BadBlob("the file has shrunk during the upload; put it again")
        return piece

    async def run(self) -> str:
        while self._offset < self._size:
            self._advance(await self._read(PART_BYTES))
        self._name = "sha256-" + self._digest.hexdigest()
        self._begin(0)
        while True:
            copy = await _last_copy(self._cluster, self._name)
            if copy.start and not self._start and await _has_policy(self._cluster, self._name):
                await self._renew(copy)
            if not await self._matches(copy):
                self._begin(copy.version + 1)
            try:
                while self._offset < self._size or self._version < self._start:
                    await self._append()
            except VersionConflict:
                continue  # another client puts the same blob
            if "sha256-" + self._digest.hexdigest() != self._name:
                raise BadBlob("the file has changed during the upload; put it again")
            return self._name

    async def _renew(self, copy: _Copy) -> None:
        """A policy removes parts by their own age, so only a copy that begins now will do."""
        self._start_min = copy.version + 1
        line = await _last_line(self._cluster, self._name, copy.start, linearizable=True)
        if "mark" not in line:
            self._type = Event(line).attributes.get("content-type")

    async def _matches(self, copy: _Copy) -> bool:
        if copy.start < self._start_min or copy.size != self._size:
            return False
        if copy.start != self._start:
            self._begin(copy.start)
        if self._version < copy.version:
            async with _parts(self._cluster, self._name, self._version + 1, copy.version) as parts:
                async for part in parts:
                    piece = part.data
                    if part.number != self._version + 1 or piece != await self._read(len(piece)):
                        return False
                    self._advance(piece)
        return self._version == copy.version and self._offset == copy.stored

    async def _append(self) -> None:
        piece = await self._read(self._part_bytes)
        attributes = {"size": self._size, "offset": self._offset, "start": self._start}
        if self._type and self._offset == 0:
            attributes["content-type"] = self._type
        namespace, version = f"/blobs/{self._name}", self._version
        try:
            await store(self._cluster, namespace, piece, attributes=attributes, expect=version)
        except BadRequest as error:
            if error.status != 413 or len(piece) < 2:
                raise
            self._part_bytes = len(piece) // 2
            return
        self._advance(piece)
