"""Ranks that disagree, stay away or are interrupted. Each fault ends a group of its own."""

from __future__ import annotations

import os
import signal
from datetime import timedelta
from typing import Any, Callable

import torch
import torch.distributed as dist
from checks import TIMEOUT, raises
from torch.nn.parallel import DistributedDataParallel

MOMENT = timedelta(milliseconds=50)


def fresh(size: int = 2) -> Any:
    group = dist.new_group(list(range(size)), TIMEOUT)
    dist.barrier()
    return group


def case_disagreements() -> None:
    rank, t = dist.get_rank(), torch.ones(4)
    typed = t.int() if rank else t
    calls: dict[tuple[str, str], Callable[[Any], object]] = {
        ("4 float32", "5 float32"): lambda g: dist.all_reduce(torch.ones(4 + rank), group=g),
        ("4 float32", "4 int32"): lambda g: dist.all_reduce(typed, group=g, async_op=True).get_future().wait(),
        ("float32", "int32"): lambda g: dist.all_gather([typed.clone(), typed.clone()], typed, g),
        ("all-reduce", "barrier"): lambda g: dist.barrier(g) if rank else dist.all_reduce(t, group=g),
        ("bitwise_and", "bitwise_or"): lambda g: dist.all_reduce(t.int(), dist.ReduceOp.BOR if rank else dist.ReduceOp.BAND, g),
        ("sends 16 bytes", "expects 8 bytes"): lambda g: dist.recv(t[:2], 0, g) if rank else dist.send(t, 1, g),
    }
    for (first, second), call in calls.items():
        group = fresh()
        if rank < 2:
            with raises(f"ranks disagree(?=.*rank 0 [^,]*{first})(?=.*rank 1 [^,]*{second})"):
                call(group)


def case_timeouts() -> None:
    collective, message = fresh(), fresh()
    if dist.get_rank() == 0:
        collective.set_timeout(MOMENT)
        with raises("within 50ms: some ranks are not participating"):
            dist.all_reduce(torch.ones(1), group=collective)
        message.set_timeout(MOMENT)
        with raises("waited 0.05 s to receive from rank 1 with tag 7"):
            dist.recv(torch.ones(1), 1, message, tag=7)


def case_monitored_barrier() -> None:
    def barrier(group: Any, timeout: timedelta) -> None:
        try:
            dist.monitored_barrier(group, timeout)
        except (RuntimeError, ValueError) as e:
            if "only implemented for GLOO" not in str(e):  # older torch compares the backend's name
                raise
            group.monitored_barrier(timeout)

    barrier(dist.group.WORLD, TIMEOUT)
    group = fresh(3)
    if dist.get_rank() < 2:
        with raises("rank 2 did not reach monitored_barrier within 0.05 s"):
            barrier(group, MOMENT)


def case_backward_fails() -> None:
    """A failure reaches DistributedDataParallel, which waits in C++."""
    rank, group = dist.get_rank(), fresh()
    if rank < 2:
        model = DistributedDataParallel(torch.nn.Linear(2, 2), process_group=group)
    dist.barrier()
    if rank == 0:
        with raises("rank 1 aborted"):
            model(torch.ones(2)).sum().backward()
    elif rank == 1:
        group.abort()


def case_ctrl_c() -> None:
    """Rank 0 waits in the library for rank 2, which stays away. Rank 1 knows that once its part, too long for any buffer, is taken."""
    rank, group = dist.get_rank(), fresh(3)
    pid, part = torch.tensor(os.getpid()), torch.ones(1 << 20)
    dist.broadcast(pid, 0)
    if rank == 0:
        with raises("", KeyboardInterrupt):
            dist.gather(part, list(torch.empty(3, len(part))), 0, group)
    elif rank == 1:
        dist.gather(part, None, 0, group)
        os.kill(int(pid), signal.SIGINT)
        with raises("rank 0 was interrupted by Ctrl-C"):
            dist.recv(part, 0, group)


def case_forked_child() -> None:
    """A child is told that it is no rank, and leaves the rank alone."""
    short, long = torch.ones(1), torch.ones(1 << 20)
    work = dist.all_reduce(long, async_op=True)
    child = os.fork()
    if child == 0:
        signal.alarm(100)
        try:
            for call in (
                lambda: dist.all_reduce(short),
                lambda: dist.all_reduce(long),
                lambda: dist.broadcast(long, 0, async_op=True),
                lambda: dist.recv(long),
                work.wait,
                dist.new_group,
            ):
                with raises("forked from a rank"):
                    call()
            dist.group.WORLD.shutdown()
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitpid(child, 0)[1] == 0
    work.wait()
