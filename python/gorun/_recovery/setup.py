"""Record the collectives of a script's setup code, so that a replacement can run that code alone.

The setup is everything from ``init_process_group`` to the training call. The other ranks don't repeat it, so the
replacement's collectives return what they returned to the rank that it replaces.
"""

from __future__ import annotations

import collections
import contextlib
import ctypes
import pickle
from collections.abc import Callable, Iterator
from typing import Any

from gorun._backend.library import Group, Kind
from gorun._patch import wrap
from gorun._rank.binding import UsageError

_MOST_BYTES = 64 << 20


class Setup:
    """The results of the setup's collectives, for each process group in order of creation."""

    def __init__(self) -> None:
        self.recording = False
        self.obstacle = ""  # why the setup can't be replayed
        self._results: list[list[tuple[Kind, bytes]]] = []
        self._bytes = 0
        self._replayed: collections.deque[list[tuple[Kind, bytes]]] | None = None
        self._skipping = False

    @property
    def replaying(self) -> bool:
        return self._replayed is not None

    def replay(self, record: bytes) -> None:
        """Make new process groups return the results in ``record``."""
        self._replayed = collections.deque(pickle.loads(record))

    def end(self) -> bytes | None:
        """End the setup, and return its record if this process made one."""
        record = pickle.dumps(self._results) if self.recording else None
        self.recording, self._results, self._replayed = False, [], None
        return record

    @contextlib.contextmanager
    def skipped(self) -> Iterator[None]:
        """Leave out collectives whose results the first snapshot replaces, such as DDP's broadcast of the weights."""
        self._skipping = True
        try:
            yield
        finally:
            self._skipping = False

    def record(self, group: Group) -> None:
        """Record the results of a new group's collectives."""
        results: list[tuple[Kind, bytes]] = []
        self._results.append(results)

        def keep(kind: Kind, address: int, size: int) -> None:
            if self.recording and not self._skipping and kind != Kind.BARRIER:
                self._bytes += size
                if self._bytes > _MOST_BYTES:
                    self._give_up(f"the collectives before the training call return more than {_MOST_BYTES >> 20} MiB")
                else:
                    results.append((kind, ctypes.string_at(address, size) if size else b""))

        def do(inner: Callable[..., None], kind: Kind, type: int, op: int, root: int, dst: int, dst_bytes: int, *src: int) -> None:
            inner(kind, type, op, root, dst, dst_bytes, *src)
            keep(kind, dst, dst_bytes)

        def exchange(inner: Callable[..., None], type: int, dst: tuple[int, int], *more: Any) -> None:
            inner(type, dst, *more)
            keep(Kind.ALL_TO_ALL_V, *dst)

        def post(inner: Callable[..., None], *arguments: Any) -> None:
            if self.recording:
                self._give_up("the script sends point-to-point messages before the training call")
            inner(*arguments)

        for around in (do, exchange, post):
            wrap(group, around.__name__, around)

    def _give_up(self, why: str) -> None:
        self.obstacle = why
        self.end()

    def stand_in(self, rank: int, size: int, seconds: float) -> Group:
        """Return a group that replays the next recorded group."""
        return _StandIn(rank, size, seconds, self._replayed.popleft() if self._replayed else [], lambda: self._skipping)


class _StandIn(Group):
    """A group that returns recorded results, and has no connections."""

    def __init__(self, rank: int, size: int, seconds: float, results: list[tuple[Kind, bytes]], skipping: Callable[[], bool]) -> None:
        self.rank, self.size, self.seconds, self.hosts = rank, size, seconds, 1
        self._results, self._skipping = collections.deque(results), skipping

    def do(self, kind: Kind, type: int, op: int, root: int, dst: int, dst_bytes: int, src: int = 0, src_bytes: int = 0) -> None:
        if kind == Kind.BARRIER or self._skipping():
            return
        recorded, result = self._results.popleft() if self._results else (None, b"")
        if (recorded, len(result)) != (kind, dst_bytes):
            then = f"{recorded.name.lower()} of {len(result)} bytes" if recorded is not None else "no collective"
            raise UsageError(
                f"the replacement for a lost rank called {kind.name.lower()} of {dst_bytes} bytes where that rank had called {then}: "
                "the code before the training call must make the same collective calls in every run"
            )
        ctypes.memmove(dst, result, dst_bytes)

    def exchange(self, type: int, dst: tuple[int, int], dst_counts: list[int], src: tuple[int, int], src_counts: list[int]) -> None:
        self.do(Kind.ALL_TO_ALL_V, type, 0, 0, *dst)

    def set_timeout(self, seconds: float) -> None:
        self.seconds = seconds

    def abort(self, cause: str) -> None:
        """Do nothing, because no rank is connected."""

    def close(self) -> None:
        """Do nothing, because no rank is connected."""


setup = Setup()
