"""Gradient compression."""

from __future__ import annotations

from typing import Any, Protocol

import torch
from torch import Tensor


class Compressor(Protocol):
    """Compresses a tensor into one that can be summed, and decompresses the sum."""

    def compress(self, tensor: Tensor) -> tuple[Tensor, Any]: ...
    def decompress(self, tensor: Tensor, ctx: Any) -> Tensor: ...


class _Rounding:
    def __init__(self, dtype: torch.dtype | None) -> None:
        self._dtype = dtype

    def compress(self, tensor: Tensor) -> tuple[Tensor, Any]:
        return tensor.to(self._dtype) if self._dtype and tensor.is_floating_point() else tensor, tensor.dtype

    def decompress(self, tensor: Tensor, ctx: Any) -> Tensor:
        return tensor.to(ctx)


class Compression:
    """The precision to which floating-point tensors are cast for the all-reduce."""

    none: Compressor = _Rounding(None)
    fp16: Compressor = _Rounding(torch.float16)
    bf16: Compressor = _Rounding(torch.bfloat16)
