"""Ways to see what MQTT clients get, and that they get nothing else, without waiting for a time."""

import itertools
from collections.abc import Iterator

from harness.mqtt import Connection, Message, Mqtt
from harness.weir_test import Server

MARKERS = "marker/"
marker_numbers = itertools.count()


def receive_pending(client: Connection) -> Iterator[Message]:
    """The messages that the node has for the client now, which come before a new message."""
    marker = f"{MARKERS}{next(marker_numbers)}"
    client.subscribe(marker)
    client.publish(marker)
    while (message := client.receive()).topic != marker:
        if not message.topic.startswith(MARKERS):
            yield message
    client.unsubscribe(marker)


def pending(client: Connection) -> list[Message]:
    return list(receive_pending(client))


def payloads(messages: list[Message]) -> list[str]:
    return [message.payload.decode() for message in messages]


def retained(node: Server, *filters: str, **options: object) -> dict[str, str]:
    """The values that a new subscriber gets."""
    with Mqtt(node.port, **options) as client:
        client.subscribe(*filters)
        return {m.topic: m.payload.decode() for m in pending(client) if m.retain}


def stored(node: Server, pattern: str) -> list[str]:
    """The data of the events, as any consumer reads it."""
    return node.weir("consume", "-n", pattern, "--output", "raw", seconds=60).lines


def add_token(node: Server, name: str, *rights: str) -> str:
    """The token also has the rights that `pending` needs."""
    markers = ("--produce", f"/{MARKERS}**", "--read", f"/{MARKERS}**")
    return node.weir("access", "add", name, *rights, *markers).stdout.strip()


def meet(*nodes: Server) -> None:
    """Waits until each node has what the others have now, which are the causes of a new event."""
    name = f"/{MARKERS}{next(marker_numbers)}"
    for node in nodes:
        node.produce(name, "met")
    for node in nodes:
        node.weir("consume", "-n", name, "--tail", "--limit", str(len(nodes)), seconds=60)
