"""Adds the bundled libraries to the SPDX document of a build."""

import json
import platform
from pathlib import Path
from typing import Any
from urllib.parse import quote

import sysroot

from . import conda
from .libfyaml import Libfyaml
from .libraries import LICENSES
from .machines import Machine

FYAML_LICENSE = "MIT AND BSD-2-Clause"  # BSD for its copy of xxHash


def package_url(name: str, version: str, architecture: str, source: str) -> str:
    """Scanners need `distro` and `upstream`: Debian's advisories name releases and sources."""
    system = platform.freedesktop_os_release()
    distro = f"{system['ID']}-{system.get('VERSION_ID', 'unstable')}"
    return (
        f"pkg:deb/{system['ID']}/{quote(name)}@{quote(version, safe=':')}"
        f"?arch={architecture}&distro={distro}&upstream={quote(source)}"
    )


def describe(name: str, version: str, licence: str, url: str, **more: str) -> dict[str, Any]:
    return {
        "SPDXID": "SPDXRef-" + name.replace("+", "p"),
        "name": name,
        "versionInfo": version,
        "licenseDeclared": licence,
        "licenseConcluded": licence,
        "downloadLocation": "NOASSERTION",
        "filesAnalyzed": False,
        "externalRefs": [
            {
                "referenceCategory": "PACKAGE-MANAGER",
                "referenceType": "purl",
                "referenceLocator": url,
            }
        ],
        **more,
    }


def describe_debian(package: sysroot.Package) -> dict[str, Any]:
    return describe(
        package.name,
        package.version,
        LICENSES[package.name],
        package_url(package.name, package.version, package.architecture, package.source),
        SPDXID="SPDXRef-debian-" + package.name.replace("+", "p"),
        supplier="Organization: Debian",
        sourceInfo=f"apt source {package.source}={package.source_version}",
    )


def describe_libstdcxx(machine: Machine) -> dict[str, Any]:
    version, build = conda.PINS[machine]["libstdcxx"]
    return describe(
        "libstdcxx",
        version,
        "GPL-3.0-or-later WITH GCC-exception-3.1",
        f"pkg:conda/libstdcxx@{version}?build={build}&channel=conda-forge&subdir={machine.conda}",
        supplier="Organization: conda-forge",
        sourceInfo=conda.GCC_SOURCE,
    )


def add_libraries(
    path: Path, machine: Machine, packages: list[sysroot.Package], libfyaml: Libfyaml | None
) -> None:
    document = json.loads(path.read_text(encoding="utf-8"))
    if libfyaml:  # The build has listed the libfyaml that it was linked with.
        for package in document["packages"]:
            if package["name"] == "libfyaml":
                package.update(versionInfo=libfyaml.version, licenseDeclared=FYAML_LICENSE)
                url = f"pkg:generic/libfyaml@{quote(libfyaml.version)}"
                package["externalRefs"][0]["referenceLocator"] = url
        for relationship in document["relationships"]:
            if relationship["relatedSpdxElement"] == "SPDXRef-libfyaml":
                relationship["relationshipType"] = "CONTAINS"
    for package in [*map(describe_debian, packages), describe_libstdcxx(machine)]:
        document["packages"].append(package)
        document["relationships"].append(
            {
                "spdxElementId": "SPDXRef-weir",
                "relationshipType": "CONTAINS",
                "relatedSpdxElement": package["SPDXID"],
            }
        )
    document["documentNamespace"] += "-tarball" + machine.spdx_suffix
    path.write_text(json.dumps(document, indent=2) + "\n", encoding="utf-8")
