"""Hatch hooks that set the wheel's version and platform, and add the Go binaries."""

from __future__ import annotations

import os
import pathlib
import subprocess
import sysconfig
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface

NEXT_RELEASE = "0.4.0"


class Version(MetadataHookInterface):  # type: ignore[misc]
    """Takes a release's version from WHEEL_VERSION and any other from the commit, so that pip upgrades to later commits."""

    def update(self, metadata: dict[str, Any]) -> None:
        metadata["version"] = os.environ.get("WHEEL_VERSION") or f"{NEXT_RELEASE}.dev{self._commit()}"

    def _commit(self) -> str:
        command = ["git", "log", "-1", "--date=format-local:%Y%m%d%H%M%S", "--format=%cd+g%h"]
        try:
            return subprocess.run(command, cwd=self.root, env={**os.environ, "TZ": "UTC0"}, capture_output=True, check=True, text=True).stdout.strip()
        except (OSError, subprocess.CalledProcessError):  # a source tree without git
            return "0"


class Binaries(BuildHookInterface):  # type: ignore[misc]
    """Adds the binaries that scripts/wheel built in WHEEL_BINARIES, or else the library from `make python`."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = pathlib.Path(self.root)
        library = root / "gorun" / "libgorun.so"
        if built := os.environ.get("WHEEL_BINARIES"):
            library = pathlib.Path(built, library.name)
            build_data["shared_scripts"][os.path.join(built, "gorun")] = "gorun"
        if not library.exists():
            raise SystemExit("gorun's library is not built: run `make wheel` and install the wheel from dist/")
        if version != "editable":
            build_data["force_include"][str(library)] = "gorun/libgorun.so"
        build_data["force_include_editable" if version == "editable" else "force_include"][str(root / "gorun.pth")] = "gorun.pth"
        build_data["pure_python"] = False
        build_data["tag"] = "py3-none-" + os.environ.get("WHEEL_PLATFORM", sysconfig.get_platform().replace("-", "_").replace(".", "_"))
