"""Run a team's collectives with NCCL. An NCCL group lasts for one generation.

NCCL neither checks that ranks call the same operation nor detects a lost rank. Ranks therefore first agree on the
operation through gorun, and NCCL runs on a separate thread. Meanwhile the caller monitors the generation, and aborts
NCCL if the generation ends.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import os
import socket
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, wait
from datetime import timedelta
from typing import Any, Protocol

import torch
import torch.distributed as dist
from torch import Tensor

from gorun import _nccl
from gorun._rank import arrays, binding
from gorun._rank.codes import Kind, ReduceOp

_TIMEOUT = timedelta(minutes=10)  # torch's default for NCCL; starts only after all ranks have arrived
_LOOK_SECONDS = 0.01
_ELEMENTS = {number: getattr(torch, name) for name, number in arrays.TYPES.items()}
_OPS = {ReduceOp.Product: dist.ReduceOp.PRODUCT, ReduceOp.Min: dist.ReduceOp.MIN, ReduceOp.Max: dist.ReduceOp.MAX}


def _flat(t: Tensor, element: int) -> Tensor:
    """Return a flat view of a contiguous tensor, with the library's element type."""
    return t.as_strided([t.numel()], [1]).view(torch.uint8).view(_ELEMENTS[element]) if t.numel() else t.new_empty(0, dtype=_ELEMENTS[element])


@contextlib.contextmanager
def _without_teardown() -> Iterator[None]:
    """Keep a new group from starting a watchdog thread, and from killing this process when a peer is lost.

    After an error, the watchdog thread sleeps for a minute, and the group's destructor waits for it.
    """
    settings = {"TORCH_NCCL_ASYNC_ERROR_HANDLING": "0", "TORCH_NCCL_BLOCKING_WAIT": "1"}
    before = {name: os.environ[name] for name in settings if name in os.environ}
    os.environ.update(settings)
    try:
        yield
    finally:
        for name in settings:
            del os.environ[name]
        os.environ.update(before)


class Ranks(Protocol):
    """The ranks whose GPUs form a group, and the collectives in host memory with which they set it up."""

    rank: int
    size: int

    def on_host(self, about: str, kind: Kind, dst: Tensor | None = None) -> None: ...

    def gather_counts(self, about: str, own: int) -> list[int]: ...


class Devices:
    """The GPUs of a team. All ranks of the team must create this object in the same operation."""

    def __init__(self, team: Ranks, like: Tensor) -> None:
        self.device = like.device
        self._team = team
        self._group: Any = None
        gpus = team.gather_counts("", int.from_bytes(hashlib.sha256(_nccl.gpu_of(like).encode()).digest()[:7], "big"))
        self.distinct = len(set(gpus)) == team.size  # NCCL rejects ranks that share a GPU
        if not self.distinct and team.rank == 0:
            print("gorun: warning: ranks share a GPU, so tensors go through host memory: give each rank its own for NCCL", file=sys.stderr)

    def _connect(self) -> None:
        """Create the NCCL group, using a new store hosted by the team's first rank."""
        team, host = self._team, os.environ.get("GORUN_BIND") or socket.gethostname()
        store = None if team.rank else dist.TCPStore(host, 0, team.size, True, _TIMEOUT, wait_for_workers=False)
        text = bytearray(f"{host} {store.port if store else 0}".encode().ljust(300))
        team.on_host("", Kind.BROADCAST, torch.frombuffer(text, dtype=torch.uint8))
        host, port = text.decode().split()

        def connect() -> Any:
            return _nccl.connect(store or dist.TCPStore(host, int(port), team.size, False, _TIMEOUT), team.rank, team.size, _TIMEOUT, self.device)

        with _without_teardown():
            self._group = self._watched(connect)

    def do(self, kind: Kind, dst: Tensor, src: Tensor | None, element: int, op: int, root: int, dst_counts: Sequence[int], src_counts: Sequence[int]) -> None:
        """Implement ``Team.do`` with NCCL, after all ranks have agreed on the operation."""
        if self._group is None:
            self._connect()
        team, group, dst, src = self._team, self._group, _flat(dst, element), None if src is None else _flat(src, element)
        if kind == Kind.ALL_REDUCE:
            self._reduce(dst, op)
        elif kind == Kind.REDUCE_SCATTER and src is not None:
            dst.copy_(self._reduce(src.clone(), op).view(team.size, len(dst))[team.rank])
        elif kind == Kind.ALL_TO_ALL:
            self._run(lambda: [group.alltoall_base(dst, src, list(dst_counts), list(src_counts), dist.AllToAllOptions())])
        elif kind == Kind.ALL_GATHER:  # NCCL's all-gather requires equal lengths
            parts = dst.split(list(dst_counts))
            parts[team.rank].copy_(src)
            self._run(lambda: list(map(self._broadcast, parts, itertools.count())))
        else:
            self._run(lambda: [self._broadcast(dst, root)])
        team.on_host("", Kind.BARRIER)  # after this, no rank depends on this rank's NCCL group, so it can be aborted safely

    def _broadcast(self, t: Tensor, root: int) -> Any:
        options = dist.BroadcastOptions()
        options.rootRank = root
        return self._group.broadcast([t], options)

    def _reduce(self, t: Tensor, op: int) -> Tensor:
        options = dist.AllreduceOptions()
        options.reduceOp = _OPS.get(ReduceOp(op), dist.ReduceOp.SUM)
        self._run(lambda: [self._group.allreduce([t], options)])
        return t.div_(self._team.size, rounding_mode=None if t.is_floating_point() else "trunc") if op == ReduceOp.Average else t

    def _run(self, start: Callable[[], list[Any]]) -> None:
        def run() -> None:
            for work in start():
                work.wait(_TIMEOUT)
            _nccl.settle(self.device)  # wait may block only the stream, not the host

        _nccl.settle(self.device)
        self._watched(run)

    def _watched(self, call: Callable[[], Any]) -> Any:
        """Return the result of a call that may hang. Raise if the generation ends first."""
        future: Future[Any] = Future()

        def run() -> None:
            try:
                future.set_result(call())
            except Exception as error:
                future.set_exception(error)

        thread = threading.Thread(target=run, name="gorun NCCL", daemon=True)
        thread.start()
        binding.call("waiting", True)
        try:
            while not wait([future], _LOOK_SECONDS).done:
                binding.call("check")
            if error := future.exception():
                said = str(error).partition("\n")[0]
                raise binding.HorovodInternalError(f"NCCL failed: {said}: GORUN_NCCL=0 sends tensors through host memory instead")
            return future.result()
        except BaseException:
            self.close()
            thread.join(1)  # aborting ends an operation, but may not end a connection attempt
            raise
        finally:
            binding.call("waiting", False)

    def close(self) -> None:
        """Abort the group and its operations, without waiting for other ranks."""
        group, self._group = self._group, None
        if group is not None:
            group.abort()
