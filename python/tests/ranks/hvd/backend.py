"""Trains with the backend of torch.distributed, and notes each iteration in a file per rank.

The argument names what is special about the run.
"""

import os
import sys

import torch
import torch.distributed as dist
from torch.distributed.algorithms.join import Join
from torch.distributed.optim import ZeroRedundancyOptimizer
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import DataLoader

import gorun  # noqa: F401

case = sys.argv[1]
dist.init_process_group("gorun")
rank = dist.get_rank()
model = DistributedDataParallel(torch.nn.Linear(3, 500))


def train(iterations, optimizers, passes=1, workers=0):
    for i, batch in enumerate(DataLoader(torch.ones(4 * iterations, 3), batch_size=4, num_workers=workers)):
        with open(f"iterations-{rank}", "a") as file:
            file.write(".")
        for _ in range(passes):
            model(batch).sum().backward()
        with torch.no_grad():
            if passes > 1:
                model(batch)  # a validation, whose samples don't count
        for optimizer in optimizers:
            optimizer.step()
        if case == "short" and i == 1 and rank == 1 and not os.path.exists("failed"):
            open("failed", "w").close()
            sys.exit(3)


if case == "phases":
    weight, bias = (torch.optim.SGD([p], lr=0.1) for p in model.parameters())
    zero = ZeroRedundancyOptimizer(model.parameters(), torch.optim.SGD, lr=0.1)
    train(2, [weight, bias], passes=2)
    with Join([model, zero]):
        train(1 + 2 * rank, [zero])
    train(9, [zero], workers=1)
elif case == "short":
    train(3, [torch.optim.SGD(model.parameters(), lr=0.1)])
elif case == "horovod":
    import gorun.torch as hvd

    hvd.init()
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    for _ in range(9):
        train(1, [optimizer])
        hvd.report(samples=7)
open("ended", "w").close()
