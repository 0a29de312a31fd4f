"""Credentials for logins: certificate authorities, keys that sign JWTs, and an identity provider.

Times are seconds from now, so `end=-1` is a certificate that has expired.
"""

import base64
import contextlib
import datetime
import http.server
import ipaddress
import itertools
import json
import os
import ssl
import sys
import threading
import time

sys.path.append("/usr/lib/python3/dist-packages")  # Debian's modules, also for another Python

import jwt
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

ALGORITHMS = ("RS256", "PS256", "ES256", "EdDSA")
SIGNERS = jwt.algorithms.get_default_algorithms()
AUDIENCE = "weir"
YEAR = 365 * 86400
PURPOSES = {"client": ExtendedKeyUsageOID.CLIENT_AUTH, "server": ExtendedKeyUsageOID.SERVER_AUTH}
DISCOVERY_PATH = "/.well-known/openid-configuration"
KEYS_PATH = "/keys"

numbers = itertools.count(1)


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)
    return path


def private_pem(key):
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


class Certificate:
    """`file` holds the certificate and its intermediates, and `key_file` its key.

    A `name` of None leaves the common name out. Without an issuer, it signs itself.
    """

    def __init__(self, folder, name, issuer, extensions, start, end):
        self.key = ec.generate_private_key(ec.SECP256R1())
        parts = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, "tests")]
        if name is not None:
            parts.append(x509.NameAttribute(NameOID.COMMON_NAME, name, _validate=False))
        self.subject = x509.Name(parts)
        signer = issuer or self
        now = datetime.datetime.now(datetime.UTC)
        builder = (
            x509.CertificateBuilder(signer.subject, self.subject, self.key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now + datetime.timedelta(seconds=start))
            .not_valid_after(now + datetime.timedelta(seconds=end))
        )
        for extension in (
            x509.SubjectKeyIdentifier.from_public_key(self.key.public_key()),
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.key.public_key()),
            *extensions,
        ):
            is_critical = isinstance(extension, x509.BasicConstraints | x509.KeyUsage)
            builder = builder.add_extension(extension, is_critical)
        self.pem = builder.sign(signer.key, SHA256()).public_bytes(serialization.Encoding.PEM)
        self.chain = self.pem + issuer.chain if issuer else b""  # a root is never sent
        stem = os.path.join(folder, f"certificate-{next(numbers)}")
        self.file = write(stem + ".pem", self.chain or self.pem)
        self.key_file = write(stem + ".key", private_pem(self.key))


class Authority(Certificate):
    """A certificate authority, which writes its files to `folder`. Others trust its `file`."""

    def __init__(self, folder, name="authority", issuer=None, start=-3600, end=YEAR):
        os.makedirs(folder, exist_ok=True)
        self.folder = folder
        may_sign = x509.KeyUsage(False, False, False, False, False, True, True, False, False)
        extensions = (x509.BasicConstraints(ca=True, path_length=None), may_sign)
        super().__init__(folder, name, issuer, extensions, start, end)

    def intermediate(self, name="intermediate", **validity):
        return Authority(self.folder, name, self, **validity)

    def issue(self, name, purpose="client", start=-3600, end=YEAR):
        """The purpose is "client", "server" or None. A server's certificate is for loopback."""
        extensions = [x509.ExtendedKeyUsage([PURPOSES[purpose]])] if purpose else []
        if purpose == "server":
            loopback = x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
            extensions.append(x509.SubjectAlternativeName([x509.DNSName("localhost"), loopback]))
        return Certificate(self.folder, name, self, extensions, start, end)


def bundle(path, *authorities):
    """Writes several authorities to one file, and returns its path."""
    return write(path, b"".join(authority.pem for authority in authorities))


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def without_none(members):
    return {name: value for name, value in members.items() if value is not None}


class SigningKey:
    """A key for one of ALGORITHMS. `jwk` is its public half, as a provider publishes it."""

    def __init__(self, algorithm="ES256", kid=None, rsa_bits=2048):
        self.algorithm = algorithm
        self.kid = kid or f"key-{next(numbers)}"
        if algorithm == "ES256":
            self.key = ec.generate_private_key(ec.SECP256R1())
            point = self.key.public_key().public_numbers()
            # PyJWT 2.6 drops leading zeros of the coordinates, which RFC 7518 forbids.
            x, y = (base64url(number.to_bytes(32, "big")) for number in (point.x, point.y))
            public = {"kty": "EC", "crv": "P-256", "x": x, "y": y}
        else:
            is_rsa = algorithm != "EdDSA"
            self.key = (
                rsa.generate_private_key(65537, rsa_bits)
                if is_rsa
                else ed25519.Ed25519PrivateKey.generate()
            )
            public = json.loads(SIGNERS[algorithm].to_jwk(self.key.public_key()))
            public.pop("key_ops", None)
        self.jwk = {**public, "kid": self.kid, "alg": algorithm, "use": "sig"}

    def sign(self, claims, header=None):
        """A JWT made by PyJWT. `header` adds members; a `typ` of None leaves that out."""
        headers = {"kid": self.kid} | (header or {})
        return jwt.encode(claims, self.key, self.algorithm, headers)

    def sign_raw(self, header, claims, algorithm=None):
        """A JWT with exactly this header and these claims, each a dict or any bytes."""
        parts = (p if isinstance(p, bytes) else json.dumps(p).encode() for p in (header, claims))
        signed = ".".join(map(base64url, parts))
        signer = SIGNERS[algorithm or self.algorithm]
        return f"{signed}.{base64url(signer.sign(signed.encode(), self.key))}"


def key_set(*keys):
    return {"keys": [key.jwk for key in keys]}


def write_key_set(path, *keys):
    """Writes a file for `--keys`, and returns its path."""
    return write(path, json.dumps(key_set(*keys)).encode())


def claims_of(issuer, subject="alice", lifetime=3600, **claims):
    """Valid claims, changed by `claims`. A value of None leaves that claim out."""
    usual = {"iss": issuer, "sub": subject, "aud": AUDIENCE, "exp": int(time.time()) + lifetime}
    return without_none(usual | claims)


class ProviderHandler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        provider = self.server.provider
        provider.requests.append(self.path)
        provider.may_answer.wait()
        status, body, *headers = provider.answer(self.path)
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in (("Content-Type", "application/json"), *headers):
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class ProviderServer(http.server.ThreadingHTTPServer):
    def finish_request(self, request, address):
        if self.provider.is_down:
            return
        with contextlib.suppress(OSError), self.context.wrap_socket(request, True) as secured:
            super().finish_request(secured, address)


class Provider:
    """An identity provider on loopback, with https. Change these attributes at any time:

    keys      the published SigningKeys; `token` signs with the last
    answers   {path: (status, bytes or JSON, (header, value)...)}, which replace the usual answers
    is_down   closes each connection at once
    requests  the paths that were asked for
    """

    def __init__(self, folder, *keys):
        self.authority = Authority(folder, "provider's authority")
        self.keys = list(keys) or [SigningKey()]
        self.answers = {}
        self.is_down = False
        self.requests = []
        self.may_answer = threading.Event()
        self.may_answer.set()
        certificate = self.authority.issue("provider", "server")
        self.server = ProviderServer(("127.0.0.1", 0), ProviderHandler)
        self.server.provider = self
        self.server.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server.context.load_cert_chain(certificate.file, certificate.key_file)
        self.issuer = f"https://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def answer(self, path):
        usual = {
            DISCOVERY_PATH: (200, {"issuer": self.issuer, "jwks_uri": self.issuer + KEYS_PATH}),
            KEYS_PATH: (200, key_set(*self.keys)),
        }
        return (usual | self.answers).get(path, (404, b"not found"))

    @property
    def trust_options(self):
        """The options of `weir access trust NAME` for this provider."""
        return ("--issuer", self.issuer, "--audience", AUDIENCE, "--issuer-ca", self.authority.file)

    @property
    def fetches(self):
        """How many fetches have begun."""
        return self.requests.count(DISCOVERY_PATH)

    def token(self, subject="alice", key=None, header=None, **claims):
        """A JWT; `claims` are those of claims_of, such as `lifetime=-57` or `groups=["a"]`."""
        return (key or self.keys[-1]).sign(claims_of(self.issuer, subject, **claims), header)

    def rotate(self, algorithm="ES256", keeps_old=True):
        """Publishes a new key, and returns it."""
        self.keys = [*(self.keys if keeps_old else ()), SigningKey(algorithm)]
        return self.keys[-1]

    def hang(self):
        """Takes requests, but answers none until `resume`."""
        self.may_answer.clear()

    def resume(self):
        self.may_answer.set()

    def close(self):
        self.resume()
        self.server.shutdown()
        self.server.server_close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
