"""The backend of torch.distributed. The cases are in ranks/backend, and share launches because importing torch takes seconds."""

from __future__ import annotations

import functools
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
CASES = ROOT / "python/tests/ranks/backend"
GORUN = [str(ROOT / "bin/gorun"), "--oversubscribe", "--grace", "1m"]
# On Python 3.11, torch 1.13 fails on its own defaults of --redirects and --tee.
TORCHRUN = [
    sys.executable,
    "-m",
    "torch.distributed.run",
    "--rdzv_backend=c10d",
    "--rdzv_endpoint=127.0.0.1:0",
    "--redirects=1",
    "--tee=1",
    "--monitor_interval=1",
]

# By name: the command, its ranks, and its modules of cases.
LAUNCHES = {
    "gorun": ([*GORUN, "-np", "3", sys.executable], 3, ["endings", "collectives", "messages", "faults", "training", "routes", "sharding", "tools"]),
    "encrypted": ([*GORUN, "-np", "2", "--transport", "tcp", "--encrypt", sys.executable], 2, ["collectives", "messages"]),
    "torchrun": ([*TORCHRUN, "--nproc_per_node=2"], 2, ["beginnings"]),
}


def cases(launch: str) -> list[str]:
    return [f"{module}.{name}" for module in LAUNCHES[launch][2] for name in re.findall(r"^def (case_\w+)", (CASES / f"{module}.py").read_text(), re.M)]


@functools.cache
def run(launch: str) -> tuple[int, str, list[dict[str, str]]]:
    """Returns a launch's status, its output, and the outcome of each case on each rank."""
    with tempfile.TemporaryDirectory() as folder:
        # As pip would, so that torch finds the backend in a checkout too.
        declared = re.search(r'entry-points\."torch\.backends"\]\n(.*)', (ROOT / "python/pyproject.toml").read_text())
        assert declared
        metadata = pathlib.Path(folder, "gorun-0.dist-info")
        metadata.mkdir()
        (metadata / "METADATA").write_text("Name: gorun\nVersion: 0\n")
        (metadata / "entry_points.txt").write_text("[torch.backends]\n" + declared[1].replace('"', ""))
        path = [folder, str(CASES.parent), *([str(ROOT / "python")] if (ROOT / "python/gorun/libgorun.so").exists() else []), os.environ.get("PYTHONPATH", "")]
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, path)), "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "TMPDIR": folder}
        environment.update(XDG_RUNTIME_DIR=folder, XDG_STATE_HOME=folder, XDG_CONFIG_HOME=folder)
        command = ["timeout", "900", *LAUNCHES[launch][0], str(CASES / "main.py"), folder, *cases(launch)]
        done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        return done.returncode, done.stdout, [json.loads(file.read_text()) for file in pathlib.Path(folder).glob("outcomes-*")]


@pytest.mark.parametrize(("launch", "case"), [(launch, case) for launch in LAUNCHES for case in cases(launch)])
def test_case(launch: str, case: str) -> None:
    outcomes = [of_rank.get(case, "not reached: see test_launch") for of_rank in run(launch)[2]]
    if outcomes and all(outcome.startswith("skipped") for outcome in outcomes):
        pytest.skip(outcomes[0])
    if outcomes != ["passed"] * LAUNCHES[launch][1]:
        pytest.fail("\n".join(outcomes), pytrace=False)


@pytest.mark.parametrize("launch", LAUNCHES)
def test_launch(launch: str) -> None:
    """The ranks end without destroying their groups, and nothing complains."""
    status, output, _ = run(launch)
    if status or "Traceback" in output:
        pytest.fail(f"status {status}:\n{output}", pytrace=False)
