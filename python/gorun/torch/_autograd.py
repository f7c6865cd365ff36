"""Differentiable collectives. Their gradients are scaled as in Horovod."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor

from gorun._rank import blocking, operations
from gorun._rank.codes import ReduceOp
from gorun._rank.job import job
from gorun._rank.sets import ProcessSet, global_process_set, team_of
from gorun.torch._compression import Compression, Compressor

Step = Callable[[Tensor], Tensor]


class _Collective(torch.autograd.Function):  # type: ignore[misc]
    @staticmethod
    def forward(ctx: Any, tensor: Tensor, forward: Step, backward: Step) -> Tensor:
        ctx.gradient = backward
        return forward(tensor)

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor, None, None]:
        return ctx.gradient(grad), None, None


def _apply(tensor: Tensor, forward: Step, backward: Step, compression: Compressor = Compression.none) -> Tensor:
    if not isinstance(tensor, Tensor):
        raise TypeError(f"want a tensor, got {type(tensor).__name__}: wrap it in torch.tensor(...)")
    if compression is Compression.none:
        return _Collective.apply(tensor, forward, backward) if tensor.requires_grad else forward(tensor)
    small, ctx = compression.compress(tensor)
    return compression.decompress(_apply(small, forward, backward), ctx)


def _linear(op: ReduceOp) -> ReduceOp:
    if op not in (ReduceOp.Sum, ReduceOp.Average):
        raise NotImplementedError(f"{op.name} over ranks has no gradient: detach the tensor first")
    return op


def allreduce(
    tensor: Tensor,
    average: bool | None = None,
    name: str | None = None,
    compression: Compressor = Compression.none,
    op: ReduceOp | None = None,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
    process_set: ProcessSet = global_process_set,
) -> Tensor:
    """Return the average across ranks, or the reduction specified by ``op``."""
    how, rest = operations.reduction(op, average), (prescale_factor, postscale_factor, process_set)
    return _apply(
        tensor,
        lambda x: blocking.allreduce(x, None, name, how, *rest),
        lambda grad: allreduce(grad, None, name, Compression.none, _linear(how), *rest),
        compression,
    )


def grouped_allreduce(tensors: Sequence[Tensor], *args: Any, **kwargs: Any) -> list[Tensor]:
    """Apply ``allreduce`` to each tensor, with the same remaining arguments."""
    return [allreduce(tensor, *args, **kwargs) for tensor in tensors]


def allgather(tensor: Tensor, name: str | None = None, process_set: ProcessSet = global_process_set) -> Tensor:
    """Concatenate the tensors of all ranks along the first axis, whose length may differ between ranks."""
    team = team_of(process_set)
    rows: list[int] = []

    def forward(x: Tensor) -> Tensor:
        out, rows[:] = team.run(operations.allgather(x, name))
        return out

    return _apply(tensor, forward, lambda grad: allreduce(grad, name=name, process_set=process_set).split(rows)[team.rank].reshape(tensor.shape))


def grouped_allgather(tensors: Sequence[Tensor], name: str | None = None, process_set: ProcessSet = global_process_set) -> list[Tensor]:
    """Apply ``allgather`` to each tensor."""
    return [allgather(tensor, name, process_set) for tensor in tensors]


def broadcast(tensor: Tensor, root_rank: int, name: str | None = None, process_set: ProcessSet = global_process_set) -> Tensor:
    """Return the tensor of ``root_rank``."""
    return _apply(
        tensor,
        lambda x: blocking.broadcast(x, root_rank, name, process_set),
        lambda grad: allreduce(grad, name=name, process_set=process_set) * (job.place.rank == root_rank),
    )


def alltoall(tensor: Tensor, splits: Any = None, name: str | None = None, process_set: ProcessSet = global_process_set) -> Any:
    """Send ``splits[r]`` rows to rank r, or equal shares by default, and return the received rows.

    With ``splits``, also return the number of rows received from each rank.
    """
    team, come = team_of(process_set), None

    def forward(x: Tensor) -> Tensor:
        nonlocal come
        out, come = team.run(operations.alltoall(x, name, splits, team.size))
        return out

    out = _apply(tensor, forward, lambda grad: alltoall(grad, come, name, process_set)[0])
    return out if splits is None else (out, come)


def reducescatter(
    tensor: Tensor,
    name: str | None = None,
    compression: Compressor = Compression.none,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    prescale_factor: float = 1.0,
    postscale_factor: float = 1.0,
) -> Tensor:
    """Return this rank's rows of the reduction. If the rows don't divide evenly, the lowest ranks get one extra."""

    def backward(grad: Tensor) -> Tensor:
        ranks = len(process_set.ranks) if _linear(op) == ReduceOp.Sum else 1
        return allgather(grad * (ranks * prescale_factor * postscale_factor), name, process_set)

    return _apply(tensor, lambda x: blocking.reducescatter(x, name, op, process_set, prescale_factor, postscale_factor), backward, compression)


def grouped_reducescatter(tensors: Sequence[Tensor], *args: Any, **kwargs: Any) -> list[Tensor]:
    """Apply ``reducescatter`` to each tensor, with the same remaining arguments."""
    return [reducescatter(tensor, *args, **kwargs) for tensor in tensors]
