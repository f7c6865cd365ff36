"""Teams: groups of ranks that run collectives together for one generation."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any, TypeVar

from gorun import _nccl
from gorun._rank import arrays, binding
from gorun._rank.arrays import Array
from gorun._rank.codes import Kind, ReduceOp

if TYPE_CHECKING:
    from gorun._rank.devices import Devices

T = TypeVar("T")


class Team:
    """Runs the operations of all ranks, or of a process set, in call order."""

    def __init__(self, number: int, ranks: Sequence[int], own: int, timed: Callable[[], AbstractContextManager[None]]) -> None:
        self.number, self.ranks, self.rank, self.size = number, ranks, ranks.index(own), len(ranks)
        self._timed = timed  # measures how long ``run`` blocks the program
        self._turn = threading.Lock()
        self._queue: queue.Queue[tuple[Callable[[Team], Any], Future[Any]] | None] = queue.Queue()
        self._thread: threading.Thread | None = None
        self._devices: Devices | None = None

    def run(self, operation: Callable[[Team], T]) -> T:
        """Run an operation on the caller's thread, after all operations that were started earlier."""
        with self._timed(), self._turn:
            if self._thread:
                self._queue.join()
            return operation(self)

    def start(self, operation: Callable[[Team], T]) -> Future[T]:
        """Start an operation in the background."""
        future: Future[T] = Future()
        with self._turn:
            if not self._thread:
                # Use a daemon thread, because a failing rank must not wait for the other ranks at exit.
                self._thread = threading.Thread(target=self._work, name="gorun", daemon=True)
                self._thread.start()
            self._queue.put((operation, future))
        return future

    def _work(self) -> None:
        for operation, future in iter(self._queue.get, None):
            try:
                future.set_result(self._settled(operation(self)))
            except BaseException as error:
                future.set_exception(error)
            del operation, future  # release the arrays that they refer to
            self._queue.task_done()
        self._queue.task_done()

    def _settled(self, result: T) -> T:
        if self._devices:
            _nccl.settle(self._devices.device)
        return result

    def close(self) -> None:
        """Wait for all operations to complete, then release the team's resources."""
        with self._turn:
            if self._thread:
                self._queue.put(None)
                self._thread.join()
                self._thread = None
            self.abort()

    def abort(self) -> None:
        """Abort the NCCL group, which would otherwise keep the process from exiting."""
        if self._devices:
            self._devices.close()

    def do(
        self,
        about: str,
        kind: Kind,
        dst: Array = None,
        src: Array = None,
        *,
        element: int = arrays.BYTES,
        op: int = 0,
        root: int = 0,
        dst_counts: Sequence[int] = (),
        src_counts: Sequence[int] = (),
    ) -> None:
        """Run a collective from inside an operation. Ranks first compare ``about``, unless it is empty."""
        how = element, op, root, dst_counts, src_counts
        if not _nccl.takes(dst):
            self.on_host(about, kind, dst, src, *how)
        elif devices := self._agreed(about, dst):
            devices.do(kind, dst, src, *how)
        else:
            host = arrays.on_host(dst, copy=True)
            self.on_host(about, kind, host, None if src is None else arrays.on_host(src, copy=False), *how)
            arrays.assign(dst, host)

    def _agreed(self, about: str, like: Array) -> Devices | None:
        """Return the team's GPUs if all ranks can use NCCL now.

        A rank that is waiting in ``join`` cannot. It is detected because it contributes a zero to the count.
        """
        if about:
            count = binding.integers([1])
            self.on_host(about, Kind.ALL_REDUCE, count, element=arrays.TYPES["int64"], op=ReduceOp.Sum)
            if count[0] < self.size:
                return None
        if not self._devices:
            from gorun._rank.devices import Devices  # imports torch, which is optional

            self._devices = Devices(self, like)
        return self._devices if self._devices.distinct else None

    def on_host(
        self,
        about: str,
        kind: Kind,
        dst: Array = None,
        src: Array = None,
        element: int = arrays.BYTES,
        op: int = 0,
        root: int = 0,
        dst_counts: Sequence[int] = (),
        src_counts: Sequence[int] = (),
    ) -> None:
        """Implement ``do`` with the Go library, for arrays in host memory."""
        binding.call(
            "do",
            self.number,
            about.encode(errors="replace"),
            kind,
            element,
            op,
            root,
            *((0, 0) if dst is None else arrays.memory(dst)),
            *((0, 0) if src is None else arrays.memory(src)),
            binding.integers(dst_counts) if dst_counts else None,
            binding.integers(src_counts) if src_counts else None,
        )

    def gather_counts(self, about: str, own: int) -> list[int]:
        """All-gather one integer per rank, from inside an operation."""
        counts = binding.integers([0] * self.size)
        self.do(about, Kind.ALL_GATHER, counts, binding.integers([own]))
        return list(counts)
