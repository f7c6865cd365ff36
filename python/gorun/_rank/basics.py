"""Who this rank is, and what it tells the launcher."""

from __future__ import annotations

import operator
from collections.abc import Iterable, Mapping
from typing import Any

from gorun import _nccl
from gorun._rank import arrays, binding
from gorun._rank.job import job
from gorun._rank.sets import ProcessSet, add_process_set


def init(comm: None = None, process_sets: Iterable[ProcessSet] | str | None = None) -> None:
    """Prepares this process to be a rank. Without a launcher it is a job of one rank."""
    if comm:
        raise ValueError("init(comm=...): there are no MPI communicators: name ranks with process_sets=[hvd.ProcessSet([...])]")
    job.init()
    for process_set in () if isinstance(process_sets, str) else process_sets or ():  # "dynamic", which they always are
        if process_set.process_set_id is None:
            add_process_set(process_set)


def shutdown() -> None:
    """Undoes ``init``. The process stays in its job until it exits."""
    job.initialized = False


def is_initialized() -> bool:
    """Says whether ``init`` was called."""
    return job.initialized


def rank() -> int:
    """Returns this rank, from 0. It may change when ``elastic.run`` recovers."""
    return job.place.rank


def size() -> int:
    """Returns the number of ranks."""
    return job.place.size


def local_rank() -> int:
    """Returns this rank among those of its host."""
    return job.place.local_rank


def local_size() -> int:
    """Returns the number of ranks on this host."""
    return job.place.local_size


def cross_rank() -> int:
    """Returns this rank among those with the same local rank."""
    return job.place.cross_rank


def cross_size() -> int:
    """Returns the number of ranks with the same local rank."""
    return job.place.cross_size


def is_homogeneous() -> bool:
    """Says whether all hosts have as many ranks."""
    return job.place.homogeneous


def report(loss: Any = None, samples: int = 0, steps: int = 0, values: Mapping[str, Any] | None = None) -> None:
    """Tells of this rank's part in a step, for the progress line and ``--metrics``.

    ``loss`` is the mean over ``samples``, and ``steps`` the length of the whole run. In a program with
    neither a ``DistributedOptimizer`` nor ``elastic.run``, each call is a step, and all ranks have to make it.

    ``values`` are numbers of the program's own by name, of which rank 0's count. A call with nothing else is no step.
    """
    for name, value in (values or {}).items():
        number = _number(value, f"values={{{name!r}: ...}}", "its mean")
        job.join()
        binding.call("report", str(name).encode(errors="replace"), number)
    if values is not None and loss is None and not samples and not steps:
        return
    mean = None if loss is None else _number(loss, "loss=...", "the mean of the batch")
    if operator.index(samples) < 0 or operator.index(steps) < 0:
        raise ValueError(f"report(samples={samples}, steps={steps}): want no negative numbers")
    job.steps.report(mean, int(samples), int(steps))
    if not job.elastic and not job.steps.optimized:
        job.steps.applied()
        job.steps.end()


def _number(value: Any, argument: str, instead: str) -> float:
    try:
        return float(value.detach() if arrays.is_tensor(value) else value)
    except (TypeError, ValueError, RuntimeError):
        raise TypeError(f"report({argument}) is a {type(value).__name__} that is not one number: pass {instead}") from None


def nccl_built() -> bool:
    """Says whether CUDA tensors of torch go to NCCL."""
    return _nccl.usable()


def _absent() -> bool:
    """Returns False: gorun is built with none of the libraries that Horovod can be built with."""
    return False


mpi_built = mpi_enabled = mpi_threads_supported = gloo_built = gloo_enabled = _absent
ddl_built = ccl_built = cuda_built = rocm_built = _absent
