"""Sends one pipeline of XADDs with the default settings of redis-py, and prints each reply."""

import sys

import redis

port, key, count = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
pipeline = redis.Redis(host="127.0.0.1", port=port).pipeline(transaction=False)
for number in range(count):
    pipeline.xadd(key, {"n": number, "padding": "x" * 100})
replies = pipeline.execute(raise_on_error=False)
print("\n".join(r.decode() if isinstance(r, bytes) else f"-{r}" for r in replies))
