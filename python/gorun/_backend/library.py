"""Bindings for the process groups of the Go library."""

from __future__ import annotations

import ctypes
import enum
import functools
import json
import os
import struct
from typing import Any, Sequence

from gorun._native import load

ANYONE = -1  # as the peer of a receive, matches any sender


class Kind(enum.IntEnum):
    """A collective operation. The values match those of the Go library."""

    ALL_REDUCE = 0
    REDUCE = 1
    BROADCAST = 2
    ALL_GATHER = 3
    GATHER = 4
    SCATTER = 5
    REDUCE_SCATTER = 6
    ALL_TO_ALL_V = 7
    BARRIER = 8


class Op(enum.IntEnum):
    """A reduction operator. The values match those of the Go library."""

    SUM = 1
    PRODUCT = 2
    MIN = 3
    MAX = 4
    AVERAGE = 5


# The library's gorun_call. Packing it is several times faster than filling a ctypes.Structure.
_call = struct.Struct("iiiiPPqqPP").pack

_LONGEST_SECONDS = 1e9  # longest timeout; fits the timers of both Go and Python

_forked = False


def _note_fork() -> None:
    global _forked
    _forked = load.cache_info().currsize > 0


os.register_at_fork(after_in_child=_note_fork)


def refuse_forked() -> None:
    """Raise if this process was forked after the library was loaded, because Go's threads don't survive a fork."""
    if _forked:
        raise RuntimeError("gorun: this process was forked from a rank and is not a rank: only the rank itself can take part in collectives")


@functools.cache
def _library() -> ctypes.CDLL:
    library = load()
    number, text, address, out = ctypes.c_int64, ctypes.c_char_p, ctypes.c_void_p, ctypes.POINTER(ctypes.c_void_p)
    signatures: dict[str, tuple[Any, Any]] = {
        "gorun_free": (None, [address]),
        "gorun_open": (number, [text, out, out]),
        "gorun_join": (None, [number, ctypes.c_int32, text, out]),
        "gorun_do": (address, None),  # an int and bytes need no conversion
        "gorun_post": (None, [*[number] * 6, address, number, out]),
        "gorun_finished": (number, [number, ctypes.POINTER(number), out]),
        "gorun_set_timeout": (None, [number, number]),
        "gorun_abort_group": (None, [number, text]),
        "gorun_close": (None, [number, out]),
    }
    for name, signature in signatures.items():
        function = getattr(library, name)
        function.restype, function.argtypes = signature
    return library


def _take(text: int) -> str:
    """Return a string allocated by the library, and free its memory."""
    said = ctypes.string_at(text).decode("utf-8", "replace")
    _library().gorun_free(text)
    return said


def _error(text: int) -> RuntimeError:
    return RuntimeError("gorun: " + _take(text).replace("has left generation 1", "has left the process group"))


def _checked(function: Any, *arguments: Any) -> Any:
    """Call a function whose last argument receives an error, and raise that error."""
    refuse_forked()
    failed = ctypes.c_void_p()
    result = function(*arguments, failed)
    if failed.value:
        raise _error(failed.value)
    return result


class Group:
    """This process's endpoint of a process group.

    Only one thread at a time may call ``do`` and ``exchange``. Any thread may call the other methods.
    """

    on_host = False  # tensors on GPUs go through host memory too, instead of through NCCL

    def __init__(self, rank: int, size: int, key: str, towards: str, seconds: float, key_only: bool) -> None:
        """Open a group.

        ``key`` must be the same on all ranks. ``towards`` is HOST:PORT of rank 0's machine. If ``key_only`` is true,
        the job's secret is not used for authentication.
        """
        self.rank, self.size, self.seconds = rank, size, min(seconds, _LONGEST_SECONDS)
        peer = ctypes.c_void_p()
        opening = json.dumps({"key": key, "towards": towards, "seconds": seconds, "key_only": key_only}).encode()
        self._number = _checked(_library().gorun_open, opening, peer)
        self.hosts = 1
        self._do = _library().gorun_do
        self.peer: Any = json.loads(_take(peer.value or 0))  # connection information for the other ranks

    def join(self, peers: Sequence[Any]) -> None:
        """Connect to the other ranks."""
        self.hosts = len({peer["host"] for peer in peers})
        _checked(_library().gorun_join, self._number, self.rank, json.dumps(list(peers)).encode())

    def do(self, kind: Kind, type: int, op: Op, root: int, dst: int, dst_bytes: int, src: int = 0, src_bytes: int = 0) -> None:
        """Run an operation on the memory at ``dst`` and ``src``. Other threads keep running."""
        failed = self._do(self._number, _call(kind, type, op, root, dst, src, dst_bytes, src_bytes, 0, 0))
        if failed:
            raise _error(failed)

    def exchange(self, type: int, dst: tuple[int, int], dst_counts: list[int], src: tuple[int, int], src_counts: list[int]) -> None:
        """Run an all-to-all. ``dst`` and ``src`` are (address, bytes) pairs, and counts are elements per rank."""
        counts = [(ctypes.c_int64 * self.size)(*c) for c in (dst_counts, src_counts)]
        failed = self._do(self._number, _call(Kind.ALL_TO_ALL_V, type, 0, 0, dst[0], src[0], dst[1], src[1], *map(ctypes.addressof, counts)))
        if failed:
            raise _error(failed)

    def post(self, id: int, send: bool, peer: int, tag: int, type: int, data: tuple[int, int]) -> None:
        """Start a send or receive. Its memory must stay valid until ``finished`` returns ``id`` or 0."""
        _checked(_library().gorun_post, self._number, id, send, peer, tag, type, *data)

    def finished(self) -> tuple[int, int, Exception | None]:
        """Wait for a message to complete, and return its id, peer and error. The id is 0 once the group is closed."""
        peer, failed = ctypes.c_int64(), ctypes.c_void_p()
        id = _library().gorun_finished(self._number, peer, failed)
        return id, peer.value, _error(failed.value) if failed.value else None

    def set_timeout(self, seconds: float) -> None:
        """Set the operation timeout."""
        refuse_forked()
        if seconds <= 0:
            raise ValueError(f"gorun: a timeout of {seconds:g} s: want more than 0")
        self.seconds = min(seconds, _LONGEST_SECONDS)
        _library().gorun_set_timeout(self._number, int(self.seconds * 1e9))

    def abort(self, cause: str) -> None:
        """Make all operations and messages fail with ``cause``, on all ranks."""
        refuse_forked()
        _library().gorun_abort_group(self._number, cause.encode(errors="replace"))

    def close(self) -> None:
        """Leave the group."""
        _checked(_library().gorun_close, self._number)
