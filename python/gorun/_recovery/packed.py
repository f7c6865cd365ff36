"""Copies of Python values and their tensors in one contiguous buffer, which can be sent as it is.

tensor · tensor · … · pickled layout · pickled values · padding · offset of the layout (8 bytes)
"""

from __future__ import annotations

import ctypes
import io
import operator
import pickle
import struct
import sys
from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor

_ALIGNMENT = 64
_GROWTH = 4096  # the size is rounded up to a multiple of this, so that it rarely changes
_OFFSET = struct.Struct("<Q")


def dtensor_class() -> Any:
    """Return torch's class of sharded tensors, or an empty tuple for ``isinstance`` if the script has none."""
    return getattr(sys.modules.get("torch.distributed.tensor"), "DTensor", ())


def buffer(size: int) -> Tensor:
    """Return uninitialized bytes in host memory."""
    with torch.inference_mode(False):
        return torch.empty(size, dtype=torch.uint8, device="cpu")


def _view(data: Tensor, offset: int, dtype: torch.dtype, shape: Sequence[int]) -> Tensor:
    return data[offset : offset + torch.Size(shape).numel() * dtype.itemsize].view(dtype).view(shape)


class Tensors:
    """A list of dense tensors, which is packed much faster than a plain list. It is unpacked as a plain list."""

    def __init__(self, items: list[Tensor]) -> None:
        self.items = items


def stored(*_: Any) -> list[Tensor]:
    """Stand for the next tensors of the buffer in a pickle. Checkpoints depend on the name of this function."""
    raise NotImplementedError


def is_dense(value: Any) -> bool:
    return isinstance(value, Tensor) and value.layout is torch.strided and not value.is_quantized


class _Pickler(pickle.Pickler):
    """Collects the tensors in a value, and pickles only their number."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, protocol=4)
        self.tensors: list[Tensor] = []

    def reducer_override(self, value: Any) -> Any:
        if type(value) is Tensors:
            self.tensors += value.items
            return stored, (len(value.items),)
        return (operator.getitem, (Tensors([value]), 0)) if is_dense(value) else NotImplemented


def _aligned(size: int, alignment: int) -> int:
    return -(-size // alignment) * alignment


class Packer:
    """Packs values into a buffer that it reuses. ``meshes`` lists the device meshes of their DTensors."""

    def __init__(self, meshes: Sequence[Any]) -> None:
        self._meshes = meshes
        self._data = buffer(0)
        self._signature: list[Any] | None = None  # of the tensors that the following were computed for
        self._places: list[tuple[int, torch.dtype, torch.Size]] = []
        self._layout, self._end = b"", 0
        self._views: list[Tensor] | None = None

    def pack(self, values: Any, least: int = 0) -> Tensor:
        """Return a copy of ``values`` as at least ``least`` bytes, which are valid until the next call."""
        file, dtensor = io.BytesIO(), dtensor_class()
        pickler = _Pickler(file)
        with torch.no_grad():
            pickler.dump(values)
            tensors = [t.to_local() if isinstance(t, dtensor) else t for t in pickler.tensors]
            if (signature := [(t.dtype, t.shape) for t in tensors]) != self._signature:
                self._arrange(pickler.tensors, tensors)
                self._signature = signature
            text = self._layout + file.getvalue()
            size = max(least, _aligned(self._end + len(text) + _OFFSET.size, _GROWTH))
            if size > len(self._data):
                self._views = None
                self._data = buffer(size + len(text))  # leave room for the pickle to grow
            if self._views is None:
                self._views = [_view(self._data, *place) for place in self._places]
            if tensors:
                torch._foreach_copy_(self._views, tensors)
        ctypes.memmove(self._data.data_ptr() + self._end, text, len(text))
        ctypes.memmove(self._data.data_ptr() + size - _OFFSET.size, _OFFSET.pack(self._end), _OFFSET.size)
        return self._data[:size]

    def _arrange(self, tensors: list[Any], shards: list[Tensor]) -> None:
        self._places, self._end, self._views, layout = [], 0, None, []
        for t, shard in zip(tensors, shards):
            self._places.append((self._end, shard.dtype, shard.shape))
            self._end += _aligned(shard.nbytes, _ALIGNMENT)
            whole = None if t is shard else (self._meshes.index(t.device_mesh), t.placements, t.shape, t.stride())
            layout.append((self._places[-1], shard.device.type, whole))
        self._layout = pickle.dumps(layout)


def unpack(data: Tensor, meshes: Sequence[Any]) -> Any:
    """Return a new copy of the values that were packed into ``data``."""
    end = len(data) - _OFFSET.size
    (offset,) = _OFFSET.unpack(ctypes.string_at(data.data_ptr() + end, _OFFSET.size))
    file = io.BytesIO(ctypes.string_at(data.data_ptr() + offset, end - offset))
    layout = iter(pickle.load(file))

    def copy(place: Any, device: str, whole: Any) -> Any:
        t = _view(data, *place).to(device, copy=True)
        return dtensor_class().from_local(t, meshes[whole[0]], whole[1], shape=whole[2], stride=whole[3]) if whole else t

    class Unpickler(pickle.Unpickler):
        def find_class(self, module: str, name: str) -> Any:
            if module == __name__:
                return lambda count: [copy(*next(layout)) for _ in range(count)]
            return super().find_class(module, name)

    return Unpickler(file).load()
