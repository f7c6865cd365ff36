"""The loop of loop.py, with Horovod's API."""

import probe
import torch
from model import GPT, batch

import gorun.torch as hvd

hvd.init()
model = GPT()
optimizer = hvd.DistributedOptimizer(torch.optim.AdamW(model.parameters(), 1e-3))


@hvd.elastic.run
def train(state: hvd.elastic.TorchState) -> None:
    while state.step < probe.STEPS:
        probe.enter("forward", state.step)
        model(batch()).backward()
        optimizer.step()
        optimizer.zero_grad()
        probe.enter("done", state.step)
        state.step += 1


train(hvd.elastic.TorchState(model, optimizer, step=0))
