"""Bindings for the Go library's rank functions, and the exceptions that they raise."""

from __future__ import annotations

import ctypes
import functools
import json
from collections.abc import Sequence
from typing import Any

from gorun import _native


class HorovodInternalError(RuntimeError):
    """A rank was lost. Let this exception propagate: ``elastic.run`` catches it and recovers."""


class HostsUpdatedInterrupt(RuntimeError):
    """The job is being resized. Let this exception propagate: ``elastic.run`` catches it and resumes."""


class MismatchError(RuntimeError):
    """Ranks called different operations, or passed different shapes or dtypes."""


class UsageError(RuntimeError):
    """A programming error that would recur if the rank were restarted."""


class Stopped(SystemExit):
    """The job was asked to stop. All ranks exit after the same step."""


_RAISED = {"interrupted": HorovodInternalError, "resized": HostsUpdatedInterrupt, "disagreed": MismatchError, "refused": UsageError}
_RESUBMIT = 75  # exit status of a job that can be resubmitted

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
    """Return the C function ``gorun_rank_NAME``. Other threads keep running during a call."""
    found = _native.load()["gorun_rank_" + name]
    found.argtypes, found.restype = _ARGUMENTS[name], None if name in _VOID else _ADDRESS
    return found


def decode(address: int) -> Any:
    """Decode a JSON string returned by the library, and free it."""
    text = ctypes.string_at(address)
    _native.load().gorun_free(_ADDRESS(address))
    return json.loads(text)


def call(name: str, *arguments: Any) -> None:
    """Call a library function, and raise its error, if any."""
    failure = function(name)(*arguments)
    if failure:
        kind, text = decode(failure)
        raise Stopped(_RESUBMIT) if kind == "stopped" else _RAISED[kind](text)


def integers(numbers: Sequence[int]) -> ctypes.Array[ctypes.c_int64]:
    """Return ``numbers`` as a C array of int64."""
    return (_INT * len(numbers))(*numbers)
