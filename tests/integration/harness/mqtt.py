"""A small client of MQTT 5 and 3.1.1, which shows packets as they are and repeats nothing.

Properties are keyword arguments with the names of PROPERTIES. `user` is a list of pairs, and
`subscription_ids` a list of numbers.
"""

import collections
import contextlib
import dataclasses
import socket
import ssl
from typing import Any, Self

from harness.weir_test import SLOWNESS, expect

V311, V5 = 4, 5
CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE = range(1, 9)
SUBACK, UNSUBSCRIBE, UNSUBACK, PINGREQ, PINGRESP, DISCONNECT, AUTH = range(9, 16)
NO_LOCAL, RETAIN_AS_PUBLISHED, RETAINED_IF_NEW, RETAINED_NEVER = 0x04, 0x08, 0x10, 0x20

Properties = dict[str, Any]

# The identifier of each property, and its type or its width in bytes.
PROPERTIES: dict[str, tuple[int, int | str]] = {
    "format": (1, 1),
    "expiry": (2, 4),
    "content_type": (3, "text"),
    "response_topic": (8, "text"),
    "correlation": (9, "bytes"),
    "subscription_ids": (11, "varint"),
    "session_expiry": (17, 4),
    "assigned_id": (18, "text"),
    "server_keep_alive": (19, 2),
    "authentication_method": (21, "text"),
    "wants_reasons": (23, 1),
    "will_delay": (24, 4),
    "reason": (31, "text"),
    "receive_max": (33, 2),
    "topic_alias_max": (34, 2),
    "topic_alias": (35, 2),
    "qos_max": (36, 1),
    "has_retain": (37, 1),
    "user": (38, "pair"),
    "packet_bytes_max": (39, 4),
    "has_wildcards": (40, 1),
    "has_subscription_ids": (41, 1),
    "has_shared": (42, 1),
}
PROPERTY_NAMES = {number: name for name, (number, _) in PROPERTIES.items()}
REPEATED = ("subscription_ids", "user")


@dataclasses.dataclass
class Message:
    """A PUBLISH, or a will."""

    topic: str
    payload: bytes = b""
    qos: int = 1
    retain: bool = False
    properties: Properties = dataclasses.field(default_factory=dict)
    dup: bool = False
    id: int = 0


@dataclasses.dataclass
class Packet:
    """Any other packet of a server. SUBACK and UNSUBACK have `codes`, and the others `code`."""

    type: int
    id: int = 0
    code: int = 0
    codes: list[int] = dataclasses.field(default_factory=list)
    properties: Properties = dataclasses.field(default_factory=dict)
    has_session: bool = False

    @property
    def reason(self) -> str:
        return self.properties.get("reason", "")


def as_bytes(value: str | bytes) -> bytes:
    return value.encode() if isinstance(value, str) else value


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def string(value: str | bytes) -> bytes:
    return len(as_bytes(value)).to_bytes(2) + as_bytes(value)


def frame(kind: int, body: bytes = b"", flags: int = 0) -> bytes:
    return bytes([kind << 4 | flags]) + varint(len(body)) + body


def encode_properties(version: int, properties: Properties) -> bytes:
    """3.1.1 has none, so they are left out."""
    if version != V5:
        return b""
    encoded = b""
    for name, given in properties.items():
        number, kind = PROPERTIES[name]
        for value in given if name in REPEATED else [given]:
            encoded += bytes([number])
            if isinstance(kind, int):
                encoded += value.to_bytes(kind)
            elif kind == "pair":
                encoded += string(value[0]) + string(value[1])
            else:
                encoded += varint(value) if kind == "varint" else string(value)
    return varint(len(encoded)) + encoded


def encode_connect(
    client_id: str = "",
    version: int = V5,
    clean: bool = True,
    keep_alive: int = 0,
    password: str | None = None,
    will: Message | None = None,
    **properties: Any,
) -> bytes:
    flags, payload = clean << 1, string(client_id)
    if will:
        flags |= 0x04 | will.qos << 3 | will.retain << 5
        payload += encode_properties(version, will.properties)
        payload += string(will.topic) + string(will.payload)
    if password is not None:
        flags |= 0xC0
        payload += string("device") + string(password)
    head = string("MQTT") + bytes([version, flags]) + keep_alive.to_bytes(2)
    return frame(CONNECT, head + encode_properties(version, properties) + payload)


def encode_publish(version: int, message: Message) -> bytes:
    body = string(message.topic) + (message.id.to_bytes(2) if message.qos else b"")
    body += encode_properties(version, message.properties) + message.payload
    return frame(PUBLISH, body, message.dup << 3 | message.qos << 1 | message.retain)


class Reader:
    """Takes fields off the front of a packet's body."""

    def __init__(self, data: bytes) -> None:
        self.rest = data

    def take(self, count: int) -> bytes:
        expect(count <= len(self.rest), "the server's packet is too short", self.rest)
        taken, self.rest = self.rest[:count], self.rest[count:]
        return taken

    def value(self, kind: int | str) -> Any:
        if isinstance(kind, int):
            return int.from_bytes(self.take(kind))
        if kind == "varint":
            byte = self.value(1)
            return byte if byte < 128 else byte & 127 | self.value("varint") << 7
        if kind == "pair":
            return self.value("text"), self.value("text")
        data = self.take(self.value(2))
        return data.decode() if kind == "text" else data

    def properties(self) -> Properties:
        found: Properties = {}
        reader = Reader(self.take(self.value("varint")))
        while reader.rest:
            name = PROPERTY_NAMES[reader.value(1)]
            value = reader.value(PROPERTIES[name][1])
            if name in REPEATED:
                found.setdefault(name, []).append(value)
            else:
                expect(name not in found, f"the server has repeated the property {name}")
                found[name] = value
        return found


def decode(version: int, first: int, body: bytes) -> Message | Packet:
    kind, reader = first >> 4, Reader(body)
    if kind == PUBLISH:
        qos, topic = first >> 1 & 3, reader.value("text")
        packet_id = reader.value(2) if qos else 0
        properties = reader.properties() if version == V5 else {}
        is_retained, is_repeat = bool(first & 1), bool(first & 8)
        return Message(topic, reader.rest, qos, is_retained, properties, is_repeat, packet_id)
    packet = Packet(kind)
    if kind == CONNACK:
        packet.has_session = bool(reader.value(1))
    elif kind not in (PINGRESP, DISCONNECT):
        packet.id = reader.value(2)
    if reader.rest and kind not in (SUBACK, UNSUBACK):
        packet.code = reader.value(1)
    if reader.rest and version == V5:
        packet.properties = reader.properties()
    packet.codes = list(reader.rest)
    expect(kind in (SUBACK, UNSUBACK) or not reader.rest, "the server's packet is too long", body)
    return packet


class Connection:
    """A connection that has not sent CONNECT yet. Reading raises EOFError once it is closed."""

    def __init__(
        self, port: int, version: int = V5, tls: ssl.SSLContext | None = None, timeout: float = 30
    ) -> None:
        self.version = version
        self.socket = socket.create_connection(("127.0.0.1", port), timeout * SLOWNESS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="localhost")
        self.file = self.socket.makefile("rb")
        self.inbox: collections.deque[Message] = collections.deque()  # read, but not yet received
        self.last_id = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Drops the connection without DISCONNECT."""
        self.file.close()
        self.socket.close()

    def send(self, data: bytes) -> None:
        self.socket.sendall(data)

    def read_bytes(self, count: int) -> bytes:
        with contextlib.suppress(ConnectionResetError):
            data = self.file.read(count)
            if len(data) == count:
                return data
        raise EOFError("the server has closed the connection")

    def read(self) -> Message | Packet:
        first, length = self.read_bytes(1), self.read_bytes(1)
        while length[-1] & 128:
            length += self.read_bytes(1)
        return decode(self.version, first[0], self.read_bytes(Reader(length).value("varint")))

    def answer(self, kind: int) -> Packet:
        """The next packet, which must be of this type. Messages before it go to the inbox."""
        while isinstance(packet := self.read(), Message):
            self.inbox.append(packet)
        expect(packet.type == kind, f"expected a packet of type {kind}", packet)
        return packet

    def next_id(self) -> int:
        self.last_id = self.last_id % 65535 + 1
        return self.last_id

    def connect(self, client_id: str = "", **options: Any) -> Packet:
        """Returns CONNACK, also if it refuses. The options are those of encode_connect."""
        self.send(encode_connect(client_id, self.version, **options))
        return self.answer(CONNACK)

    def send_publish(
        self,
        topic: str,
        payload: str | bytes = b"",
        qos: int = 1,
        retain: bool = False,
        **properties: Any,
    ) -> int:
        """Does not wait for an answer. Returns the packet id."""
        message = Message(topic, as_bytes(payload), qos, retain, properties, id=self.next_id())
        self.send(encode_publish(self.version, message))
        return message.id

    def publish(self, topic: str, payload: str | bytes = b"", qos: int = 1, **options: Any) -> None:
        """Waits until a message of QoS 1 or 2 is accepted."""
        packet_id = self.send_publish(topic, payload, qos, **options)
        if qos:
            answer = self.answer(PUBACK if qos == 1 else PUBREC)
            expect(answer.id == packet_id and answer.code < 0x80, f"{topic} is refused", answer)
        if qos == 2:
            answer = self.release(packet_id)
            expect((answer.id, answer.code) == (packet_id, 0), "a wrong PUBCOMP", answer)

    def release(self, packet_id: int) -> Packet:
        self.send(frame(PUBREL, packet_id.to_bytes(2), 2))
        return self.answer(PUBCOMP)

    def change_filters(self, kind: int, filters: bytes, properties: Properties) -> Packet:
        head = self.next_id().to_bytes(2) + encode_properties(self.version, properties)
        self.send(frame(kind, head + filters, 2))
        answer = self.answer(kind + 1)
        expect(answer.id == self.last_id, "the answer has another packet id", answer)
        return answer

    def try_subscribe(
        self, *filters: str, qos: int = 1, options: int = 0, **properties: Any
    ) -> Packet:
        encoded = b"".join(string(text) + bytes([qos | options]) for text in filters)
        return self.change_filters(SUBSCRIBE, encoded, properties)

    def subscribe(self, *filters: str, **options: Any) -> list[int]:
        """All filters must be accepted. Returns the QoS granted to each."""
        answer = self.try_subscribe(*filters, **options)
        expect(len(answer.codes) == len(filters) and max(answer.codes) < 0x80, "refused", answer)
        return answer.codes

    def unsubscribe(self, *filters: str) -> list[int]:
        return self.change_filters(UNSUBSCRIBE, b"".join(map(string, filters)), {}).codes

    def receive(self, acknowledge: bool = True) -> Message:
        message = self.inbox.popleft() if self.inbox else self.read()
        assert isinstance(message, Message), f"expected a message: {message}"
        if acknowledge:
            self.acknowledge(message)
        return message

    def acknowledge(self, message: Message) -> None:
        if message.qos:
            self.send(frame(PUBACK, message.id.to_bytes(2)))

    def receive_before(self, topic: str) -> list[Message]:
        """The messages up to the next of this topic, which shows that no others are coming."""
        messages = []
        while (message := self.receive()).topic != topic:
            messages.append(message)
        return messages

    def ping(self) -> None:
        self.send(frame(PINGREQ))
        self.answer(PINGRESP)

    def disconnect(self, code: int = 0, **properties: Any) -> None:
        """Sends DISCONNECT, and waits until the server has closed the connection."""
        body = bytes([code]) + encode_properties(V5, properties) if self.version == V5 else b""
        self.send(frame(DISCONNECT, body))
        self.wait_closed()

    def wait_closed(self) -> Packet | None:
        """Reads to the end, and returns the last packet that is not a message."""
        last = None
        with self, contextlib.suppress(EOFError):
            while True:
                packet = self.read()
                if isinstance(packet, Message):
                    self.inbox.append(packet)
                else:
                    last = packet
        return last


class Mqtt(Connection):
    """A client that the server has accepted. The options are those of encode_connect."""

    def __init__(
        self,
        port: int,
        client_id: str = "",
        version: int = V5,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
        **options: Any,
    ) -> None:
        super().__init__(port, version, tls, timeout)
        self.connack = self.connect(client_id, **options)
        expect(self.connack.code == 0, f"the client {client_id!r} is refused", self.connack)


def persistent(port: int, client_id: str, **options: Any) -> Mqtt:
    """Resumes or begins a session that outlives its connection."""
    return Mqtt(port, client_id, **{"clean": False, "session_expiry": 3600, **options})
