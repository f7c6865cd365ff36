"""gorun.torch on two ranks with NCCL, for which gloo stands in. Rank 0 is killed inside a sum, its replacement while it connects."""

import contextlib
import os
import pathlib
import signal
import sys
import threading
from unittest import mock

import numpy
import stand_in
import torch
from stand_in import log
from torch import nn

import gorun.torch as hvd
from gorun import _nccl

NEWCOMER = os.path.exists("killed in a sum")


def die_once(name):
    if not os.path.exists(name):
        pathlib.Path(name).touch()
        os.kill(os.getpid(), signal.SIGKILL)


class Stubborn(stand_in.Gloo):
    """Like NCCL, it waits for a lost rank: in an operation until it is aborted, and for ever while it connects."""

    def __init__(self, *args):
        assert os.environ["TORCH_NCCL_ASYNC_ERROR_HANDLING"] == "0" and os.environ["TORCH_NCCL_BLOCKING_WAIT"] == "1"
        with contextlib.suppress(RuntimeError):
            super().__init__(*args)
        if NEWCOMER:
            die_once("killed while it connects")
        elif log.count("connect") == 2:
            threading.Event().wait()

    def start(self, name, *args):
        if name == "allreduce" and state.batch == 2 and hvd.rank() == 0:
            die_once("killed in a sum")
        try:
            work = super().start(name, *args)
            work.wait()
            return work
        except RuntimeError:
            self.aborted.wait()
            raise


class Broken(stand_in.Gloo):
    def start(self, *_):
        raise RuntimeError("unhandled system error\nand a long trace")


def learner():
    torch.manual_seed(1)
    model = nn.Sequential(nn.Linear(3, 4), nn.Tanh(), nn.Linear(4, 1))
    return model, hvd.DistributedOptimizer(torch.optim.Adam(model.parameters()))


def step(model, optimizer, batch):
    optimizer.zero_grad()
    model(torch.arange(3.0) + batch + 7 * hvd.rank()).square().sum().backward()
    optimizer.step()


@hvd.elastic.run
def train(state):
    while state.batch < 4:
        step(state.model, state.optimizer, state.batch)
        state.batch += 1


def recovery():
    train(state)
    print("groups:", *(entry for entry in log if entry in ("connect", "abort")))
    assert os.environ["TORCH_NCCL_ASYNC_ERROR_HANDLING"] == "1" and "TORCH_NCCL_BLOCKING_WAIT" not in os.environ
    with mock.patch.dict(os.environ, GORUN_NCCL="0"):
        log.clear()
        model, optimizer = learner()
        for batch in range(4):
            step(model, optimizer, batch)
    assert not log and all(map(torch.equal, model.parameters(), state.model.parameters()))


def results(**where):
    rank, got = hvd.rank(), []
    for dtype in (torch.float32, torch.float16, torch.int64, torch.int8, torch.bool):
        x = (torch.arange(9).view(3, 3) * (rank - 2) + rank).to(dtype).t()
        got += [hvd.allreduce(x, op=op, **where) for op in (hvd.Sum, hvd.Min, hvd.Max, hvd.Product, hvd.Average)]
        got += [hvd.allgather(x[:rank], **where), hvd.broadcast(x[0, 0], 1, **where), hvd.reducescatter(x, op=hvd.Sum, **where)]
        got += [*hvd.alltoall(x, [rank, 3 - rank], **where), hvd.allreduce(x[:0], **where), hvd.synchronize(hvd.allreduce_async_(x, op=hvd.Sum, **where))]
    return [(t.dtype, t.tolist()) for t in [*got, hvd.allreduce(torch.tensor(1j * rank), prescale_factor=3, **where)]]


def collectives():
    with mock.patch.dict(os.environ, GORUN_NCCL="0"):
        want = results()
    assert results() == want and set(log) == {"allreduce", "broadcast", "alltoall_base"}
    log.clear()
    both = hvd.add_process_set([0, 1])
    assert results(process_set=both) == want and hvd.remove_process_set(both) and (log[0], log[-1]) == ("connect", "abort")
    log.clear()
    with mock.patch.object(_nccl, "gpu_of", lambda _: "the same"):
        assert results(process_set=hvd.add_process_set([0, 1])) == want and not log


def uneven():
    assert [int(hvd.allreduce(torch.tensor(1), op=hvd.Sum)) for _ in range(1 + hvd.rank())] == [2, 1][: 1 + hvd.rank()]
    assert hvd.join() == 1 and log == ["allreduce"]


def disagreement():
    for start in (hvd.allreduce_async, hvd.allgather_async):
        try:
            hvd.synchronize(start(torch.ones(2) if hvd.rank() else numpy.ones(2, "float32")))
        except hvd.MismatchError as error:
            assert str(error).count("by NCCL") == 1 and not log, error
        else:
            raise AssertionError("one rank has used NCCL, and the other has not")


hvd.init()
with stand_in.installed(Broken if sys.argv[1:] else Stubborn):
    state = hvd.elastic.TorchState(*learner(), batch=0)
    for check in (recovery, collectives, uneven, disagreement):
        check()
        log.clear()
print("checked")
