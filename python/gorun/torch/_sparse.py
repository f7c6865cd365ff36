"""All-reduce of sparse tensors."""

from __future__ import annotations

from collections.abc import Callable

import torch
from torch import Tensor

from gorun._rank import operations
from gorun._rank.codes import ReduceOp
from gorun._rank.sets import ProcessSet, global_process_set, team_of
from gorun._rank.team import Team


def sparse_allreduce_async(tensor: Tensor, name: str | None, op: ReduceOp, process_set: ProcessSet = global_process_set) -> Callable[[], Tensor]:
    """Start gathering the entries of all ranks. Call the result to wait for their sum or average."""
    if operations.reduction(op) not in (ReduceOp.Sum, ReduceOp.Average):
        raise ValueError(f"{op.name} is not supported for sparse tensors: want hvd.Sum or Average")
    own, about = tensor.detach().coalesce(), f"{name or 'a sparse tensor'} {list(tensor.shape)}"
    indices, values = operations.allgather(own.indices().t(), about + ", indices"), operations.allgather(own.values(), about + ", values")

    def run(team: Team) -> Tensor:
        total = torch.sparse_coo_tensor(indices(team)[0].t(), values(team)[0], tensor.shape)
        return total / team.size if op == ReduceOp.Average else total

    return team_of(process_set).start(run).result
