"""Tests of the package's imports, and of its messages when the library is missing."""

from __future__ import annotations

import ast
import graphlib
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


def test_modules_have_no_import_cycle() -> None:
    """Imports in functions and under TYPE_CHECKING count too."""
    files = {".".join(path.relative_to(SOURCE).with_suffix("").parts).removesuffix(".__init__"): path for path in SOURCE.glob("gorun/**/*.py")}
    imports: dict[str, set[str]] = {module: set() for module in files}
    for module, path in files.items():
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Import):
                imports[module].update(alias.name for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                assert node.module and not node.level, f"{path}:{node.lineno}: relative import, want an absolute one"
                names = (f"{node.module}.{alias.name}" for alias in node.names)
                imports[module].update(name if name in files else node.module for name in names)
    assert "gorun._rank.devices" in imports["gorun._rank.team"], "an import in a function was missed"
    graphlib.TopologicalSorter(imports).prepare()  # raises a CycleError that lists the modules
