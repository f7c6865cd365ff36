"""A common interface for NumPy arrays and torch tensors. Importing this module imports neither library."""

from __future__ import annotations

import ctypes
import functools
import importlib
import math
import sys
from collections.abc import Sequence
from typing import Any

from gorun import _nccl

Array = Any

# The dtypes that the Go library can reduce, and its codes for them.
TYPES = {"float32": 1, "float64": 2, "float16": 3, "bfloat16": 4, "int8": 5, "int32": 6, "int64": 7, "uint8": 8}
BYTES = TYPES["uint8"]

# Cached, because before Python 3.11 each import_module runs a weak reference callback, which can swallow Ctrl-C.
_imported = functools.cache(importlib.import_module)


def is_tensor(x: object) -> bool:
    torch = sys.modules.get("torch")
    return torch is not None and isinstance(x, torch.Tensor)


def dtype(x: Array) -> str:
    return str(x.dtype).removeprefix("torch.")


def describe(x: Array, any_rows: bool = False) -> str:
    """Return a description such as ``float32[3, 5]`` or, with ``any_rows``, ``float32[*, 5]``."""
    return f"{dtype(x)}[{', '.join('*' if any_rows and axis == 0 else str(n) for axis, n in enumerate(x.shape))}]"


def memory(x: Array) -> tuple[int, int]:
    """Return the address and size in bytes of a contiguous host array or a ctypes array."""
    if is_tensor(x):
        return x.data_ptr(), x.numel() * x.element_size()
    if isinstance(x, ctypes.Array):
        return ctypes.addressof(x), ctypes.sizeof(x)
    return x.ctypes.data, x.nbytes


def row_bytes(x: Array) -> int:
    return int(math.prod(x.shape[1:]) * (x.element_size() if is_tensor(x) else x.itemsize))


def on_host(x: Array, copy: bool) -> Array:
    """Return ``x`` as a contiguous array in host memory. Unless ``copy`` is true, it may share memory with ``x``."""
    if not is_tensor(x):
        numpy = _imported("numpy")
        x = numpy.asarray(x)
        if x.dtype.hasobject:
            raise TypeError("an array of Python objects can't be sent: use broadcast_object or allgather_object")
        return x.astype(x.dtype.newbyteorder("="), order="C", copy=copy or not x.flags.aligned)
    if x.is_sparse:
        raise TypeError("a sparse tensor can't be sent directly: use sparse_allreduce_async, or to_dense()")
    x = x.detach()
    if not copy and x.device.type == "cpu" and x.is_contiguous() and not (x.is_conj() or x.is_neg()):
        return x
    return sys.modules["torch"].empty(x.shape, dtype=x.dtype, device="cpu", pin_memory=x.is_cuda).copy_(x)


def staged(x: Array, copy: bool) -> Array:
    """Like ``on_host``, but a tensor that uses NCCL stays on its GPU."""
    if not _nccl.takes(x):
        return on_host(x, copy)
    x = x.detach()
    if copy or not x.is_contiguous() or x.is_conj() or x.is_neg():
        x = x.new_empty(x.shape).copy_(x)
    _nccl.settle(x.device)
    return x


def beside(x: Array, other: Array) -> Array:
    """Return ``x`` on the device of ``other``."""
    return x.to(other.device) if is_tensor(other) else x


def empty(tensor: bool, element: str, shape: Sequence[int]) -> Array:
    """Return an uninitialized host array: a torch tensor if ``tensor`` is true, and otherwise a NumPy array."""
    if not tensor:
        return _imported("numpy").empty(shape, element)
    torch = _imported("torch")
    return torch.empty(shape, dtype=getattr(torch, element), device="cpu")


def rows_like(x: Array, rows: int) -> Array:
    shape = (rows, *x.shape[1:])
    return x.new_empty(shape) if is_tensor(x) else empty(False, dtype(x), shape)


def cast(x: Array, element: str) -> Array:
    return x.to(getattr(sys.modules["torch"], element)) if is_tensor(x) else x.astype(element)


def assign(dst: Array, src: Array) -> Array:
    """Copy ``src`` into ``dst``, bypassing autograd, and return ``dst``."""
    if is_tensor(dst):
        dst.data.copy_(src.detach())
    else:
        dst[...] = src
    return dst


def scale(x: Array, factor: float) -> None:
    """Multiply in place. Integers are truncated."""
    if factor != 1:
        exact = dtype(x) in ("float32", "float64", "complex64", "complex128")
        assign(x, (x if exact else cast(x, "float32" if "float" in dtype(x) else "float64")) * factor)
