"""A small client of the Redis protocol, which shows replies as they are."""

import socket


class Error(str):
    """An error reply. It is returned like any other value."""


class Simple(str):
    """A simple string, such as OK."""


def encode(*words):
    parts = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


class Resp:
    """One connection. Bulk strings are bytes, maps are dicts, and both kinds of null are None."""

    def __init__(self, port, timeout=30):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, *words):
        self.socket.sendall(encode(*words))

    def call(self, *words):
        self.send(*words)
        return self.read()

    def pipeline(self, commands):
        """Sends all commands before it reads their replies."""
        self.socket.sendall(b"".join(encode(*words) for words in commands))
        return [self.read() for _ in commands]

    def read(self):
        """Returns the next reply. Raises EOFError if the server has closed the connection."""
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise EOFError(line)
        kind, text = line[:1], line[1:-2]
        if kind in b"+-":
            return (Simple if kind == b"+" else Error)(text.decode(errors="replace"))
        if kind == b":":
            return int(text)
        if kind == b"_" or text == b"-1":
            return None
        if kind in b"$=":
            data = self.file.read(int(text) + 2)
            if len(data) < int(text) + 2:
                raise EOFError(line)
            return data[:-2]
        if kind == b"%":
            return {self.read(): self.read() for _ in range(int(text))}
        assert kind in b"*~>", line
        return [self.read() for _ in range(int(text))]
