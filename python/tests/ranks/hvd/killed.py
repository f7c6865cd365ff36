"""Trains two epochs of two steps, and prints the parameters' digest. With an argument, a rank is killed in each step."""

import hashlib
import os
import pathlib
import signal
import sys

import torch
from torch import nn
from torch.utils.data import DataLoader

import gorun.torch as hvd


def may_die(step, rank):
    done = pathlib.Path(f"done-{step}")
    if sys.argv[1:] and 2 * state.epoch + state.batch == step and hvd.rank() == rank and not done.exists():
        done.touch()
        os.kill(os.getpid(), signal.SIGKILL)


@hvd.elastic.run
def train(state):
    for state.epoch in range(state.epoch, 2):  # noqa: B020 - as Horovod's manual has it
        sampler.set_epoch(state.epoch)
        for state.batch, x in enumerate(loader, state.batch):  # noqa: B020
            may_die(1, rank=0)
            loss = model(x).square().mean()
            may_die(0, rank=1)
            loss.backward()
            may_die(2, rank=1)
            optimizer.step()
            optimizer.zero_grad()
            scheduler.step()
            sampler.record_batch(state.batch, 4)
            may_die(3, rank=0)
            state.losses.append(float(hvd.allreduce(loss.detach())))
            hvd.report(loss=loss, samples=len(x))
            state.commit()
        state.batch = 0


hvd.init()
torch.manual_seed(1)
data = torch.randn(16, 5)
sampler = hvd.elastic.ElasticSampler(data)
loader = DataLoader(data, 4, sampler=sampler, num_workers=1, multiprocessing_context="fork")
model = nn.Sequential(nn.Linear(5, 8), hvd.SyncBatchNorm(8), nn.Dropout(), nn.Linear(8, 1))
optimizer = hvd.DistributedOptimizer(torch.optim.Adam(model.parameters()), model.named_parameters())
scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.9)
hvd.broadcast_parameters(model.state_dict(), root_rank=0)
state = hvd.elastic.TorchState(model, optimizer, scheduler=scheduler, sampler=sampler, epoch=0, batch=0, losses=[])
train(state)
print("result", hashlib.sha256(repr([t.tolist() for t in model.state_dict().values()]).encode()).hexdigest(), state.losses)
