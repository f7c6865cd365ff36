"""One torchft replica. The survivor runs the lighthouse. The victim is killed in a step, and the replacement takes its place."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import torch
import torch.distributed as dist
import torchft
from torchft.coordination import LighthouseServer

from gorun.torchft import ProcessGroupGorun

role = sys.argv[1]


def aborts_without_leaks() -> None:
    store = dist.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    groups = [ProcessGroupGorun() for _ in range(2)]

    def quorum(number: int) -> None:
        def member(rank: int) -> None:
            groups[rank].configure(f"127.0.0.1:{store.port}/{number}", str(rank), rank, 2)
            x = torch.full((100_000,), rank + 1.0)
            groups[rank].allreduce([x], dist.ReduceOp.SUM).wait()
            assert (x == 3).all()

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(member, range(2)))
        stuck = groups[0].allreduce([torch.ones(1)], dist.ReduceOp.SUM)  # rank 1 never takes part
        if number % 3 == 2:
            groups[0].set_timeout(timedelta(milliseconds=10))
        else:
            groups[number % 3].abort()
        with contextlib.suppress(RuntimeError):
            stuck.wait(timedelta(seconds=30))  # less than the default timeout
        assert stuck.is_completed() and not stuck.is_success(), f"quorum {number}"
        groups[0].set_timeout(timedelta(minutes=1))

    def open_now() -> list[int]:
        for group in groups:
            group.shutdown()
        return [threading.active_count(), len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))]

    threads = threading.active_count()
    for number in range(3):
        quorum(number)
    before = open_now()
    for number in range(3, 33):
        quorum(number)
    after = open_now()
    # Go keeps a few idle threads, and the store closes its end of a connection a little later. A leak would add 30 or more.
    assert after[0] == threads and after[1] < before[1] + 15 and after[2] < before[2] + 15, f"Python threads, all threads, descriptors: {before}, then {after}"


def train() -> None:
    dist.init_process_group("gorun")  # starts the store that torchft expects at MASTER_PORT
    torch.manual_seed(len(role))
    model = torch.nn.Linear(8, 8)
    manager = torchft.Manager(
        pg=ProcessGroupGorun(), load_state_dict=model.load_state_dict, state_dict=model.state_dict, min_replica_size=1, hostname="127.0.0.1"
    )
    ddp, optimizer = torchft.DistributedDataParallel(manager, model), torchft.Optimizer(manager, torch.optim.SGD(model.parameters(), 0.01))
    together, failed, alone = 0, False, False
    print("ready")
    if role == "survivor":
        input()  # until the other replica is ready, rather than taking its CPU time
    while True:
        step = manager.current_step()
        optimizer.zero_grad()
        loss = (ddp(torch.randn(4, 8)) - torch.randn(4, 8)).square().mean()
        last = torch.tensor([float(role == "replacement" and together >= 3)])
        manager.allreduce(last).wait()
        if role == "victim" and together == 3:
            os.kill(os.getpid(), signal.SIGKILL)
        loss.backward()
        optimizer.step()
        if manager.current_step() == step:
            failed = True
        elif last:
            break
        elif manager.num_participants() == 2:
            together += 1
        elif failed and together and not alone:
            alone = True
            print("continued alone")
            input()
    print(f"step {manager.current_step()}, weights {model.weight.double().sum().item()!r}")
    manager.shutdown()


if role == "survivor":
    aborts_without_leaks()
    lighthouse = LighthouseServer(bind="127.0.0.1:0", min_replicas=1, join_timeout_ms=100, heartbeat_timeout_ms=1000)
    os.environ["TORCHFT_LIGHTHOUSE"] = "http://127.0.0.1:" + lighthouse.address().rpartition(":")[2]
    print("lighthouse", os.environ["TORCHFT_LIGHTHOUSE"])
train()
