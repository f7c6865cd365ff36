"""Horovod's asynchronous collectives, which return a handle for ``synchronize``."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Future
from typing import Any

from gorun._rank import operations
from gorun._rank.arrays import Array
from gorun._rank.codes import ReduceOp
from gorun._rank.job import job
from gorun._rank.operations import first, grouped, reduction
from gorun._rank.sets import ProcessSet, global_process_set, team_of

Handle = Future[Any]


def poll(handle: Handle) -> bool:
    """Return whether the operation has completed, so that ``synchronize`` would not block."""
    return handle.done()


def synchronize(handle: Handle) -> Any:
    """Wait for an operation and return its result. Its input must not be modified until then."""
    with job.steps.communicating():
        return handle.result()


def allreduce_async(
    tensor: Array,
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Handle:
    """Start ``allreduce``."""
    return team_of(process_set).start(operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor))


def allreduce_async_(
    tensor: Array,
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Handle:
    """Start ``allreduce_``."""
    return team_of(process_set).start(operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor, in_place=True))


def grouped_allreduce_async(
    tensors: Sequence[Array],
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Handle:
    """Start ``grouped_allreduce``."""
    each = [operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor) for tensor in tensors]
    return team_of(process_set).start(grouped(each))


def grouped_allreduce_async_(
    tensors: Sequence[Array],
    average: bool | None = None,
    name: str | None = None,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Handle:
    """Start ``grouped_allreduce_``."""
    each = [operations.allreduce(tensor, name, reduction(op, average), prescale_factor, postscale_factor, in_place=True) for tensor in tensors]
    return team_of(process_set).start(grouped(each))


def allgather_async(tensor: Array, name: str | None = None, process_set: ProcessSet = global_process_set) -> Handle:
    """Start ``allgather``."""
    return team_of(process_set).start(first(operations.allgather(tensor, name)))


def grouped_allgather_async(tensors: Sequence[Array], name: str | None = None, process_set: ProcessSet = global_process_set) -> Handle:
    """Start ``grouped_allgather``."""
    each = [first(operations.allgather(tensor, name)) for tensor in tensors]
    return team_of(process_set).start(grouped(each))


def broadcast_async(tensor: Array, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Handle:
    """Start ``broadcast``."""
    return team_of(process_set).start(operations.broadcast(tensor, name, root_rank))


def broadcast_async_(tensor: Array, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Handle:
    """Start ``broadcast_``."""
    return team_of(process_set).start(operations.broadcast(tensor, name, root_rank, in_place=True))


def reducescatter_async(
    tensor: Array,
    name: str | None = None,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> Handle:
    """Start ``reducescatter``."""
    return team_of(process_set).start(operations.reducescatter(tensor, name, reduction(op), prescale_factor, postscale_factor))


def grouped_reducescatter_async(
    tensors: Sequence[Array],
    name: str | None = None,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> Handle:
    """Start ``grouped_reducescatter``."""
    each = [operations.reducescatter(tensor, name, reduction(op), prescale_factor, postscale_factor) for tensor in tensors]
    return team_of(process_set).start(grouped(each))


def alltoall_async(tensor: Array, splits: Any = None, name: str | None = None, process_set: ProcessSet = global_process_set) -> Handle:
    """Start ``alltoall``."""
    operation = operations.alltoall(tensor, name, splits, len(process_set.ranks))
    return team_of(process_set).start(first(operation) if splits is None else operation)
