"""The ``gorun`` backend for ``torch.distributed``."""

from __future__ import annotations

import collections
import functools
import inspect
import os
from datetime import timedelta
from types import FrameType
from typing import Any, Callable, Sequence

import torch
import torch.distributed as dist
from torch import Tensor
from torch._C import _distributed_c10d
from torch.autograd import Variable

from gorun import _nccl
from gorun._backend import counting, moves, reductions, routing, selection
from gorun._backend.callers import OLDER_TORCH, caller, is_backward, is_join, is_reducer, only_waits
from gorun._backend.compiling import uncompiled
from gorun._backend.library import ANYONE, Group, Kind, refuse_forked
from gorun._backend.member import Member
from gorun._backend.moves import Run
from gorun._backend.profiling import profiled, profiling
from gorun._backend.reductions import OPS, code_of
from gorun._backend.staging import TYPES, await_devices, is_plain, span
from gorun._backend.work import Done, TypedWork, Work
from gorun._gang import rendezvous

_KEPT = 8  # exceeds the number of operations that torch's C++ starts without waiting
_DONE = Done([])
_ALL_REDUCE = Kind.ALL_REDUCE  # looking it up in the enum is slow


def register() -> None:
    """Register the backend with torch. Later calls do nothing."""
    if not hasattr(dist.Backend, "GORUN"):
        takes_devices = "devices" in inspect.signature(dist.Backend.register_backend).parameters
        dist.Backend.register_backend("gorun", _create, **({"devices": ["cpu", "cuda"]} if takes_devices else {}))
        rendezvous.install()
        selection.install()
        if counting.counter:
            counting.counter.watch_torch()


def _create(store: Any, rank: int, size: int, timeout: timedelta) -> Member:
    return (routing.with_nccl(ProcessGroup) if _nccl.usable() else ProcessGroup)(store, rank, size, timeout)


def _one(tensors: Any) -> Any:
    if isinstance(tensors, Tensor):
        return tensors
    if len(tensors) != 1:
        raise ValueError(f"gorun: {len(tensors)} tensors or lists of them in one call: want one per process")
    return tensors[0]


def _root(opts: Any) -> int:
    return int(getattr(opts, "rootRank", opts) or 0)


def _each(runs: Sequence[Run]) -> Run:
    def run_all() -> None:
        for run in runs:
            run()

    return run_all


class ProcessGroup(Member):
    """A process group that uses torch's store for rendezvous, and communicates over shared memory and TCP.

    torch calls these methods. Some have aliases, because their names differ between versions of torch.
    """

    def __init__(self, store: Any, rank: int, size: int, timeout: timedelta) -> None:
        super().__init__(store, rank, size, timeout)
        self._kept: collections.deque[Work] = collections.deque(maxlen=_KEPT)

    def attach(self, group: Group, store: Callable[[], Any]) -> None:
        super().attach(group, store)
        # Overlapping all-reduce with the backward pass helps only if there is a network to wait for or a spare core.
        self._overlaps = group.hosts > 1 or group.size < len(os.sched_getaffinity(0))
        if counting.counter:
            counting.counter.watch_group(group)

    def _start(self, name: str, run: Run, opts: Any, outputs: Sequence[Tensor], inputs: Sequence[Tensor] = ()) -> Work:
        refuse_forked()
        self._sequence += 1
        if any(t.is_meta for t in outputs or inputs):  # meta tensors have no data
            return Done(list(outputs))
        begin = functools.partial(self._begin, name, run, opts, outputs, inputs, caller())
        return profiled(name, begin) if profiling() else begin()

    def _begin(self, name: str, run: Run, opts: Any, outputs: Sequence[Tensor], inputs: Sequence[Tensor], frame: FrameType | None) -> Work:
        if not self._line.todo and not self._line.running and only_waits(frame, opts):
            with self._line.turn:
                run()
            return _DONE
        await_devices([*outputs, *inputs])
        bucket = outputs[0] if name == "all_reduce" and len(outputs) == 1 and is_reducer(frame) else None
        work = (TypedWork if bucket is not None and bucket.dtype == torch.float16 else Work)(list(outputs))
        if OLDER_TORCH:
            work.keep_in(self._kept)
        if bucket is not None and bucket.is_cpu and not self._overlaps and is_backward(frame):
            Variable._execution_engine.queue_callback(self._line.drain)  # runs before the reducer's callback, which waits for the results
            self._line.defer(run, work)
        else:
            self._line.put(run, work)
        return work

    def allreduce(self, tensors: list[Tensor], opts: Any = None) -> Any:
        t, code, line, frame = _one(tensors), code_of(opts), self._line, caller()
        type, op = TYPES.get(t.dtype), OPS.get(code)
        if type and op and not line.todo and not line.running and only_waits(frame, opts) and is_plain(t) and not profiling():
            # Fast path: call the library directly, because a small all-reduce takes less time than a few Python calls.
            refuse_forked()
            self._sequence += 1
            address, length = span(t)
            with line.turn:
                self._group.do(_ALL_REDUCE, type, op, 0, address, length)
            return _DONE
        work = self._start("all_reduce", reductions.all_reduce(self._group, t, code), opts, [t])
        if counting.counter and t.is_cpu and is_backward(frame):
            Variable._execution_engine.queue_callback(lambda: work.ends_within(None))  # the reducer's own wait can't be timed
        if is_join(frame):
            return _distributed_c10d._create_work_from_future(work.get_future())
        return work

    def allreduce_coalesced(self, tensors: list[Tensor], opts: Any = None) -> Work:
        return self._start("all_reduce", _each([reductions.all_reduce(self._group, t, code_of(opts)) for t in tensors]), opts, tensors)

    def reduce(self, tensors: list[Tensor], opts: Any = None) -> Work:
        t, opts = _one(tensors), opts or dist.ReduceOptions()
        return self._start("reduce", reductions.reduce(self._group, t, code_of(opts), opts.rootRank), opts, [t])

    def broadcast(self, tensors: list[Tensor], opts: Any = None) -> Work:
        t = _one(tensors)
        return self._start("broadcast", moves.broadcast(self._group, t, _root(opts)), opts, [t])

    def allgather(self, outputs: list[list[Tensor]], inputs: list[Tensor], opts: Any = None) -> Work:
        parts = list(_one(outputs))
        return self._start("all_gather", moves.gather(self._group, Kind.ALL_GATHER, parts, _one(inputs)), opts, parts, inputs)

    def allgather_coalesced(self, outputs: list[list[Tensor]], inputs: list[Tensor], opts: Any = None) -> Work:
        runs = [moves.gather(self._group, Kind.ALL_GATHER, [of_rank[i] for of_rank in outputs], t) for i, t in enumerate(inputs)]
        return self._start("all_gather", _each(runs), opts, [t for of_rank in outputs for t in of_rank], inputs)

    def all_gather_single(self, output: Tensor, input: Tensor, opts: Any = None) -> Work:
        return self._start("all_gather", moves.gather_single(self._group, Kind.ALL_GATHER, output, input), opts, [output], [input])

    def all_gather_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor], opts: Any = None) -> Work:
        runs = [moves.gather_single(self._group, Kind.ALL_GATHER, output, input) for output, input in zip(outputs, inputs)]
        return self._start("all_gather", _each(runs), opts, outputs, inputs)

    def gather(self, outputs: list[list[Tensor]], inputs: list[Tensor], opts: Any = None) -> Work:
        parts = list(_one(outputs)) if outputs else []
        return self._start("gather", moves.gather(self._group, Kind.GATHER, parts, _one(inputs), _root(opts)), opts, parts, inputs)

    def gather_single(self, output: Tensor, input: Tensor, opts: Any = None) -> Work:
        return self._start("gather", moves.gather_single(self._group, Kind.GATHER, output, input, _root(opts)), opts, [output], [input])

    def scatter(self, outputs: list[Tensor], inputs: list[list[Tensor]], opts: Any = None) -> Work:
        parts = list(_one(inputs)) if inputs else []
        return self._start("scatter", moves.scatter(self._group, _one(outputs), parts, _root(opts)), opts, outputs, parts)

    def reduce_scatter(self, outputs: list[Tensor], inputs: list[list[Tensor]], opts: Any = None) -> Work:
        parts = list(_one(inputs))
        return self._start("reduce_scatter", reductions.reduce_scatter(self._group, _one(outputs), parts, code_of(opts)), opts, outputs, parts)

    def reduce_scatter_single(self, output: Tensor, input: Tensor, opts: Any = None) -> Work:
        return self._start("reduce_scatter", reductions.reduce_scatter_single(self._group, output, input, code_of(opts)), opts, [output], [input])

    def reduce_scatter_single_coalesced(self, outputs: list[Tensor], inputs: list[Tensor], opts: Any = None) -> Work:
        runs = [reductions.reduce_scatter_single(self._group, output, input, code_of(opts)) for output, input in zip(outputs, inputs)]
        return self._start("reduce_scatter", _each(runs), opts, outputs, inputs)

    def alltoall(self, outputs: list[Tensor], inputs: list[Tensor], opts: Any = None) -> Work:
        return self._start("all_to_all", moves.all_to_all(self._group, list(outputs), list(inputs)), opts, outputs, inputs)

    def all_to_all_single(self, output: Tensor, input: Tensor, output_sizes: list[int], input_sizes: list[int], opts: Any = None) -> Work:
        return self._start("all_to_all", moves.all_to_all_single(self._group, output, input, output_sizes, input_sizes), opts, [output], [input])

    _allgather_base = all_gather_single
    allgather_into_tensor_coalesced = all_gather_single_coalesced
    gather_into_tensor = gather_single
    _reduce_scatter_base = reduce_scatter_single
    reduce_scatter_tensor_coalesced = reduce_scatter_single_coalesced
    alltoall_base = all_to_all_single

    def barrier(self, opts: Any = None) -> Work:
        return self._start("barrier", moves.barrier(self._group, opts.timeout.total_seconds() if opts else 0), opts, [])

    def monitored_barrier(self, timeout: timedelta | None = None, wait_all_ranks: bool = False) -> None:
        """Run a monitored barrier. It always reports all late ranks, regardless of ``wait_all_ranks``."""
        self._mailbox.monitored_barrier(self._group.seconds if timeout is None else timeout.total_seconds())

    def _post(self, t: Tensor, send: bool, peer: int, tag: int) -> Work:
        self._sequence += 1
        if t.is_meta:
            return Done([t])
        post = functools.partial(self._mailbox.post, t, send, peer, tag)
        return profiled("send" if send else "recv", post) if profiling() else post()

    def send(self, tensors: list[Tensor], rank: int, tag: int = 0) -> Work:
        return self._post(_one(tensors), True, rank, tag)

    def recv(self, tensors: list[Tensor], rank: int, tag: int = 0) -> Work:
        return self._post(_one(tensors), False, rank, tag)

    def recv_anysource(self, tensors: list[Tensor], tag: int = 0) -> Work:
        return self._post(_one(tensors), False, ANYONE, tag)

    recvAnysource = recv_anysource


uncompiled(ProcessGroup, [name for name, method in vars(ProcessGroup).items() if inspect.isfunction(method) and not method.__name__.startswith("_")])
