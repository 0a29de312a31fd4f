"""Ed25519 signatures (RFC 8032), for programs without the package cryptography.

Python's integers do not work in constant time. To keep the time of a signature from depending on
its secret scalars, every multiplication makes the same 64 additions, none of them of the neutral
point, and starts from coordinates that are scaled by a random factor.
"""

import functools
import hashlib
import secrets

Point = tuple[int, int, int, int]  # extended coordinates: X, Y, Z, T

PRIME = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493
TWICE_D = -2 * 121665 * pow(121666, -1, PRIME) % PRIME
BASE_X = 15112221349535400772501151409588531511454012693041857206046113283949847762202
BASE_Y = 4 * pow(5, -1, PRIME) % PRIME
DIGITS = 64  # of a scalar, in base 16
ALL_ONES = int("1" * DIGITS, 16)


def add(first: Point, second: Point) -> Point:
    x1, y1, z1, t1 = first
    x2, y2, z2, t2 = second
    a = (y1 - x1) * (y2 - x2) % PRIME
    b = (y1 + x1) * (y2 + x2) % PRIME
    c = t1 * t2 % PRIME * TWICE_D % PRIME
    d = 2 * z1 * z2 % PRIME
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % PRIME, g * h % PRIME, f * g % PRIME, e * h % PRIME


@functools.cache
def base_multiples() -> list[list[Point]]:
    """Row i, column j is the base point times (j + 1) * 16**i."""
    x, y = BASE_X * TWICE_D % PRIME, BASE_Y * TWICE_D % PRIME  # so that Z is not short
    point = (x, y, TWICE_D, x * BASE_Y % PRIME)
    rows = []
    for _ in range(DIGITS):
        row = [point]
        while len(row) < 16:
            row.append(add(row[-1], point))
        rows.append(row)
        point = row[-1]
    return rows


def multiply_base(scalar: int) -> bytes:
    """Returns the encoding of the base point times the scalar."""
    digits = (scalar - ALL_ONES) % ORDER + 8 * ORDER  # the table adds 1 to each digit
    factor = secrets.randbelow(PRIME - 1) + 1
    point = (0, factor, factor, 0)
    for at, row in enumerate(base_multiples()):
        point = add(point, row[digits >> 4 * at & 15])
    inverse = pow(point[2], -1, PRIME)
    x, y = point[0] * inverse % PRIME, point[1] * inverse % PRIME
    return (y | (x & 1) << 255).to_bytes(32, "little")


def hash_to_scalar(data: bytes) -> int:
    return int.from_bytes(hashlib.sha512(data).digest(), "little") % ORDER


class SigningKey:
    def __init__(self, seed: bytes) -> None:
        digest = hashlib.sha512(seed).digest()
        self._scalar = int.from_bytes(digest[:32], "little") & (2**254 - 8) | 2**254
        self._prefix = digest[32:]
        self.public = multiply_base(self._scalar)

    def sign(self, message: bytes) -> bytes:
        nonce = hash_to_scalar(self._prefix + message)
        commitment = multiply_base(nonce)
        challenge = hash_to_scalar(commitment + self.public + message)
        return commitment + ((nonce + challenge * self._scalar) % ORDER).to_bytes(32, "little")
