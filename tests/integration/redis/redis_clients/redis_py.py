"""Uses a server through redis-py: redis_py.py PORT PASSWORD. See test_redis_clients.py."""

import sys
from concurrent.futures import ThreadPoolExecutor

import redis

PORT, PASSWORD = int(sys.argv[1]), sys.argv[2]
KEY = "/app/orders"


def connect(password=PASSWORD):
    return redis.Redis("127.0.0.1", PORT, password=password, client_name="test")


def same(actual, expected):
    assert actual == expected, f"{actual!r:.500} is not {expected!r:.500}"


def error_of(function, *arguments):
    try:
        return function(*arguments)
    except redis.RedisError as error:
        return error


client = connect()
same(client.client_getname(), "test")
assert isinstance(error_of(connect(None).xlen, KEY), redis.AuthenticationError)
assert "WRONGPASS" in str(error_of(connect("wrong").xlen, KEY))
same(client.info()["loading"], 0)

# Adding and reading
fields = {b"sku": b"42", b"binary": bytes(range(256))}
first = client.xadd(KEY, fields)
second = client.xadd(KEY, {"data": "plain"})
same(client.xrange(KEY), [(first, fields), (second, {b"data": b"plain"})])
same(client.xrevrange(KEY, count=1), [(second, {b"data": b"plain"})])
info = client.xinfo_stream(KEY)
same((info["length"], info["first-entry"], info["last-generated-id"]), (2, (first, fields), second))
same(list(client.scan_iter("/app/*", _type="stream")), [KEY.encode()])

# Blocking
same(client.xread({KEY: "$"}, block=10), [])
with ThreadPoolExecutor() as pool:
    blocked = pool.submit(client.xread, {KEY: second}, block=0)
    same(client.xread({KEY: "$"}, block=10), [])
    third = client.xadd(KEY, {"n": 3})
    same(blocked.result(), [[KEY.encode(), [(third, {b"n": b"3"})]]])

# Pipelines. The library sends all commands before it reads a reply, by default inside MULTI.
for key, count, transaction in (("/app/piped", 50_000, False), ("/app/atomic", 10_000, True)):
    pipeline = client.pipeline(transaction)
    for n in range(count):
        pipeline.xadd(key, {"n": n})
    ids = pipeline.execute()
    same(client.xlen(key), count)
    last = [(ids[n], {b"n": b"%d" % n}) for n in range(count - 1000, count)]
    same(client.xrange(key, ids[-1000]), last)

# A group
client.xgroup_create(KEY, "mail", 0)
assert "BUSYGROUP" in str(error_of(client.xgroup_create, KEY, "mail", 0))
[[_, taken]] = client.xreadgroup("mail", "a", {KEY: ">"}, count=2)
same([id for id, _ in taken], [first, second])
same(client.pipeline().xack(KEY, "mail", first).xdel(KEY, first).execute(), [1, 1])
same(client.xpending(KEY, "mail")["consumers"], [{"name": b"a", "pending": 1}])
same(client.xautoclaim(KEY, "mail", "b", 0)[1], [(second, {b"data": b"plain"})])
[pending] = client.xpending_range(KEY, "mail", "-", "+", 10)
same((pending["consumer"], pending["times_delivered"]), (b"b", 2))
same([(group["name"], group["pending"]) for group in client.xinfo_groups(KEY)], [(b"mail", 1)])
same(client.xack(KEY, "mail", second), 1)

print("restart", flush=True)
sys.stdin.readline()
fourth = client.xadd(KEY, {"n": 4})
same([id for id, _ in client.xrange(KEY)], [second, third, fourth])
print("done")
