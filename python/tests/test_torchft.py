"""gorun.torchft. Each replica is a gorun job of its own, which runs ranks/frameworks/with_torchft.py."""

from __future__ import annotations

import contextlib
import importlib.util
import os
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator

import pytest

PYTHON = pathlib.Path(__file__).resolve().parents[1]
SCRIPT = PYTHON / "tests/ranks/frameworks/with_torchft.py"


@contextlib.contextmanager
def replica(role: str, folder: pathlib.Path, lighthouse: str = "", script: pathlib.Path = SCRIPT) -> Iterator[subprocess.Popen[str]]:
    path = os.pathsep.join(filter(None, [str(PYTHON), os.environ.get("PYTHONPATH")]))
    own = {"PYTHONPATH": path, "TORCHFT_LIGHTHOUSE": lighthouse, **{f"XDG_{name}": str(folder) for name in ("STATE_HOME", "RUNTIME_DIR", "CONFIG_HOME")}}
    command = ["timeout", "180", str(PYTHON.parent / "bin/gorun"), "-np", "1", sys.executable, str(script), role]
    with subprocess.Popen(command, cwd=folder, env={**os.environ, **own}, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as job:
        try:
            yield job
        finally:
            job.terminate()


def said(job: subprocess.Popen[str], start: str) -> str:
    """Return the rest of the job's next line that begins with ``start``."""
    for line in job.stdout or ():
        if line.startswith("[0] " + start):
            return line.removeprefix("[0] " + start).strip()
    raise AssertionError(f"the {job.args[-1]} exited with status {job.wait()} before it said {start!r}")


@pytest.mark.skipif(not importlib.util.find_spec("torchft"), reason="torchft is not installed")
def test_a_replica_is_killed_and_heals(tmp_path: pathlib.Path) -> None:
    with replica("survivor", tmp_path) as survivor:
        lighthouse = said(survivor, "lighthouse")
        with replica("victim", tmp_path, lighthouse) as victim:
            said(victim, "ready")
            print(file=survivor.stdin, flush=True)
            assert victim.wait() == 137
        said(survivor, "continued alone")
        with replica("replacement", tmp_path, lighthouse) as replacement:
            said(replacement, "ready")
            print(file=survivor.stdin, flush=True)
            assert said(replacement, "step") == said(survivor, "step")
            assert (replacement.wait(), survivor.wait()) == (0, 0)


@pytest.mark.skipif(not importlib.util.find_spec("torchft"), reason="torchft is not installed")
def test_snippet_of_the_guide(tmp_path: pathlib.Path) -> None:
    from torchft.coordination import LighthouseServer

    (text,) = re.findall(r"```python\n(# replica\.py\n.*?)```", (PYTHON.parent / "docs/guides/pytorch.md").read_text(), re.DOTALL)
    (tmp_path / "replica.py").write_text(text)
    lighthouse = LighthouseServer(bind="127.0.0.1:0", min_replicas=1)
    port = lighthouse.address().rpartition(":")[2]
    with replica("snippet", tmp_path, f"http://127.0.0.1:{port}", tmp_path / "replica.py") as job:
        assert (said(job, "steps"), job.wait()) == ("10", 0)
    lighthouse.shutdown()


def test_import_without_torchft_names_the_remedy() -> None:
    code = "import sys; sys.modules['torchft'] = None; import gorun.torchft"
    errors = subprocess.run([sys.executable, "-c", code], cwd=PYTHON, stderr=subprocess.PIPE, text=True, timeout=60).stderr
    assert errors.splitlines()[-1].startswith("ImportError: gorun.torchft needs torchft") and errors.count("Traceback") == 1, errors
