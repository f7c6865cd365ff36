"""Seconds from kill -9 of one of two ranks to the next step, under gorun and torchrun in turn, as CSV.

python3 benchmarks/python/recovery.py [ROUNDS]
"""

import os
import pathlib
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
GORUN = [str(ROOT / "bin" / "gorun"), "-np", "2"]
TORCHRUN = [sys.executable, str(HERE.parent / "recovery" / "torchrun.py"), "--nproc_per_node", "2", "--max_restarts", "1", "--monitor_interval", "0.1"]
LAUNCHERS = {"gorun --spares 1": ([*GORUN, "--spares", "1", sys.executable], 3), "gorun": ([*GORUN, sys.executable], 2), "torchrun": (TORCHRUN, 2)}


def measure(launcher: list[str], processes: int) -> tuple[float, float]:
    """Returns the recovery's seconds, and those that the newest process took to import torch and build its model."""
    with tempfile.TemporaryDirectory() as folder:
        command, environment = [*launcher, str(HERE / "recovery_rank.py"), str(processes)], {**os.environ, "PYTHONPATH": str(ROOT / "python")}
        done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=600)
        if done.returncode:
            sys.exit(done.stdout + done.stderr)

        def last(pattern: str) -> float:
            return float(max(pathlib.Path(folder).glob(pattern), key=os.path.getmtime).read_text())

        return last("stepped-*") - last("killed"), last("ready-*")


print("launcher,recovery_s,import_s")
for _ in range(int(sys.argv[1]) if sys.argv[1:] else 5):
    for name, how in LAUNCHERS.items():
        print(name, *(f"{seconds:.3f}" for seconds in measure(*how)), sep=",", flush=True)
