"""Certificates for tests, made with the program openssl."""

import os
import subprocess

from harness.weir_test import SLOWNESS

CONFIGURATION = """
[ca]
default_ca = authority
[authority]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
policy = names
copy_extensions = copy
unique_subject = no
[names]
commonName = supplied
"""
MAY_SIGN = ("-addext", "keyUsage=critical,keyCertSign")  # Python 3.13 demands it of an authority
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")


class Authority:
    """One of its own, in a folder of its own; `file` is what clients trust."""

    def __init__(self, folder, name="authority"):
        self.folder = folder
        self.file = os.path.join(folder, "authority.pem")
        os.makedirs(folder)
        for name, text in (("configuration", CONFIGURATION), ("index", "")):
            with open(os.path.join(folder, name), "w", encoding="ascii") as file:
                file.write(text)
        self.call("req", "-x509", *NEW_KEY, "-subj", f"/CN={name}", "-days", "2",
                  *MAY_SIGN, "-keyout", "authority.key", "-out", self.file)  # fmt: skip

    def call(self, *arguments):
        subprocess.run(
            ["openssl", *arguments], cwd=self.folder, stdin=subprocess.DEVNULL,
            capture_output=True, check=True, timeout=60 * SLOWNESS,
        )  # fmt: skip

    def intermediate(self, folder, end):
        """An authority that this one has signed, valid until `end`."""
        below = Authority(folder)
        request = os.path.join(folder, "authority.csr")
        below.call("req", "-new", "-key", "authority.key", "-subj", "/CN=intermediate", *MAY_SIGN,
                   "-addext", "basicConstraints=critical,CA:TRUE", "-out", request)  # fmt: skip
        self.call("ca", "-batch", "-notext", "-config", "configuration", "-cert", self.file,
                  "-keyfile", "authority.key", "-startdate", "20200101000000Z", "-enddate", end,
                  "-in", request, "-out", below.file)  # fmt: skip
        return below

    def sign(self, name, *alternatives, start="20200101000000Z", end="20991231000000Z"):
        """Files of a certificate for "DNS:a" or "IP:10.0.0.1", say, and of its key."""
        request, certificate, key = (
            os.path.join(self.folder, f"{name}.{ending}") for ending in ("csr", "pem", "key")
        )
        names = ("-addext", "subjectAltName=" + ",".join(alternatives)) if alternatives else ()
        self.call("req", *NEW_KEY, "-subj", f"/CN={name}", *names, "-keyout", key, "-out", request)
        self.call("ca", "-batch", "-notext", "-config", "configuration", "-cert", self.file,
                  "-keyfile", "authority.key", "-startdate", start, "-enddate", end,
                  "-in", request, "-out", certificate)  # fmt: skip
        return certificate, key
