"""Loops that can't recover, and a rank that hangs. The argument selects one."""

import itertools
import os
import sys
import threading

import kills
import torch
import torch.distributed as dist

from gorun import recovery

case = sys.argv[1]
dist.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(2, 2), static_graph=case == "static")
optimizer = torch.optim.SGD(model.parameters(), 0.1)


def hang():
    while not os.path.exists("named"):
        threading.Event().wait(0.05)


def train():
    shared = {"lock": threading.Lock()} if case == "lock" else {}
    batches = itertools.repeat(torch.ones(2)) if case == "iterator" else None
    for step in recovery.steps(range(4), model, shared):
        with recovery.attempt():
            kills.moment("forward", step)
            if case == "hang" and (dist.get_rank(), step) == (1, 2):
                hang()
            model(next(batches) if batches else torch.ones(2)).sum().backward()
            optimizer.step()
            optimizer.zero_grad()
            print("step", step)


if case == "outside":
    for _ in enumerate(recovery.steps(range(4), model)):
        pass
if case == "unguarded":
    for _ in recovery.steps(range(4), model):
        pass
train()
kills.moment("end", 0)
dist.barrier()
