"""Initialization, rank information and progress reporting."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Mapping
from typing import Any

from gorun import _nccl
from gorun._rank import arrays, binding
from gorun._rank.job import job
from gorun._rank.sets import ProcessSet, add_process_set


def init(comm: None = None, process_sets: Iterable[ProcessSet] | str | None = None) -> None:
    """Initialize this process as a rank. Without a launcher, it runs as a single-rank job."""
    if comm:
        raise ValueError("init(comm=...): MPI communicators are not supported: select ranks with process_sets=[hvd.ProcessSet([...])]")
    job.init()
    for process_set in () if isinstance(process_sets, str) else process_sets or ():  # the string is "dynamic"; process sets are always dynamic here
        if process_set.process_set_id is None:
            add_process_set(process_set)


def shutdown() -> None:
    """Undo ``init``. The process stays in its job until it exits."""
    job.initialized = False


def is_initialized() -> bool:
    """Return whether ``init`` has been called."""
    return job.initialized


def rank() -> int:
    """Return this process's rank, starting at 0. It may change when ``elastic.run`` recovers."""
    return job.place.rank


def size() -> int:
    """Return the number of ranks."""
    return job.place.size


def local_rank() -> int:
    """Return this process's rank within its host."""
    return job.place.local_rank


def local_size() -> int:
    """Return the number of ranks on this host."""
    return job.place.local_size


def cross_rank() -> int:
    """Return this process's index among the ranks with the same local rank."""
    return job.place.cross_rank


def cross_size() -> int:
    """Return the number of ranks with the same local rank."""
    return job.place.cross_size


def is_homogeneous() -> bool:
    """Return whether all hosts have the same number of ranks."""
    return job.place.homogeneous


def report(loss: Any = None, samples: int = 0, steps: int = 0, values: Mapping[str, Any] | None = None) -> None:
    """Report this rank's share of a step, for the progress line and ``--metrics``.

    ``loss`` is the mean over ``samples`` samples, and ``steps`` is the total number of steps in the run. In a program
    that uses neither ``DistributedOptimizer`` nor ``elastic.run``, each call counts as a step, and all ranks must make
    it.

    ``values`` maps names to custom metrics. Only rank 0's values are used. A call with only ``values`` does not count
    as a step.
    """
    for name, value in (values or {}).items():
        number = _number(value, f"values={{{name!r}: ...}}", "its mean")
        job.join()
        binding.call("report", str(name).encode(errors="replace"), number)
    if values is not None and loss is None and not samples and not steps:
        return
    mean = None if loss is None else _number(loss, "loss=...", "the mean of the batch")
    if operator.index(samples) < 0 or operator.index(steps) < 0:
        raise ValueError(f"report(samples={samples}, steps={steps}): must not be negative")
    job.steps.report(mean, int(samples), int(steps))
    if not job.elastic and not job.steps.optimized:
        job.steps.applied()
        job.steps.end()


def _number(value: Any, argument: str, instead: str) -> float:
    try:
        return float(value.detach() if arrays.is_tensor(value) else value)
    except (TypeError, ValueError, RuntimeError):
        raise TypeError(f"report({argument}) is a {type(value).__name__} that is not a scalar: pass {instead}") from None


def nccl_built() -> bool:
    """Return whether torch CUDA tensors use NCCL."""
    return _nccl.usable()


def _absent() -> bool:
    """Return False, because gorun uses none of the libraries that Horovod can be built with."""
    return False


mpi_built = mpi_enabled = mpi_threads_supported = gloo_built = gloo_enabled = _absent
ddl_built = ccl_built = cuda_built = rocm_built = _absent
