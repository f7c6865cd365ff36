"""Snapshots of a program's state, which can be restored, sent to other ranks and checkpointed."""

from __future__ import annotations

import collections
import ctypes
import json
import pickle
import sys
from collections.abc import Callable
from typing import Any, NamedTuple

from gorun._rank import arrays, binding, blocking, objects
from gorun._rank.arrays import Array
from gorun._rank.job import job

_OBJECTS = "python.objects"  # the checkpoint tensor that holds all non-array values


class Slot(NamedTuple):
    """A placeholder for an array among pickled values. Checkpoints depend on the names of this class and its fields."""

    name: str
    device: str  # "" for numpy
    element: str
    shape: tuple[int, ...]

    def new(self) -> Array:
        return arrays.empty(bool(self.device), self.element, self.shape)


def _mapped(value: Any, path: str, leaf: Callable[[Any, str], Any]) -> Any:
    """Rebuild nested dicts, lists and tuples, applying ``leaf`` to all other values."""
    kind = type(value)
    if kind is dict or kind is collections.OrderedDict:
        new = kind((key, _mapped(v, f"{path}.{key}", leaf)) for key, v in value.items())
        if kind is not dict:
            vars(new).update(vars(value))  # keeps the version metadata of torch modules
        return new
    if (kind is list or kind is tuple) and value and not isinstance(value[0], (int, float, str)):
        return kind(_mapped(v, f"{path}.{i}", leaf) for i, v in enumerate(value))
    return leaf(value, path)


def _device(value: Any) -> str | None:
    """Return Slot.device for a dense numeric array, and None for anything else."""
    if arrays.is_tensor(value):
        return str(value.device.type) if value.layout == sys.modules["torch"].strided and not value.is_quantized else None
    numpy = sys.modules.get("numpy")
    return "" if numpy and type(value) is numpy.ndarray and value.dtype.kind in "biufc" and value.dtype.isnative else None


class Snapshot:
    """A copy of a program's state. Arrays are copied into reusable buffers, and all other values are pickled."""

    def __init__(self) -> None:
        self._arrays: dict[Slot, Array] = {}
        self._objects = ctypes.create_string_buffer(0)
        self._table = b""

    def take(self, values: dict[str, Any]) -> None:
        kept: dict[Slot, Array] = {}
        names = {_OBJECTS}

        def keep(value: Any, name: str) -> Any:
            device = _device(value)
            if device is None or name in names:
                return value
            names.add(name)
            slot = Slot(name, device, arrays.dtype(value), tuple(value.shape))
            kept[slot] = arrays.assign(self._arrays[slot] if slot in self._arrays else slot.new(), value)
            return slot

        texts = {}
        for name, value in values.items():
            tree = _mapped(value, name, keep)
            try:
                texts[name] = pickle.dumps(tree, protocol=4)
            except (pickle.PicklingError, TypeError, AttributeError) as error:
                raise binding.UsageError(f"state.{name} can't be sent to other ranks: {error}: keep it out of the state") from None
        self._set(kept, pickle.dumps(texts, protocol=4))

    def _set(self, kept: dict[Slot, Array], text: bytes) -> None:
        if kept.keys() != self._arrays.keys():
            self._table = b""
        if len(text) > len(self._objects):  # leave room to grow; pickle ignores trailing bytes
            self._objects, self._table = ctypes.create_string_buffer(len(text) + len(text) // 8), b""
        self._arrays = kept
        self._objects.raw = text

    def _values(self, array: Callable[[Slot], Array]) -> dict[str, Any]:
        texts = pickle.loads(self._objects)
        return {name: _mapped(pickle.loads(text), name, lambda v, _: array(v) if type(v) is Slot else v) for name, text in texts.items()}

    def values(self) -> dict[str, Any]:
        """Return a copy of the snapshot's values."""
        return self._values(lambda slot: self._arrays[slot].to(slot.device, copy=True) if slot.device else self._arrays[slot].copy())

    def broadcast(self, root: int) -> Snapshot:
        """Return the snapshot of ``root``. This snapshot is left intact, because ``root`` may be lost mid-transfer."""
        slots, text = objects.broadcast_object((list(self._arrays), self._objects.raw), root, "the state")
        new = self
        if job.place.rank != root:
            new = Snapshot()
            new._set({slot: slot.new() for slot in slots}, text)
        for slot in slots:
            blocking.broadcast_(new._arrays[slot], root, slot.name)
        return new

    def table(self) -> bytes:
        """Return a JSON table of the snapshot's buffers for the library. It is valid until the next ``take``."""

        def row(name: str, x: Array, element: str = "", shape: tuple[int, ...] = ()) -> dict[str, Any]:
            at, size = arrays.memory(x)
            known = arrays.TYPES.get(element)
            return {"name": name, "type": known or arrays.BYTES, "shape": shape if known else [size], "at": at, "bytes": size}

        if not self._table:
            rows = [row(slot.name, x, slot.element, slot.shape) for slot, x in self._arrays.items()]
            self._table = json.dumps([*rows, row(_OBJECTS, self._objects)]).encode()
        return self._table


def read(table: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the values of a checkpoint that the library has read."""
    rows = {row["name"]: row for row in table}
    if _OBJECTS not in rows:
        raise binding.UsageError("the checkpoint was written by a program that does not use hvd.elastic.run: give each program its own directory")

    def array(slot: Slot) -> Array:
        x, row = slot.new(), rows[slot.name]
        at, size = arrays.memory(x)
        if size != row["bytes"]:
            raise binding.UsageError(f"{slot.name} has {row['bytes']} bytes in the checkpoint, but should have {size}: resume from another checkpoint")
        ctypes.memmove(at, row["at"], size)
        return x.to(slot.device) if slot.device else x

    snapshot = Snapshot()
    snapshot._set({}, ctypes.string_at(rows[_OBJECTS]["at"], rows[_OBJECTS]["bytes"]))
    return snapshot._values(array)
