"""Keep track of the plain values that training changes, among variables or attributes."""

from __future__ import annotations

import collections
import datetime
import enum
import math
import numbers
import os
import pathlib
import sys
from collections.abc import Collection, Iterable, MutableMapping
from typing import Any

import numpy
import torch

_SCALARS = (type(None), int, float, str, bytes, numbers.Number, numpy.generic, enum.Enum, pathlib.PurePath, datetime.date, datetime.timedelta)
_SEQUENCES = (list, tuple, set, collections.deque)
_SMALL = 1024  # containers and arrays with up to this many elements are checked for changes in place
_ABSENT = object()


def _size(value: Any, most: float) -> float:
    """Return the number of elements in a plain value. Return infinity if it is not plain or has more than ``most``."""
    if isinstance(value, _SCALARS):
        return 1
    if isinstance(value, (torch.Tensor, numpy.ndarray)):
        size = math.prod(value.shape)
    elif isinstance(value, (dict, *_SEQUENCES)):
        size = 1
        for item in value.values() if isinstance(value, dict) else value:
            size += _size(item, most - size)
            if size > most:
                break
    else:
        return math.inf
    return size if size <= most else math.inf


def _contents(value: Any) -> Any:
    """Return the contents of a small plain value, in a form that can be compared."""
    if isinstance(value, (torch.Tensor, numpy.ndarray)):
        return value.tolist()
    if isinstance(value, dict):
        return {key: _contents(item) for key, item in value.items()}
    return [_contents(item) for item in value] if isinstance(value, _SEQUENCES) else value


def _copy(value: Any) -> Any:
    if isinstance(value, torch.Tensor):
        return value.detach().clone()
    if isinstance(value, dict):
        new = value.copy()
        new.update({key: _copy(item) for key, item in value.items()})
        return new
    if isinstance(value, list):
        return [_copy(item) for item in value]
    return value.copy() if hasattr(value, "copy") else value


def overwrite(own: Any, value: Any) -> None:
    """Give a container or an array the contents of ``value``."""
    if own is value:
        return
    if isinstance(own, (torch.Tensor, numpy.ndarray)):
        with torch.no_grad():
            own[...] = value
        return
    own.clear()
    (own.update if isinstance(own, (dict, set)) else own.extend)(value)


def is_users_class(cls: type) -> bool:
    """Return whether a class is defined by the script or by a module beside it."""
    file = getattr(sys.modules.get(cls.__module__), "__file__", None) or ""
    return cls.__module__ == "__main__" or file.startswith(os.path.abspath(sys.path[0]) + os.sep) and "-packages" not in file


class Values:
    """The entries of a namespace that have changed since this object was created.

    An entry has changed if it was assigned, or if it is a small container or array whose contents have changed.
    Unchanged entries are left alone, because they may be large, or be settings that differ in a resumed job.
    """

    def __init__(self, namespace: MutableMapping[str, Any], label: str | None, always: Collection[str] = (), ignored: Collection[str] = ()) -> None:
        """Entries in ``always`` count as changed. ``label`` precedes names in warnings; None turns those off."""
        self._namespace, self._label = namespace, label
        self._always, self._ignored = set(always), set(ignored)
        self._initial = {name: value for name, value in namespace.items() if name not in self._ignored}
        mutable = {name: value for name, value in self._initial.items() if not isinstance(value, (*_SCALARS, tuple, torch.nn.Parameter))}
        self._small = {name: (_copy(value), _contents(value)) for name, value in mutable.items() if _size(value, _SMALL) <= _SMALL}

    def _changed(self) -> Iterable[tuple[str, Any, bool]]:
        for name, value in self._namespace.items():
            if name in self._ignored:
                continue
            assigned = value is not self._initial.get(name, _ABSENT)
            if assigned or name in self._always or name in self._small and _contents(value) != self._small[name][1]:
                if _size(value, sys.maxsize) < math.inf:
                    yield name, value, not assigned and name in self._small
                elif (assigned or name in self._small) and not callable(value):
                    self._ignore(name, value)

    def _ignore(self, name: str, value: Any) -> None:
        self._ignored.add(name)
        if self._label is not None and os.environ.get("RANK") == "0":
            what = f"{self._label}{name} ({type(value).__name__}) changes during training and can't be copied"
            print(f"gorun: warning: {what}: it is not restored after a rank is lost", file=sys.stderr)

    def state_dict(self) -> dict[str, tuple[Any, bool]]:
        """Return each changed value, and whether it was changed in place."""
        return {name: (value, in_place) for name, value, in_place in self._changed()}

    def load_state_dict(self, saved: dict[str, tuple[Any, bool]]) -> None:
        undone = [name for name, _, _ in self._changed() if name not in saved and name in self._initial]
        initial = {name: (_copy(self._small[name][0]), True) if name in self._small else (self._initial[name], False) for name in undone}
        for name, (value, in_place) in {**initial, **saved}.items():
            if in_place and name in self._small:
                overwrite(self._initial[name], value)
                value = self._initial[name]
            self._namespace[name] = value


def attributes(owner: Any, label: str | None) -> Values:
    """Return the changing attributes of an object. Those that torch gives every module are left out."""
    internal = [name for name in vars(owner) if name.startswith("_") or name == "training"] if isinstance(owner, torch.nn.Module) else []
    return Values(vars(owner), label and label + ".", ignored=internal)
