"""A DDP script that does not mention gorun, and resumes from its last checkpoint after a restart."""

import os

import probe
import torch
import torch.distributed as dist
from model import GPT, batch

dist.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(GPT())
optimizer = torch.optim.AdamW(model.parameters(), 1e-3)
first = 0
if os.path.exists("checkpoint"):
    weights, moments, first = torch.load("checkpoint")
    model.load_state_dict(weights)
    optimizer.load_state_dict(moments)
for step in range(first, probe.STEPS):
    probe.enter("forward", step)
    model(batch()).backward()
    optimizer.step()
    optimizer.zero_grad()
    if (step + 1) % 20 == 0 and dist.get_rank() == 0:
        torch.save((model.state_dict(), optimizer.state_dict(), step + 1), "checkpoint")
    probe.enter("done", step)
