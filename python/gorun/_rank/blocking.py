"""Horovod's synchronous collectives. gorun.torch adds autograd support to those that are not in place."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from gorun._rank import operations
from gorun._rank.arrays import Array
from gorun._rank.codes import Kind, ReduceOp
from gorun._rank.job import job
from gorun._rank.operations import first, grouped, reduction
from gorun._rank.sets import ProcessSet, global_process_set, team_of


def allreduce(
    tensor: Array,
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Array:
    """Return the average across ranks, or the reduction specified by ``op``."""
    return team_of(process_set).run(operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor))


def allreduce_(
    tensor: Array,
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Array:
    """In-place version of ``allreduce``."""
    return team_of(process_set).run(operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor, in_place=True))


def grouped_allreduce(
    tensors: Sequence[Array],
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> list[Array]:
    """Apply ``allreduce`` to each array."""
    each = [operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def grouped_allreduce_(
    tensors: Sequence[Array],
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> list[Array]:
    """Apply ``allreduce`` to each array, in place."""
    each = [operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor, in_place=True) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def allgather(tensor: Array, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Concatenate the arrays of all ranks along the first axis, whose length may differ between ranks."""
    return team_of(process_set).run(first(operations.allgather(tensor, name)))


def grouped_allgather(tensors: Sequence[Array], name: str | None = None, process_set: ProcessSet = global_process_set) -> list[Array]:
    """Apply ``allgather`` to each array."""
    each = [first(operations.allgather(tensor, name)) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def broadcast(tensor: Array, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Return the array of ``root_rank``."""
    return team_of(process_set).run(operations.broadcast(tensor, name, root_rank))


def broadcast_(tensor: Array, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """In-place version of ``broadcast``."""
    return team_of(process_set).run(operations.broadcast(tensor, name, root_rank, in_place=True))


def reducescatter(
    tensor: Array,
    name: str | None = None,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> Array:
    """Return this rank's rows of the reduction. If the rows don't divide evenly, the lowest ranks get one extra."""
    return team_of(process_set).run(operations.reducescatter(tensor, name, reduction(op), prescale_factor, postscale_factor))


def grouped_reducescatter(
    tensors: Sequence[Array],
    name: str | None = None,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> list[Array]:
    """Apply ``reducescatter`` to each array."""
    each = [operations.reducescatter(tensor, name, reduction(op), prescale_factor, postscale_factor) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def alltoall(tensor: Array, splits: Any = None, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Send ``splits[r]`` rows to rank r, or equal shares by default, and return the received rows.

    With ``splits``, also return the number of rows received from each rank.
    """
    operation = operations.alltoall(tensor, name, splits, len(process_set.ranks))
    return team_of(process_set).run(first(operation) if splits is None else operation)


def skipped() -> bool:
    """Return whether this rank is joining a running job and has not reached ``elastic.run`` yet.

    Such a rank skips barriers and broadcasts of initial values, because the other ranks are long past them.
    """
    job.join()
    return job.late and not job.elastic


def barrier(process_set: ProcessSet = global_process_set) -> None:
    """Block until all ranks have called this function."""
    if not skipped():
        team_of(process_set).run(lambda team: team.do("barrier", Kind.BARRIER))


def join(device: int = -1) -> int:
    """Contribute zeros to the other ranks' reductions until they run out of data too. Return the last rank to join."""
    return job.steps.idle()
