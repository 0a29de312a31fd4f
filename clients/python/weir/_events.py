"""Events and results, and their encoding for HTTP."""

import base64
import functools
import json
import logging
import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, Literal

Attributes = Mapping[str, object]
Duration = float | timedelta
Expect = int | Literal["any", "none", "exists"]

to_json = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode

# The forms of a time that a node reads in its own zone: a day's name, a clock, or a date.
_WITHOUT_ZONE = re.compile(r"today|yesterday|\d+:[\d:]+|\d+-\d+-\d+([T\s]+[\d:]+)?")


class _Content:
    """The fields that events and timers share. Decoding them on access keeps long reads fast."""

    __slots__ = ("_fields",)

    def __init__(self, fields: dict[str, Any]) -> None:
        self._fields = fields

    @property
    def id(self) -> str:
        return str(self._fields["id"])

    @property
    def namespace(self) -> str:
        return name_of(self._fields["namespace"])

    @property
    def parent(self) -> str | None:
        return self._fields.get("parent")

    @property
    def attributes(self) -> dict[str, str | bytes | list[str | bytes]]:
        """A value is bytes if it is not UTF-8, and a list if its key is repeated."""
        found = self._fields["attributes"] or {}
        return {key: attribute_of(value) for key, value in found.items()}

    @property
    def type(self) -> str | None:
        """The attribute `type`, if the event has it once, as text."""
        value = (self._fields["attributes"] or {}).get("type")
        return value if isinstance(value, str) else None

    @property
    def data(self) -> bytes:
        text: str | None = self._fields.get("data")
        return text.encode() if text else base64.b64decode(self._fields.get("data_base64", ""))

    @property
    def text(self) -> str:
        """The data as text. Raises UnicodeDecodeError if it is not UTF-8."""
        if "data_base64" in self._fields:
            return self.data.decode()
        return self._fields.get("data") or ""

    def json(self) -> Any:
        """Parses the data as JSON."""
        return json.loads(self.text)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, _Content) and self.id == other.id

    def __hash__(self) -> int:
        return hash(self.id)

    def __repr__(self) -> str:
        data = self.data
        shown = f"{data[:60]!r}..." if len(data) > 60 else repr(data)
        return f"<{type(self).__name__} {self.id} {self.namespace} {shown}>"


class Event(_Content):
    """A stored event."""

    __slots__ = ()

    @property
    def timestamp(self) -> datetime:
        return datetime.fromisoformat(self._fields["timestamp"])

    @property
    def number(self) -> int | None:
        """The number in its namespace, if the event was produced with `expect`."""
        return self._fields.get("number")

    @property
    def cursor(self) -> str | None:
        """The `start` that continues right after this event, if it came from `consume`."""
        return self._fields.get("cursor")


class Timer(_Content):
    """A waiting timer, with the event that it will store."""

    __slots__ = ()

    @property
    def due(self) -> datetime:
        return datetime.fromisoformat(self._fields["due"])

    @property
    def numbered(self) -> bool:
        """Whether the event will get a number."""
        return bool(self._fields["numbered"])

    @property
    def ttl(self) -> timedelta | None:
        """The time for which the event will live."""
        ms = self._fields.get("ttl_ms")
        return None if ms is None else timedelta(milliseconds=ms)

    @property
    def cut(self) -> bool:
        """Whether the data is incomplete. A list has at most 1 KiB of it."""
        return bool(self._fields.get("cut"))


@dataclass(frozen=True, slots=True)
class NewEvent:
    """An element of a batch that has more than data. `type` is stored as an attribute."""

    data: object = None
    namespace: str | None = None
    attributes: Attributes | None = None
    parent: str | None = None
    type: str | None = None
    ttl: Duration | None = None


@dataclass(frozen=True, slots=True)
class Produced:
    """The result of a produce. `id` and `number` are those of its first event.

    With `delay` or `at`, `timer` is the id of the first timer. A repeat has no `due`.
    If the key belongs to a timer that was `cancelled`, no event will appear.
    If it is `repeated`, an earlier attempt, or an earlier call with its key, has stored the events.
    `nodes` says how many nodes have them so far, unless the produce needed a majority.
    """

    id: str
    cursor: str
    count: int
    number: int | None
    repeated: bool
    timer: str | None = None
    due: datetime | None = None
    cancelled: bool = False
    nodes: int | None = None


@dataclass(frozen=True, slots=True)
class Removal:
    """A notice that events of `names`, a namespace or pattern, were removed or `lost`.

    With `maybe`, the node cannot tell whether this reader has lost an event. A read by number also
    learns the first and the last missing number, as far as the node knows them.
    """

    names: str
    lost: bool
    maybe: bool = False
    first_number: int | None = None
    last_number: int | None = None


def removal_of(notice: dict[str, Any]) -> Removal:
    return Removal(
        name_of(notice["names"]),
        notice.get("lost", False),
        notice.get("maybe", False),
        notice.get("first_number"),
        notice.get("last_number"),
    )


def _decode(value: str | dict[str, str]) -> str | bytes:
    return value if isinstance(value, str) else base64.b64decode(value["base64"])


def attribute_of(value: str | dict[str, str] | list[Any]) -> str | bytes | list[str | bytes]:
    return [_decode(each) for each in value] if isinstance(value, list) else _decode(value)


def name_of(value: str | dict[str, str]) -> str:
    name = _decode(value)
    return name if isinstance(name, str) else name.decode(errors="surrogateescape")


def pattern_of(namespace: str) -> str:
    """Returns the pattern that matches only this namespace."""
    return re.sub(r"[*?\[\\]", r"\\\g<0>", namespace)


def pattern_list(arguments: Iterable[str | Iterable[str]]) -> list[str]:
    """Returns the patterns of a call that takes them one by one, or in lists."""
    lists = [[each] if isinstance(each, str | bytes) else list(each) for each in arguments]
    if [] in lists:  # without a pattern, the node would deliver all events
        raise ValueError("a list of patterns must not be empty")
    return [pattern for each in lists for pattern in each]


def start_of(start: str | None, from_id: str | None) -> str | None:
    """Returns the value of the parameter `from`."""
    if start is not None and from_id is not None:
        raise ValueError("start and from_id both say where to start: pass one of them")
    if start and str(start)[0].isdigit():
        raise ValueError(
            "start does not take an id, which would miss events that arrive late: "
            "continue from an event's cursor, or pass from_id for a range of ids"
        )
    return from_id if start is None else start


def seconds_of(duration: Duration) -> float:
    if isinstance(duration, str):
        raise TypeError(f"a duration is a number of seconds or a timedelta, not {duration!r}")
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def duration_text(duration: Duration | None) -> str | None:
    return None if duration is None else f"{round(seconds_of(duration) * 1000)}ms"


@functools.cache
def warn_of_guess(text: str) -> None:
    """Says how a time was read, once in a process for each text."""
    logging.getLogger("weir").warning("%s", text)


def _in_utc(when: datetime) -> datetime:
    if when.utcoffset() is None:
        raise ValueError(
            "a datetime needs a time zone: use datetime.now(timezone.utc) instead of utcnow(), "
            "or add .astimezone() to a local time"
        )
    return when.astimezone(timezone.utc)


def time_text(when: datetime | str | None) -> str | None:
    if isinstance(when, datetime):
        return f"{_in_utc(when):%Y-%m-%dT%H:%M:%S.%f}"[:-3] + "Z"
    if isinstance(when, str) and _WITHOUT_ZONE.fullmatch(when.strip()):
        raise ValueError(
            f"{when!r} needs a time zone, because the node's may not be yours: "
            "write it like 2030-01-31T10:00:00Z, or pass a datetime with a tzinfo"
        )
    return when


def timer_members(delay: Duration | None, at: datetime | None) -> dict[str, str | None]:
    """Returns what makes timers of events. It rounds up, so that no timer fires early."""
    members: dict[str, str | None] = {}
    if delay is not None:
        members["delay"] = f"{math.ceil(round(seconds_of(delay) * 1000, 3))}ms"
    if at is not None:
        if not isinstance(at, datetime):
            raise TypeError(f"at is a datetime, not a {type(at).__name__}")
        members["at"] = time_text(_in_utc(at) + timedelta(microseconds=999))
    return members


def due_of(answer: dict[str, Any]) -> datetime | None:
    return datetime.fromisoformat(answer["due"]) if "due" in answer else None


def encode_data(data: object) -> bytes:
    """Bytes and text stay as they are, None is no data, and other values become JSON."""
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    if data is None:
        return b""
    return (data if isinstance(data, str) else to_json(data)).encode()


def _listed(value: object) -> list[object]:
    return value if isinstance(value, list) else [value]


def _values(value: object) -> list[bytes]:
    """Returns the values of an attribute. None is absent."""
    return [encode_data(each) for each in _listed(value) if each is not None]


def attribute_parameters(attributes: Attributes | None) -> list[bytes]:
    """Returns the values of the parameter `attr`."""
    found = []
    for key, value in (attributes or {}).items():
        if "=" in key:
            raise ValueError(f"the attribute key {key!r} must not contain '='")
        found += [key.encode() + b"=" + each for each in _values(value)]
    return found


def condition_parameters(attributes: Attributes | None) -> list[bytes]:
    """Returns the values of the parameter `attr` that select events."""
    for key, value in (attributes or {}).items():
        if None in _listed(value):  # without the condition, the node would deliver all events
            raise ValueError(f"None cannot select events: give {key!r} a value, or leave it out")
    return attribute_parameters(attributes)


def any_attribute_parameters(attributes: Attributes | None) -> list[bytes]:
    """Returns the values of the parameter `attr-any`."""
    listed = {
        key: list(values) if isinstance(values, (tuple, set, frozenset)) else values
        for key, values in (attributes or {}).items()
    }
    for key, values in listed.items():
        if values == []:  # the node would not hear of the condition, and deliver all events
            raise ValueError(f"any_attributes needs at least one value for {key!r}")
    return condition_parameters(listed)


def contradictions(attributes: Attributes | None) -> list[str]:
    """Returns the keys for which a selection demands several values at once."""
    return [key for key, value in (attributes or {}).items() if len(set(_values(value))) > 1]


def _data_member(data: object) -> str:
    if isinstance(data, str):
        return '"data":' + to_json(data)
    raw = encode_data(data)
    try:
        return '"data":' + to_json(raw.decode())
    except UnicodeDecodeError:
        return f'"data_base64":"{base64.b64encode(raw).decode()}"'


def _members(event: NewEvent, shared: Attributes) -> str:
    members = [_data_member(event.data)]
    if event.namespace is not None:
        members.append('"namespace":' + to_json(event.namespace))
    if event.parent is not None:
        members.append('"parent":' + to_json(event.parent))
    if event.ttl is not None:
        members.append(f'"ttl_ms":{round(seconds_of(event.ttl) * 1000)}')
    own = {**(event.attributes or {}), **({} if event.type is None else {"type": event.type})}
    if own:  # on the node, they replace the attributes of the request
        encoded = {
            key: [{"base64": base64.b64encode(each).decode()} for each in _values(value)]
            for key, value in {**shared, **own}.items()
        }
        members.append('"attributes":' + to_json(encoded))
    return ",".join(members)


def encode_line(namespace: str, data: bytes, attributes: Attributes | None) -> bytes:
    """Returns the line of a batch for one event."""
    if attributes:
        return encode_batch([NewEvent(data, namespace, attributes)])
    return f'{{{_data_member(data)},"namespace":{to_json(namespace)}}}\n'.encode()


def check_batch(events: object) -> None:
    if isinstance(events, (str, bytes, bytearray, memoryview, Mapping)):
        raise TypeError(f"a batch is a list of events, not a {type(events).__name__}")


def encode_events(events: Iterable[object], shared: Attributes | None = None) -> list[str]:
    """Returns a JSON object for each event."""
    check_batch(events)
    return [
        f"{{{_members(new, shared or {}) if isinstance(new, NewEvent) else _data_member(new)}}}"
        for new in events
    ]


def encode_batch(events: Iterable[object], shared: Attributes | None = None) -> bytes:
    """Returns one line of JSON for each event."""
    return "\n".join([*encode_events(events, shared), ""]).encode()
