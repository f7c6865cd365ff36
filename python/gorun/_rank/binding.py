"""The library's functions for a rank, and the exceptions that their failures become."""

from __future__ import annotations

import ctypes
import functools
import json
from collections.abc import Sequence
from typing import Any

from gorun import _native


class HorovodInternalError(RuntimeError):
    """A rank was lost. Let it pass: ``elastic.run`` catches it and recovers."""


class HostsUpdatedInterrupt(RuntimeError):
    """The job changes its size. Let it pass: ``elastic.run`` catches it and goes on."""


class MismatchError(RuntimeError):
    """Ranks have called different operations, or with different shapes or types."""


class UsageError(RuntimeError):
    """A mistake that the program would make again if the rank were restarted."""


class Stopped(SystemExit):
    """The job was asked to stop, and all ranks end after the same step."""


_RAISED = {"interrupted": HorovodInternalError, "resized": HostsUpdatedInterrupt, "disagreed": MismatchError, "refused": UsageError}
_RESUBMIT = 75  # the exit status of a job that can be run again

_INT, _REAL, _TEXT, _ADDRESS = ctypes.c_int64, ctypes.c_double, ctypes.c_char_p, ctypes.c_void_p
_ARGUMENTS: dict[str, list[Any]] = {
    "setenv": [_TEXT, _TEXT],
    "next": [],
    "leave": [_INT, _TEXT],
    "stop": [],
    "fix": [_INT],
    "group": [_INT, _ADDRESS, _INT],
    "ungroup": [_INT],
    "do": [_INT, _TEXT, _INT, _INT, _INT, _INT, _ADDRESS, _INT, _ADDRESS, _INT, _ADDRESS, _ADDRESS],
    "waiting": [_INT],
    "check": [],
    "idle": [_ADDRESS, _ADDRESS],
    "hold": [_TEXT, _INT],
    "report": [_TEXT, _REAL],
    "save": [],
    "end_step": [_TEXT, _INT, _REAL, _REAL, _INT, _INT, _INT, _INT, _INT, _INT],
    "alloc": [_INT],
    "release": [_ADDRESS],
}
_VOID = ("leave", "stop", "waiting", "hold", "report")


@functools.cache
def function(name: str) -> Any:
    """Returns ``gorun_rank_NAME``. Other threads go on while it runs."""
    found = _native.load()["gorun_rank_" + name]
    found.argtypes, found.restype = _ARGUMENTS[name], None if name in _VOID else _ADDRESS
    return found


def decode(address: int) -> Any:
    """Reads JSON that the library has returned, and frees it."""
    text = ctypes.string_at(address)
    _native.load().gorun_free(_ADDRESS(address))
    return json.loads(text)


def call(name: str, *arguments: Any) -> None:
    """Calls a function, and raises its failure."""
    failure = function(name)(*arguments)
    if failure:
        kind, text = decode(failure)
        raise Stopped(_RESUBMIT) if kind == "stopped" else _RAISED[kind](text)


def integers(numbers: Sequence[int]) -> ctypes.Array[ctypes.c_int64]:
    """Returns numbers as the library takes them."""
    return (_INT * len(numbers))(*numbers)
