"""gorun.jax, gorun.keras and TF_CONFIG. The checks are in ranks/frameworks, and share a launch because the imports take seconds."""

from __future__ import annotations

import importlib.util
import os
import pathlib
import subprocess
import sys

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATIENT = ["--start-timeout", "10m", "--stall", "1m", "--grace", "1m"]  # on a busy machine a framework loads and compiles for minutes


def launch(script: str, folder: pathlib.Path, needs: list[str], backend: str = "", flags: tuple[str, ...] = ()) -> str:
    for name in needs:
        if not importlib.util.find_spec(name):
            pytest.skip(f"{name} is not installed")
    path = os.pathsep.join(filter(None, [str(ROOT / "python"), os.environ.get("PYTHONPATH")]))
    environment = {**os.environ, "PYTHONPATH": path, "KERAS_BACKEND": backend, "KERAS_HOME": str(folder), "XDG_STATE_HOME": str(folder)}
    environment.update(XDG_RUNTIME_DIR=str(folder), XDG_CONFIG_HOME=str(folder), JAX_PLATFORMS="cpu", JAX_DISABLE_MOST_OPTIMIZATIONS="1")
    command = [str(ROOT / "bin/gorun"), "-np", "2", "--restarts", "1", *PATIENT, *flags, sys.executable, str(ROOT / "python/tests/ranks/frameworks" / script)]
    done = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=1200)
    assert done.returncode == 0, done.stdout
    return done.stdout


def assert_recovered(output: str) -> None:
    assert "[0] passed after 2 attempts" in output, "the survivor did not keep its process:\n" + output
    assert "[1] passed after 1 attempts" in output, output


def test_jax(tmp_path: pathlib.Path) -> None:
    assert_recovered(launch("with_jax.py", tmp_path, ["jax", "optax"]))


@pytest.mark.parametrize("backend", ["jax", "tensorflow", "torch"])
def test_keras(tmp_path: pathlib.Path, backend: str) -> None:
    assert_recovered(launch("with_keras.py", tmp_path, ["keras", backend], backend))


def test_tensorflow_strategy(tmp_path: pathlib.Path) -> None:
    output = launch("with_strategy.py", tmp_path, ["tensorflow"], flags=("--grace", "1s"))  # TensorFlow catches SIGTERM
    assert "restarting all ranks" in output and "[0] sum 3" in output and "[1] sum 3" in output, output
