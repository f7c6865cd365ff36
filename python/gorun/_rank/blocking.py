"""Horovod's collectives that return their result. gorun.torch adds gradients to those that aren't in place."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from gorun._rank import operations
from gorun._rank.arrays import Array
from gorun._rank.job import job
from gorun._rank.operations import ReduceOp, first, grouped, reduction
from gorun._rank.sets import ProcessSet, global_process_set, team_of
from gorun._rank.team import Kind


def allreduce(
    tensor: Array,
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Array:
    """Returns the average over the ranks, or what ``op`` says."""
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
    """Does ``allreduce`` in place."""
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
    """Does ``allreduce`` of each array."""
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
    """Does ``allreduce`` of each array in place."""
    each = [operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor, in_place=True) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def allgather(tensor: Array, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Joins the arrays of all ranks along the first axis, in which they may differ."""
    return team_of(process_set).run(first(operations.allgather(tensor, name)))


def grouped_allgather(tensors: Sequence[Array], name: str | None = None, process_set: ProcessSet = global_process_set) -> list[Array]:
    """Does ``allgather`` of each array."""
    each = [first(operations.allgather(tensor, name)) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def broadcast(tensor: Array, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Returns the array of ``root_rank``."""
    return team_of(process_set).run(operations.broadcast(tensor, name, root_rank))


def broadcast_(tensor: Array, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Does ``broadcast`` in place."""
    return team_of(process_set).run(operations.broadcast(tensor, name, root_rank, in_place=True))


def reducescatter(
    tensor: Array,
    name: str | None = None,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> Array:
    """Returns this rank's rows of the reduction. The first ranks get one more where rows are left over."""
    return team_of(process_set).run(operations.reducescatter(tensor, name, reduction(op), prescale_factor, postscale_factor))


def grouped_reducescatter(
    tensors: Sequence[Array],
    name: str | None = None,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> list[Array]:
    """Does ``reducescatter`` of each array."""
    each = [operations.reducescatter(tensor, name, reduction(op), prescale_factor, postscale_factor) for tensor in tensors]
    return list(team_of(process_set).run(grouped(each)))


def alltoall(tensor: Array, splits: Any = None, name: str | None = None, process_set: ProcessSet = global_process_set) -> Array:
    """Sends ``splits[r]`` rows to rank r, or equal parts. With ``splits`` it also returns how many came from each."""
    operation = operations.alltoall(tensor, name, splits, len(process_set.ranks))
    return team_of(process_set).run(first(operation) if splits is None else operation)


def skipped() -> bool:
    """Says whether this rank joins a job that trains already, and has yet to reach ``elastic.run``.

    It skips barriers and broadcasts of initial values there, which the others have passed long ago.
    """
    job.join()
    return job.late and not job.elastic


def barrier(process_set: ProcessSet = global_process_set) -> None:
    """Returns when all ranks have called it."""
    if not skipped():
        team_of(process_set).run(lambda team: team.do("barrier", Kind.BARRIER))


def join(device: int = -1) -> int:
    """Adds zeros to the others' sums until they have run out of data too. Returns the rank that was last."""
    return job.steps.idle()
