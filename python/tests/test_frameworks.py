"""gorun.jax and gorun.keras. The checks are in ranks/frameworks, and share a launch because the imports take seconds."""

from __future__ import annotations

import importlib.util
import os
import pathlib
import subprocess
import sys

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATIENT = ["--start-timeout", "10m", "--stall", "1m", "--grace", "1m"]  # on a busy machine a framework loads and compiles for minutes


def launch(script: str, folder: pathlib.Path, needs: list[str], backend: str = "") -> None:
    for name in needs:
        if not importlib.util.find_spec(name):
            pytest.skip(f"{name} is not installed")
    path = os.pathsep.join(filter(None, [str(ROOT / "python"), os.environ.get("PYTHONPATH")]))
    environment = {**os.environ, "PYTHONPATH": path, "KERAS_BACKEND": backend, "KERAS_HOME": str(folder), "XDG_STATE_HOME": str(folder)}
    environment.update(XDG_RUNTIME_DIR=str(folder), XDG_CONFIG_HOME=str(folder), JAX_PLATFORMS="cpu", JAX_DISABLE_MOST_OPTIMIZATIONS="1")
    command = [str(ROOT / "bin/gorun"), "-np", "2", "--restarts", "1", *PATIENT, sys.executable, str(ROOT / "python/tests/ranks/frameworks" / script)]
    done = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=1200)
    assert done.returncode == 0, done.stdout
    assert "[0] passed after 2 attempts" in done.stdout, "the survivor did not keep its process:\n" + done.stdout
    assert "[1] passed after 1 attempts" in done.stdout, done.stdout


def test_jax(tmp_path: pathlib.Path) -> None:
    launch("with_jax.py", tmp_path, ["jax", "optax"])


@pytest.mark.parametrize("backend", ["jax", "tensorflow", "torch"])
def test_keras(tmp_path: pathlib.Path, backend: str) -> None:
    launch("with_keras.py", tmp_path, ["keras", backend], backend)
