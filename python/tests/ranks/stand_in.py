"""Puts torch's gloo in NCCL's place, and the CPU in that of a GPU, because no test machine has one."""

import contextlib
import os
import threading
from unittest import mock

import torch.distributed as dist

from gorun import _nccl

log = []  # what groups were asked to do


class Gloo:
    """Has the methods of ProcessGroupNCCL that gloo has in all versions of torch."""

    class Options:
        __slots__ = ("_timeout",)

    def __init__(self, store, rank, size, options, device_id=None):
        log.append("connect")
        self.gloo = dist.ProcessGroupGloo(store, rank, size, options._timeout)
        self.aborted = threading.Event()

    def start(self, name, *args):
        log.append(name)
        return getattr(self.gloo, name)(*args)

    def allreduce(self, *args):
        return self.start("allreduce", *args)

    def broadcast(self, *args):
        return self.start("broadcast", *args)

    def allgather(self, *args):
        return self.start("allgather", *args)

    def alltoall_base(self, *args):
        return self.start("alltoall_base", *args)

    def shutdown(self):
        log.append("shutdown")

    def abort(self):
        log.append("abort")
        self.aborted.set()


@contextlib.contextmanager
def installed(group=Gloo):
    with mock.patch.object(dist, "ProcessGroupNCCL", group, create=True), mock.patch.multiple(_nccl, DEVICE="cpu", gpu_of=lambda _: str(os.getpid())):
        log.clear()
        yield
