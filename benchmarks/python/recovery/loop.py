"""A hand-written loop: loop.py ddp|fsdp."""

import sys

import probe
import torch
import torch.distributed as dist
from model import GPT, batch
from torch.distributed.fsdp import fully_shard

from gorun import recovery

dist.init_process_group("gloo")
rank = dist.get_rank()
torch.manual_seed(0)
model = GPT()
if sys.argv[1] == "fsdp":
    for module in [*model.layers, model]:
        fully_shard(module)
else:
    model = torch.nn.parallel.DistributedDataParallel(model)
optimizer = torch.optim.AdamW(model.parameters(), 1e-3)
torch.manual_seed(rank)

for step in recovery.steps(range(probe.STEPS), model, optimizer):
    with recovery.attempt():
        probe.enter("forward", step)
        loss = model(batch())
        probe.enter("backward", step)
        loss.backward()
        probe.enter("optimizer", step)
        optimizer.step()
        optimizer.zero_grad()
        if (step + 1) % probe.SAVE_EVERY == 0:
            probe.enter("save", step)
            torch.save((model.state_dict(), optimizer.state_dict(), step + 1), f"checkpoint-{rank}")
        probe.enter("done", step)
probe.finish(model)
dist.destroy_process_group()
