"""Blobs: content of any size in numbered parts, named by its hash. See docs/details.md."""

import hashlib
import os
import re
from dataclasses import dataclass, replace
from typing import Any, BinaryIO

from ._cluster import Cluster
from ._errors import BadBlob, BadRequest, NotFound, VersionConflict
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
    is_foreign: bool = False  # a link or an import brought the last part, so `start` is only a hint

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
    return _copy_of(Event(line))


def _copy_of(part: Event) -> _Copy:
    """Returns the copy that ends with this event."""
    version = part.number or 0
    start, size, offset = (_number(part, key) for key in ("start", "size", "offset"))
    is_foreign = "copied-via" in part.attributes or "original-id" in part.attributes
    if is_foreign and start > version:
        start = 1
    if not 0 < start <= version or size < 0 or offset < 0:
        return _Copy(version)
    return _Copy(version, start, size, offset + len(part.data), is_foreign)


def _bytes_from(part: Event, size: int, offset: int) -> bytes:
    """Returns the part's data from this offset of the blob on, if it has that byte.

    A link may put its parts between those of another copy, so readers skip the other parts.
    """
    copy = _copy_of(part)
    count = copy.stored - offset
    return part.data[-count:] if copy.size == size and 0 < count <= len(part.data) else b""


async def _readable_copy(cluster: Cluster, name: str, linearizable: bool) -> _Copy:
    """Returns the last complete copy, or else the last copy."""
    last = copy = await _last_copy(cluster, name, None, linearizable)
    while copy.stored < copy.size:
        first = copy.version if copy.is_foreign else copy.start
        if first == 1:
            break
        copy = await _last_copy(cluster, name, first - 1, linearizable)
    return copy if copy.is_complete() else last


async def _has_policy(cluster: Cluster, name: str) -> bool:
    query = {"namespace": f"/blobs/{name}"}
    request = Request("GET", "/retention", query, headers={"Accept": "application/json"})
    return bool((await cluster.call(request))["policies"])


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
        self._copy = _Copy()
        self._passes: list[tuple[int, bool]] = []  # the first number, and whether to ask the leader
        self._offset = 0
        self._digest = hashlib.sha256()

    async def next(self) -> bytes | None:
        """Returns the next piece, or None after the last piece if the hash is right."""
        if not self._copy.start:
            self._copy = await self._find()
            # `start` may be wrong, and the read may move to a node that is behind.
            self._passes = [(self._copy.start, False), (1, False), (1, True)]
        while self._offset < self._copy.size and self._passes:
            if not self._parts:
                (first, linearizable), last = self._passes[0], self._copy.version
                self._parts = _parts(self._cluster, self._name, first, last, linearizable)
            part = await anext(self._parts, None)
            if not part:
                self._parts = None
                del self._passes[0]
            elif piece := _bytes_from(part, self._copy.size, self._offset):
                self._offset += len(piece)
                self._digest.update(piece)
                return piece
        await self.close()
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
        if copy.is_foreign and self._start:
            # If two linked clusters began anew at each other's parts, neither would ever finish.
            copy = replace(copy, start=self._start, stored=0)
        if copy.start < self._start_min or copy.size != self._size:
            return False
        if copy.start != self._start:
            self._begin(copy.start)
        if self._version < copy.version:
            async with _parts(self._cluster, self._name, self._version + 1, copy.version) as parts:
                async for part in parts:
                    piece = _bytes_from(part, self._size, self._offset)
                    if piece != await self._read(len(piece)):
                        return False
                    self._advance(piece)
        self._version = copy.version
        return self._offset >= copy.stored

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
