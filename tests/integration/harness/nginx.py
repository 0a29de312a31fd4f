"""Starts nginx with one server block, on a loopback port."""

import os

from harness.weir_test import Process


def start_nginx(folder, location, port, upstream=""):
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    paths = "".join(f"{kind}_temp_path {folder}/{kind};\n" for kind in kinds)
    path = os.path.join(folder, "nginx.conf")
    with open(path, "w", encoding="ascii") as file:
        file.write(
            f"daemon off; master_process off; pid {folder}/pid; error_log stderr notice;\n"
            f"events {{ }} http {{ access_log off;\n{paths}{upstream}"
            f"server {{ listen 127.0.0.1:{port};\n{location} }} }}\n"
        )
    nginx = Process(["nginx", "-e", "stderr", "-p", folder, "-c", path])
    nginx.stderr.wait_line("nginx/")
    return nginx
