"""DistributedDataParallel. Two ranks add in only one order, so their losses equal gloo's bit for bit."""

from __future__ import annotations

import contextlib
from typing import Any, Callable, Sequence

import torch
import torch.distributed as dist
from checks import group_of, place, same
from torch import Tensor, nn
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import DataLoader, DistributedSampler


class Network(nn.Module):  # type: ignore[misc]
    def __init__(self, sparse: bool) -> None:
        super().__init__()
        self.body = nn.Sequential(nn.Embedding(50, 16, sparse=sparse), nn.BatchNorm1d(16), nn.ReLU())
        self.branch, self.head = nn.Linear(16, 16), nn.Linear(16, 4)

    def forward(self, x: Tensor, skip: bool) -> Tensor:
        return self.head(self.body(x) if skip else self.branch(self.body(x)))


def train(
    group: Any,
    steps: int = 6,
    sparse: bool = False,
    accumulate: bool = False,
    mixed: bool = False,
    around: Callable[[Any], Any] = contextlib.nullcontext,
    **options: bool,
) -> Tensor:
    """Returns all losses and the final parameters. Every other step sets the gradients to None."""
    rank = dist.get_rank()
    torch.manual_seed(rank)
    model = DistributedDataParallel(Network(sparse), process_group=group, bucket_cap_mb=0.001, **options)
    if mixed:
        model.register_comm_hook(group, default_hooks.fp16_compress_hook)
    optimizer, losses = torch.optim.SGD(model.parameters(), lr=0.1), []

    def backward(skip: bool) -> None:
        x = torch.randint(50, [8])
        with torch.autocast("cpu", enabled=mixed):
            loss = nn.functional.cross_entropy(model(x, skip), x % 4)
        loss.backward()
        losses.append(loss.detach().view(1))

    with around(model):
        for step in range(steps):
            optimizer.zero_grad(set_to_none=step % 2 == 0)
            if accumulate:
                with model.no_sync():
                    backward(False)
            backward(model.find_unused_parameters and step % 3 <= rank)
            optimizer.step()
    return torch.cat([*losses, *(p.detach().view(-1) for p in model.parameters())])


def like_gloo(overlaps: Sequence[bool] = (False, True), **options: Any) -> None:
    ours, theirs = group_of("gorun", 2), group_of("gloo", 2)
    if dist.get_rank() < 2:
        want = train(theirs, **options)
        for overlap in overlaps:  # a machine's cores choose only one of them
            ours._overlaps = overlap
            same(train(ours, **options), want)


def case_200_steps() -> None:
    like_gloo([False], steps=200)


def case_three_ranks() -> None:
    torch.testing.assert_close(train(None), train(group_of("gloo")))


def case_find_unused_parameters() -> None:
    like_gloo(find_unused_parameters=True)


def case_no_sync() -> None:
    like_gloo(accumulate=True)


def case_mixed_precision() -> None:
    like_gloo(mixed=True)


def case_bucket_views_and_static_graph() -> None:
    like_gloo(gradient_as_bucket_view=True, static_graph=True)


def case_sparse_gradients() -> None:
    like_gloo(sparse=True)


def case_uneven_inputs() -> None:
    like_gloo(steps=3 + 2 * dist.get_rank(), around=lambda model: model.join())
    like_gloo(steps=3 + 2 * dist.get_rank(), around=lambda model: model.join(divide_by_initial_world_size=False))


def case_data_loader() -> None:
    """Rank 0's worker is spawned, and those of the others are forked."""
    rank, size = place()
    samples, total = list(range(8 * size)), 0
    for batch in DataLoader(samples, 2, sampler=DistributedSampler(samples), num_workers=1, multiprocessing_context="fork" if rank else "spawn"):
        dist.all_reduce(batch)
        total += int(batch.sum())
    assert total == sum(samples)
