"""Collectives that go to NCCL, for which gloo stands in."""

from __future__ import annotations

import inspect
import os
import re
import unittest
from unittest import mock

import stand_in
import torch
import torch.distributed as dist
from checks import TIMEOUT, everyones, group_of, needs_torch, numbers, place, same
from training import train


def case_collectives() -> None:
    """What NCCL lacks stays gorun's, and so do messages and sparse tensors."""
    rank, size = place()
    with stand_in.installed():
        group = dist.new_group(timeout=TIMEOUT)
        t, sparse, out = numbers([size]), numbers([size]).to_sparse(), torch.zeros(size)
        dist.all_reduce(sparse, group=group)
        same(sparse.to_dense(), everyones([size]).sum(0))
        dist.reduce_scatter(out[0], list(t), group=group)
        same(out[0], everyones([size]).sum(0)[rank])
        for work in [dist.isend(t, (rank + 1) % size, group), dist.irecv(out, (rank - 1) % size, group)]:
            work.wait()
        same(out, everyones([size])[rank - 1])
        assert stand_in.log == []

        dist.all_to_all_single(out, t, group=group)
        same(out, everyones([size])[:, rank])
        dist.all_reduce(t, group=group, async_op=True).wait()
        same(t, everyones([size]).sum(0))
        group.shutdown()
        assert stand_in.log == ["connect", "alltoall_base", "allreduce", "shutdown"]


def case_stand_in_is_like_nccl() -> None:
    """The real class has the stand-in's constructor, options and methods. A CUDA build of torch shows that without a GPU."""
    real = getattr(dist, "ProcessGroupNCCL", None)
    if not hasattr(real, "abort"):
        raise unittest.SkipTest("needs a torch with NCCL")
    overloads = [re.findall(r"(\w+): ", line) for line in real.__init__.__doc__.splitlines() if "__init__(self" in line]
    ours = list(inspect.signature(stand_in.Gloo.__init__).parameters)
    assert ours in overloads or ours[:-1] in overloads, f"{ours} is none of {overloads}"
    assert all(hasattr(real.Options(), name) for name in stand_in.Gloo.Options.__slots__)
    assert all(hasattr(real, name) for name in vars(stand_in.Gloo) if name != "start" and not name.startswith("_"))


def case_older_constructor() -> None:
    class WithoutDevice(stand_in.Gloo):
        def __init__(self, store: object, rank: int, size: int, options: object) -> None:
            super().__init__(store, rank, size, options)

    with stand_in.installed(WithoutDevice):
        dist.all_reduce(torch.ones(1), group=dist.new_group(timeout=TIMEOUT))
        assert stand_in.log == ["connect", "allreduce"]


def case_data_parallel() -> None:
    want = train(group_of("gloo"))
    with stand_in.installed():
        group = dist.new_group(timeout=TIMEOUT)
        same(train(group), want)
        dist.barrier()
        group.abort()
        assert stand_in.log.count("allreduce") >= 6 and stand_in.log[-1] == "abort"


def case_not_wanted() -> None:
    for name, value in (("GORUN_NCCL", "0"), ("GORUN_ENCRYPT", "true"), ("GORUN_ALGORITHM", "ring")):
        with stand_in.installed():
            group, t = dist.new_group(timeout=TIMEOUT), numbers([3])
            with mock.patch.dict(os.environ, {name: value}):
                dist.all_reduce(t, group=group)
            same(t, everyones([3]).sum(0))
            assert stand_in.log == []


def case_named_beside_nccl() -> None:
    needs_torch("2.0")
    with stand_in.installed():
        group, t = dist.new_group(timeout=TIMEOUT, backend="cpu:gorun,cuda:nccl"), numbers([3])
        dist.all_reduce(t, group=group)
        same(t, everyones([3]).sum(0))
        assert group.name() == "gorun" and stand_in.log == ["connect", "allreduce"]
