"""What torch builds on process groups: sharded models, optimizers and checkpoints."""

from __future__ import annotations

import sys

import torch
import torch.distributed as dist
from checks import FOLDER, everyones, needs_torch, numbers, place, same
from torch import nn


def network(seed: int = 0) -> nn.Module:
    torch.manual_seed(seed)
    return nn.Sequential(nn.Linear(5, 7), nn.Tanh(), nn.Linear(7, 4))


def train(model: nn.Module, optimizer: torch.optim.Optimizer, alone: bool = False) -> None:
    for step in range(4):
        optimizer.zero_grad()
        model(everyones((2, 5), salt=step) if alone else numbers((2, 5), salt=step)).square().mean().backward()
        optimizer.step()


def trained_alone() -> list[torch.Tensor]:
    model = network()
    train(model, torch.optim.SGD(model.parameters(), lr=0.1), alone=True)
    return list(model.parameters())


def case_zero_redundancy_optimizer() -> None:
    from torch.distributed.optim import ZeroRedundancyOptimizer

    model = nn.parallel.DistributedDataParallel(network())
    train(model, ZeroRedundancyOptimizer(model.parameters(), torch.optim.SGD, lr=0.1))
    torch.testing.assert_close(list(model.parameters()), trained_alone())


def case_checkpoint() -> None:
    if sys.version_info >= (3, 11):
        needs_torch("2.0")  # the package of 1.13 fails to import there
    try:
        from torch.distributed import checkpoint
    except ImportError:
        from torch.distributed._shard import checkpoint

    saved, loaded = network(1).state_dict(), network(2).state_dict()
    checkpoint.save_state_dict(saved, checkpoint.FileSystemWriter(FOLDER / "whole"))
    checkpoint.load_state_dict(loaded, checkpoint.FileSystemReader(FOLDER / "whole"))
    torch.testing.assert_close(loaded, saved, rtol=0, atol=0)


def case_functional_collectives() -> None:
    needs_torch("2.6")
    from torch.distributed import _functional_collectives as functional

    rank, size = place()
    t, want, world = numbers((size, 2)), everyones((size, 2)), dist.group.WORLD
    same(functional.all_reduce(t, "max", world), want.amax(0))
    same(functional.all_reduce_coalesced([t, t], "sum", world)[1], want.sum(0))
    same(functional.all_gather_tensor(t, 0, world), want.view(-1, 2))
    same(functional.reduce_scatter_tensor(t, "sum", 0, world)[0], want.sum(0)[rank])
    same(functional.all_to_all_single(t, None, None, world), want[:, rank])
    wrapped = functional.broadcast(t, 1, world)
    dist.all_reduce(wrapped)
    same(wrapped, want[1] * size)


def case_dtensor() -> None:
    needs_torch("2.6")
    from torch.distributed.tensor import Replicate, Shard, distribute_tensor, init_device_mesh

    mesh = init_device_mesh("cpu", (1, dist.get_world_size()), mesh_dim_names=("data", "model"))
    assert mesh.get_group("model").name() == "gorun"
    want = numbers((7, 8), rank=0)
    t = distribute_tensor(numbers((7, 8)), mesh, [Replicate(), Shard(0)])
    same((t.t() @ t).full_tensor(), want.t() @ want)
    same(t.redistribute(mesh, [Replicate(), Shard(1)]).full_tensor(), want)


def case_fully_shard_with_checkpoint() -> None:
    needs_torch("2.6")
    from torch.distributed import checkpoint
    from torch.distributed.fsdp import fully_shard
    from torch.distributed.tensor import init_device_mesh

    mesh, model, loaded = init_device_mesh("cpu", (dist.get_world_size(),)), network(), network(1)
    for module in (model[0], model, loaded):
        fully_shard(module, mesh=mesh)
    train(model, torch.optim.SGD(model.parameters(), lr=0.1))
    checkpoint.async_save(model.state_dict(), checkpoint_id=FOLDER / "sharded").result()
    checkpoint.load(loaded.state_dict(), checkpoint_id=FOLDER / "sharded")
    torch.testing.assert_close([p.full_tensor() for p in loaded.parameters()], trained_alone())
