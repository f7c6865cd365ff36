"""torch's hooks, compiler and profiler."""

from __future__ import annotations

import threading
from typing import Any

import torch
import torch.distributed as dist
from checks import everyones, group_of, needs_torch, numbers, place, same
from torch import Tensor, nn
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks, powerSGD_hook
from torch.nn.parallel import DistributedDataParallel


def layers(group: Any = None, bucket_cap_mb: float = 0.02) -> Any:
    torch.manual_seed(0)
    return DistributedDataParallel(nn.Sequential(*[nn.Linear(64, 64) for _ in range(6)]), process_group=group, bucket_cap_mb=bucket_cap_mb)


def gradients(model: Any, steps: int = 3) -> Tensor:
    for step in range(steps):
        model.zero_grad()
        model(numbers([4, 64], salt=step)).square().mean().backward()
    return torch.cat([p.grad.view(-1) for p in model.parameters()])


def case_order_of_callbacks() -> None:
    """A callback's collective keeps its place among the program's, whether the future completes early or late."""
    rank, size = place()
    for future_first in (True, False):
        first, chained, second = (numbers([3], salt=salt) for salt in range(3))
        ready = threading.Event()

        def chain(_: Any, t: Tensor = chained, ready: threading.Event = ready) -> None:
            ready.wait()
            dist.all_reduce(t)

        if rank:  # rank 0 begins everything before its first operation can end
            dist.recv(torch.ones(1), 0)
            ready.set()
        work = dist.all_reduce(first, async_op=True)
        later = None if future_first else dist.all_reduce(second, async_op=True)
        if rank:
            work.wait()
        done = work.get_future().then(chain)
        later = later or dist.all_reduce(second, async_op=True)
        for peer in range(1, size if rank == 0 else 0):
            dist.send(torch.ones(1), peer)
        ready.set()
        done.wait()
        later.wait()
        same(torch.stack([chained, second]), torch.stack([everyones([3], salt=salt).sum(0) for salt in (1, 2)]))


def case_power_sgd_with_buckets() -> None:
    model = layers()
    model.register_comm_hook(powerSGD_hook.PowerSGDState(None, 2, start_powerSGD_iter=2), powerSGD_hook.powerSGD_hook)
    got = gradients(model, 20)
    first = got.clone()
    dist.broadcast(first, 0)
    same(got, first)


def case_built_in_hooks() -> None:
    group = group_of("gorun", 2)
    hooks = {dist.BuiltinCommHookType.ALLREDUCE: default_hooks.allreduce_hook, dist.BuiltinCommHookType.FP16_COMPRESS: default_hooks.fp16_compress_hook}
    for built_in, in_python in hooks.items() if dist.get_rank() < 2 else ():
        for group._overlaps in (False, True):
            got, want = layers(group), layers(group)
            got._register_builtin_comm_hook(built_in)
            want.register_comm_hook(group, in_python)
            same(gradients(got), gradients(want))


def case_compile() -> None:
    needs_torch("2.1")
    same(gradients(torch.compile(layers(bucket_cap_mb=1), backend="eager")), gradients(layers(bucket_cap_mb=1)))

    def double_sum(t: Tensor) -> Tensor:
        t = t * 2
        dist.all_reduce(t, async_op=True).wait()
        dist.broadcast(t, 0)
        return t + 1

    same(torch.compile(double_sum, backend="eager")(numbers([3])), everyones([3]).sum(0) * 2 + 1)


def case_profiler() -> None:
    (rank, size), t = place(), torch.ones(3)
    with torch.profiler.profile(activities=[torch.profiler.ProfilerActivity.CPU]) as profile:
        dist.all_reduce(t)
        for work in [dist.broadcast(t, 0, async_op=True), dist.isend(torch.ones(1), (rank + 1) % size), dist.irecv(torch.ones(1), (rank - 1) % size)]:
            work.wait()
        dist.barrier()
    names = sorted(event.name for event in profile.events() if event.name.startswith("gorun:"))
    assert names == ["gorun:all_reduce", "gorun:barrier", "gorun:broadcast", "gorun:recv", "gorun:send"], names


def case_meta_tensors_and_sequence_numbers() -> None:
    before = dist.group.WORLD._get_sequence_number_for_group()
    dist.all_reduce(torch.ones(3))
    dist.all_reduce(torch.ones(3, device="meta"))
    dist.broadcast(torch.ones(3, device="meta"), 0)
    assert dist.group.WORLD._get_sequence_number_for_group() == before + 3
