"""Measure how PyTorch scripts on four ranks recover, and print CSV. The gorun package must be installed.

run.py latency [--rounds N] [CASE...]   seconds from kill -9 of rank 0 to the end of the next step
run.py cost [--rounds N] [CASE...]      milliseconds per step with and without snapshots
run.py kills [--rounds N] [CASE...]     whether N kills at random moments change the final weights
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import os
import pathlib
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
RANKS = 4
COLD = [os.environ.get("GORUN", str(HERE.parents[2] / "bin/gorun")), "-np", str(RANKS), "--restarts", "1000"]
GORUN = [*COLD, "--spares", "1"]
TORCHRUN = [sys.executable, "-m", "torch.distributed.run", "--standalone", f"--nproc-per-node={RANKS}", "--max-restarts=9", "--monitor-interval=0.1"]
CASES = {
    "ddp": [*GORUN, str(HERE / "loop.py"), "ddp"],
    "fsdp2": [*GORUN, str(HERE / "loop.py"), "fsdp"],
    "trainer": [*GORUN, str(HERE / "trainer.py")],
    "horovod": [*GORUN, str(HERE / "horovod_api.py")],
    "warm-restart": [*GORUN, str(HERE / "plain.py")],
    "restart": [*COLD, str(HERE / "plain.py")],
    "torchrun": [*TORCHRUN, str(HERE / "plain.py")],
    "torchft": [sys.executable, str(HERE / "replicas.py"), str(RANKS), "60000"],  # the default of torchft_lighthouse
    "torchft-100ms": [sys.executable, str(HERE / "replicas.py"), str(RANKS), "100"],
}


class Event(NamedTuple):
    time: float
    rank: int
    pid: int
    phase: str
    step: int


class Job:
    """A running case, and the events that its ranks have recorded."""

    def __init__(self, folder: pathlib.Path, process: subprocess.Popen[bytes]) -> None:
        self.folder, self.process = folder, process
        self.events: list[Event] = []
        self._file, self._line = (folder / "events").open(), ""

    def until(self, condition: Callable[[Event], bool]) -> Event:
        """Wait for the next event that meets the condition."""
        deadline = time.monotonic() + 300
        while time.monotonic() < deadline:
            running = self.process.poll() is None
            self._line += self._file.readline()
            if self._line.endswith("\n"):
                (at, rank, pid, phase, step), self._line = self._line.split(), ""
                self.events.append(Event(float(at), int(rank), int(pid), phase, int(step)))
                if condition(self.events[-1]):
                    return self.events[-1]
            elif running:
                time.sleep(0.002)
            else:
                break
        sys.exit((self.folder / "log").read_text()[-5000:])

    def settle(self) -> None:
        """Wait until all ranks train, and spares and warm processes have finished importing."""
        before: dict[int, int] = {}
        while True:
            end = time.monotonic() + 2
            self.until(lambda event, end=end: event.time > end)
            ranks = {event.rank: event.pid for event in self.events}
            ticks = {pid: ticks for pid, ticks in descendants(self.process.pid).items() if pid not in ranks.values()}
            if len(ranks) == RANKS and self.events[-1].step > 20 and all(pid in before and ticks[pid] - before[pid] < 10 for pid in ticks):
                return
            before = ticks

    def weights(self) -> list[str]:
        """Wait for the end of the job, and return the digest of each rank's weights."""
        if self.process.wait():
            sys.exit((self.folder / "log").read_text()[-5000:])
        return [(self.folder / f"weights-{rank}").read_text() for rank in range(RANKS)]


def descendants(root: int) -> dict[int, int]:
    """Return the CPU time, in ticks, of each process below ``root``."""
    found = {}
    for children in pathlib.Path(f"/proc/{root}/task").glob("*/children"):
        with contextlib.suppress(OSError):  # it has exited
            for pid in map(int, children.read_text().split()):
                found[pid] = sum(map(int, pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))
                found.update(descendants(pid))
    return found


@contextlib.contextmanager
def started(case: str, **settings: int) -> Iterator[Job]:
    environment = {**os.environ, "PYTHON_EXEC": sys.executable, "BATCH": str(arguments.batch), **{name: str(n) for name, n in settings.items()}}
    environment["TORCH_DISABLE_SHARE_RDZV_TCP_STORE"] = "1"  # otherwise torchrun's restarted ranks read stale addresses
    with tempfile.TemporaryDirectory() as name, open(f"{name}/log", "w") as log:
        pathlib.Path(name, "events").touch()
        with subprocess.Popen(CASES[case], cwd=name, env=environment, stdout=log, stderr=log) as process:
            try:
                yield Job(pathlib.Path(name), process)
            finally:
                for pid in [*descendants(process.pid), *([process.pid] if process.poll() is None else [])]:
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)


def latency(case: str) -> None:
    with started(case, STEPS=100_000, SAVE_EVERY=100_000) as job:
        job.settle()
        ends = [event.time for event in job.events if event.phase == "done" and event.rank == 0][-11:]
        (job.folder / "kill").touch()
        killed = job.until(lambda event: event.phase == "killed")
        # torchft continues without rank 0, and Horovod's API renumbers the ranks. A restart goes back to an earlier step.
        rank = 1 if case.startswith(("torchft", "horovod")) else 0
        done = job.until(lambda event: event.phase == "done" and event.rank == rank and (event.step >= killed.step or rank == 0))
        print(case, f"{done.time - killed.time:.3f}", f"{(ends[-1] - ends[0]) / 10:.3f}", sep=",", flush=True)


def cost(case: str) -> None:
    block = 5
    with started(case, STEPS=100_000, SAVE_EVERY=100_000, BLOCK=block) as job:
        job.settle()
        first = (job.events[-1].step // (2 * block) + 1) * 2 * block
        job.until(lambda event: event.step > first + 2 * block * arguments.rounds + 1)
        ends = {event.step: event.time for event in job.events if event.phase == "done"}  # of the last rank to finish
        for start in range(first, first + 2 * block * arguments.rounds, 2 * block):
            milliseconds = [(ends[step + block] - ends[step]) / block * 1000 for step in (start, start + block)]
            print(case, *(f"{each:.2f}" for each in milliseconds), sep=",", flush=True)


def kills(case: str) -> None:
    settings, chance = {"STEPS": 5 * arguments.rounds + 10, "SAVE_EVERY": 3}, random.Random(0)
    with started(case, **settings) as job:
        want = job.weights()
    phases: collections.Counter[str] = collections.Counter()
    with started(case, **settings) as job:
        step = 1
        for n in range(arguments.rounds):
            rank, phase = chance.randrange(RANKS), ["forward", "optimizer", "save", "done"][n % 4]
            begun = job.until(lambda event, place=(rank, phase), step=step: (event.rank, event.phase) == place and event.step > step)
            ends = [event.time for event in job.events if event.phase == "done" and event.rank == rank]
            seconds = statistics.median(b - a for a, b in zip(ends, ends[1:]))
            time.sleep(chance.uniform(0, seconds if phase == "forward" else seconds / 50))
            os.kill(begun.pid, signal.SIGKILL)
            step = job.until(lambda event, begun=begun: event.rank == begun.rank and event.pid != begun.pid).step
            phases[[event.phase for event in job.events if event.pid == begun.pid][-1]] += 1
        counts = [phases["forward"] + phases["backward"], phases["optimizer"], phases["save"], phases["done"]]
        print(case, *counts, job.weights() == want, sep=",", flush=True)


parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("measurement", choices=["latency", "cost", "kills"])
parser.add_argument("cases", nargs="*", metavar="CASE", help=", ".join(CASES))
parser.add_argument("--rounds", type=int, default=5)
parser.add_argument("--batch", type=int, default=8, help="sequences of 64 tokens per rank")
arguments = parser.parse_intermixed_args()
if arguments.measurement == "latency":
    print("case,recovery_s,step_s")
    for case in (arguments.cases or list(CASES)) * arguments.rounds:
        latency(case)
else:
    print("case,with_ms,without_ms" if arguments.measurement == "cost" else "case,in_passes,in_optimizer,in_save,in_snapshot,same_weights")
    for case in arguments.cases or ["ddp", "fsdp2", "trainer"]:
        (cost if arguments.measurement == "cost" else kills)(case)
