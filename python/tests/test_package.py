"""What importing the package does, and what it says without its library."""

from __future__ import annotations

import pathlib
import shutil
import subprocess
import sys

import pytest

SOURCE = pathlib.Path(__file__).resolve().parents[1]


def run(code: str, folder: pathlib.Path = SOURCE) -> str:
    return subprocess.run([sys.executable, "-c", code], cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300).stdout


@pytest.mark.parametrize("first", ["import gorun.numpy, sys; assert 'torch' not in sys.modules", "import gorun.distributed"])
def test_the_backend_is_known_when_torch_comes_later(first: str) -> None:
    assert run(first + "; import torch; print(torch.distributed.Backend.GORUN.lower())").endswith("gorun\n")


@pytest.mark.parametrize(
    ("system", "libc", "remedy"),
    [("Linux", "glibc", "install a wheel from `make wheel`"), ("Linux", "musl", "use an image with glibc"), ("Darwin", "", "use a Linux container")],
)
def test_a_missing_library_has_a_remedy(tmp_path: pathlib.Path, system: str, libc: str, remedy: str) -> None:
    shutil.copy(SOURCE / "gorun/_native.py", tmp_path)
    assert remedy in run(
        f"import _native, platform; platform.system = lambda: {system!r}; platform.libc_ver = lambda: ({libc!r}, ''); _native.load()", tmp_path
    )
