"""Prints the value of each entry that it gets. Arguments: a key, and the ports of the nodes.

After an error it goes to the next node, and reads its own pending entries, whose answer was lost.
"""

import itertools
import os
import sys

import redis

key, name = sys.argv[1], f"worker{os.getpid()}"
unacknowledged = []
for port in itertools.cycle(sys.argv[2:]):
    client, after = redis.Redis("127.0.0.1", int(port)), "0"
    try:
        while True:
            if unacknowledged:
                client.xack(key, "g", *unacknowledged)
            reply = client.xreadgroup("g", name, {key: after}, count=3, block=1000)
            entries = reply[0][1] if reply else []
            unacknowledged = [entry_id for entry_id, _ in entries]
            after = after if entries else ">"
            for _, fields in entries:
                print(fields[b"job"].decode(), flush=True)
    except redis.RedisError:
        client.close()
