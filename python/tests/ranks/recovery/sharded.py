"""An endless loop at the top level, with a prefetched batch, over a model that fully_shard divides."""

import itertools
import os
import sys

import kills
import torch
import torch.distributed as dist
from torch.distributed.device_mesh import init_device_mesh
from torch.distributed.fsdp import fully_shard

from gorun import recovery

rank = int(os.environ["RANK"])
shape = tuple(map(int, sys.argv[1].split("x")))
mesh = init_device_mesh("cpu", shape, mesh_dim_names=("replicate", "shard")[-len(shape) :])
kills.started()
torch.manual_seed(0)
model = kills.network()
for layer in model[0], model[4], model:
    fully_shard(layer, mesh=mesh)
optimizer = torch.optim.AdamW(model.parameters(), 1e-3)
torch.manual_seed(rank)
x, best = torch.randn(8, 16), float("inf")
for step in recovery.steps(itertools.count(), model, optimizer):
    with recovery.attempt():
        kills.moment("forward", step)
        loss = model(x).square().mean()
        x = torch.randn(8, 16)
        kills.moment("backward", step)
        loss.backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1)
        optimizer.step()
        kills.moment("optimizer", step)
        optimizer.zero_grad()
        best = min(best, loss.item())
        if step == 11:
            break
kills.result(model, step, best)
dist.destroy_process_group()
