"""A TCP proxy in front of a node, which cuts off or withholds answers."""

import contextlib
import socket
import threading


class AnswerCutter:
    """Each connection passes on `budget` bytes of answers, and is then closed.

    A budget of None passes on everything. With `stalls`, the connection stays open and silent.
    Answers to /livez always pass, or a client that asks first would avoid the proxy.
    """

    def __init__(self, node, budget=None, stalls=False):
        self.node, self.budget, self.stalls = node, budget, stalls
        self.cuts = 0
        self.is_mute = False  # sets the budget to 0, also for the open connections
        self.refused = None  # a request with these bytes ends its connection
        self.unanswered = None  # the next request with these bytes sets `cuts_next`
        self.cuts_next = False  # the next answer, on any connection, is cut off before it begins
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                client = self.listener.accept()[0]
                threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with contextlib.suppress(OSError), client, self.node.connect(timeout=60) as server:
            probing = threading.Event()
            arguments = (client, server, probing)
            forward = threading.Thread(target=self._forward, args=arguments, daemon=True)
            forward.start()
            left = self.budget
            while piece := server.recv(65536):
                if probing.is_set():
                    client.sendall(piece)
                    continue
                left = 0 if self.is_mute else left
                if self.cuts_next:
                    self.cuts_next, left = False, 0
                client.sendall(piece[:left])
                if left is not None and (left := left - len(piece)) < 0:
                    self.cuts += 1
                    if self.stalls:
                        forward.join()
                    break
            client.shutdown(socket.SHUT_RDWR)

    def _forward(self, client, server, probing):
        with contextlib.suppress(OSError):
            while piece := client.recv(65536):
                if self.refused and self.refused in piece:
                    break
                if self.unanswered and self.unanswered in piece:
                    self.unanswered, self.cuts_next = None, True
                if piece.startswith(b"GET /livez "):
                    probing.set()
                else:
                    probing.clear()
                server.sendall(piece)
            server.shutdown(socket.SHUT_RDWR)
