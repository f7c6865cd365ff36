"""Times the backends gorun and gloo in turns, so that both meet the same machine."""

from __future__ import annotations

import argparse
import os
import time
from typing import Any, Callable

import torch
import torch.distributed as dist

import gorun  # noqa: F401 - torch before 2.5 doesn't find the backend by itself


def flags(description: str | None) -> argparse.ArgumentParser:
    """Returns the flags that all benchmarks have."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--pin", action="store_true", help="give each rank's main thread a core; the backends' threads stay free")
    return parser


def groups(column: str, pin: bool) -> dict[str, Any]:
    """Makes a group of each backend, and prints the header of the lines."""
    torch.set_num_threads(1)
    dist.init_process_group("gorun")
    if dist.get_rank() == 0:
        print(f"peer,np,{column},iters,min_us,median_us")
    both = {"gorun": dist.group.WORLD, "gloo": dist.new_group(backend="gloo")}
    if pin:
        cores = sorted(os.sched_getaffinity(0))
        os.sched_setaffinity(0, {cores[dist.get_rank() % len(cores)]})
    return both


def timed(call: Callable[[], object], count: int) -> torch.Tensor:
    """Returns the seconds of each call on the slowest rank."""
    dist.barrier()
    times = []
    for _ in range(count):
        begin = time.perf_counter()
        call()
        times.append(time.perf_counter() - begin)
    slowest = torch.tensor(times, dtype=torch.float64)
    dist.all_reduce(slowest, dist.ReduceOp.MAX)
    return slowest


def compare(what: object, calls: dict[str, Callable[[], object]], rounds: int, seconds: float) -> None:
    """Prints a line for each round and call. A turn lasts about ``seconds``, and the order changes with each round."""
    counts = {name: max(1, int(seconds / float(timed(call, 3).min()))) for name, call in calls.items()}
    for round in range(rounds):
        for name in reversed(calls) if round % 2 else calls:
            us = 1e6 * timed(calls[name], counts[name])
            if dist.get_rank() == 0:
                version = ".".join(torch.__version__.split(".")[:2])
                print(f"{name} (torch {version}),{dist.get_world_size()},{what},{len(us)},{us.min():.1f},{us.quantile(0.5):.1f}", flush=True)
