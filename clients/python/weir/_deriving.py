"""Derived tokens. weir's docs/protocol.md has their layout."""

import base64
import functools
import hmac
import importlib
import re
import struct
import time
from collections.abc import Callable, Iterable
from typing import NamedTuple

from ._cluster import log
from ._ed25519 import SigningKey
from ._events import Duration, seconds_of

PREFIX = "weir_d."
LENGTH_MAX = 4096
LIFETIME_MS_MAX = 7 * 24 * 3600 * 1000
ENTRIES_MAX = 32
NAME_BYTES_MAX = 1024

NAME = re.compile(r"(?!/\$)[^\x00-\x1f\x7f-\x9f]+")
SUBTREE = re.compile(r"(?!/\$)([^*?\[\\\x00-\x1f\x7f-\x9f]*/)?\*\*")
LIKE_PATTERN = re.compile(r"(^|/)\*\*\Z|\\")

Rights = str | Iterable[str]


class Signer(NamedTuple):
    public: bytes
    sign: Callable[[bytes], bytes]


@functools.cache
def _warn_of_own_signatures() -> None:
    log.warning(
        "derive_token does not sign in constant time without the package cryptography: "
        "install it, or weir-client[signing]"
    )


def _signer_of(seed: bytes) -> Signer:
    try:
        ed25519 = importlib.import_module("cryptography.hazmat.primitives.asymmetric.ed25519")
        forms = importlib.import_module("cryptography.hazmat.primitives.serialization")
        key = ed25519.Ed25519PrivateKey.from_private_bytes(seed)
    except Exception:  # it is missing, or its OpenSSL lacks Ed25519
        _warn_of_own_signatures()
        own = SigningKey(seed)
        return Signer(own.public, own.sign)
    public = key.public_key().public_bytes(forms.Encoding.Raw, forms.PublicFormat.Raw)
    return Signer(public, key.sign)


@functools.lru_cache(maxsize=16)
def signing_key(maker: str) -> Signer:
    if maker.startswith(PREFIX):
        raise ValueError("a derived token cannot make further tokens")
    if maker.count(".") == 2:
        raise ValueError("a JWT cannot make tokens: use a token from `weir access add --delegate`")
    if not re.fullmatch(r"weir_[A-Za-z0-9_-]{42}[AEIMQUYcgkosw048]", maker):
        raise ValueError("the maker must be a token as `weir access add --delegate` printed it")
    secret = base64.urlsafe_b64decode(maker.removeprefix("weir_") + "=")
    return _signer_of(hmac.digest(secret, b"weir: key for derived tokens", "sha256"))


def _encode_entry(right: str, is_name: bool) -> bytes:
    text = right.encode()
    if not (NAME if is_name else SUBTREE).fullmatch(right) or len(text) > NAME_BYTES_MAX:
        kind = "a name such as /orders/7" if is_name else "a whole subtree such as /orders/**"
        raise ValueError(f"this right must be {kind}, outside /$, not {right[:100]!r}")
    return struct.pack(">?H", is_name, len(text)) + text


def _listed(*lists: Rights) -> list[str]:
    return [right for each in lists for right in ([each] if isinstance(each, str) else each)]


def _encode_entries(option: str, subtrees: Rights, names: list[str], literal: bool) -> list[bytes]:
    entries = [_encode_entry(subtree, False) for subtree in _listed(subtrees)]
    for name in names:
        if not literal and LIKE_PATTERN.search(name):
            raise ValueError(
                f"the name {name[:100]!r} looks like a pattern: pass a subtree as "
                f"{option}_subtree=, or add literal=True for a namespace with exactly this name"
            )
        entries.append(_encode_entry(name, True))
    return entries


def derive_token(
    maker: str,
    *,
    produce: Rights = (),
    read: Rights = (),
    consume: Rights = (),
    trim: Rights = (),
    produce_subtree: Rights = (),
    read_subtree: Rights = (),
    trim_subtree: Rights = (),
    literal: bool = False,
    lifetime: Duration = 600,
) -> str:
    """Returns a short-lived token for HTTP, signed by `maker`, a token with the right --delegate.

    Each name in `produce`, `read` and `trim` is one namespace, whatever a visitor's id has put into
    it. One that ends in "/**" or has a backslash needs `literal`. `consume` is the same as `read`.
    The other rights take subtrees, such as "/orders/**". No node is asked: nodes refuse the token
    when it is used, if the maker lacks one of its rights. Raises ValueError.
    """
    key = signing_key(maker.strip())
    lifetime_ms = seconds_of(lifetime) * 1000
    if not 1 <= lifetime_ms <= LIFETIME_MS_MAX:
        raise ValueError("the lifetime of a derived token must be from 1 ms to 7 days")
    produced = _encode_entries("produce", produce_subtree, _listed(produce), literal)
    consumed = _encode_entries("read", read_subtree, _listed(consume, read), literal)
    trimmed = _encode_entries("trim", trim_subtree, _listed(trim), literal)
    if max(map(len, (produced, consumed, trimmed))) > ENTRIES_MAX:
        raise ValueError(f"a list of rights has at most {ENTRIES_MAX} names and subtrees")
    if not (produced or consumed or trimmed):
        raise ValueError("a derived token needs rights: pass produce= or read=")
    now_ms = time.time_ns() // 1_000_000
    body = struct.pack(">B16sQQ", 1, key.public[:16], now_ms, now_ms + round(lifetime_ms))
    body += bytes([0, len(produced), len(consumed)]) + b"".join(produced + consumed)
    if trimmed:
        body += b"t" + bytes([len(trimmed)]) + b"".join(trimmed)
    signed = body + key.sign(b"weir: derived token" + body)
    token = PREFIX + base64.urlsafe_b64encode(signed).decode().rstrip("=")
    if len(token) > LENGTH_MAX:
        raise ValueError(f"a derived token has at most {LENGTH_MAX} characters: give fewer rights")
    return token
