"""Gradient buckets: gradients that are reduced in a single all-reduce."""

from __future__ import annotations

import ctypes
import weakref
from collections.abc import Iterator, Sequence

import torch
from torch import Tensor

from gorun import _nccl
from gorun._rank import binding
from gorun._rank.job import job

# Large enough to saturate a link, and small enough that most communication overlaps with the backward pass.
_BYTES = 4 << 20


def _release(address: int) -> None:
    if not job.forked:
        binding.call("release", address)


def _memory(elements: int, like: Tensor) -> Tensor:
    """Allocate a bucket's buffer.

    For CPU tensors it is shared memory if available, which the host's other ranks read without a copy. For GPU tensors
    it is device memory with NCCL, and pinned host memory otherwise.
    """
    if _nccl.takes(like):
        return like.new_empty(elements)
    size = elements * like.element_size()
    address = size and not like.is_cuda and binding.function("alloc")(size)
    if not address:
        return torch.empty(elements, dtype=like.dtype, device="cpu", pin_memory=like.is_cuda)
    memory = (ctypes.c_char * size).from_address(address)
    weakref.finalize(memory, _release, address).atexit = False  # type: ignore[misc]
    return torch.frombuffer(memory, dtype=like.dtype)


def key(params: Sequence[Tensor]) -> object:
    """Return a key that is equal for parameter lists that can use the same buckets."""
    return tuple((id(p), p.dtype) for p in params)


class Bucket:
    """A flat buffer of gradients. They are copied in and out, so the program may keep, modify or drop ``grad``."""

    def __init__(self, params: Sequence[Tensor], first: str) -> None:
        self.params, self.key, self.name = params, key(params), f"the gradients from {first}"
        self.flat = _memory(sum(p.numel() for p in params), params[0])
        self._views = [part.view(p.shape) for part, p in zip(self.flat.split([p.numel() for p in params]), params)]

    def fill(self) -> None:
        """Copy the gradients in. A parameter that this rank did not use contributes zeros."""
        for p, view in zip(self.params, self._views):
            if p.grad is None:
                view.zero_()
            else:
                view.copy_(p.grad.to_dense() if p.grad.is_sparse else p.grad)

    def deliver(self) -> None:
        """Copy the reduced gradients back to the parameters."""
        for p, view in zip(self.params, self._views):
            if p.grad is None or p.grad.is_sparse:
                p.grad = torch.empty_like(p)
            p.grad.data.copy_(view)


def divide(params: Sequence[Tensor]) -> Iterator[list[Tensor]]:
    """Yield the parameters of each bucket.

    A bucket has a single dtype. Parameters are taken in reverse order, because the last gradient is ready first.
    """
    filling: dict[torch.dtype, tuple[list[Tensor], int]] = {}
    for p in reversed(params):
        members, size = filling.pop(p.dtype, ([], 0))
        members.append(p)
        size += p.numel() * p.element_size()
        if size >= _BYTES:
            yield members
        else:
            filling[p.dtype] = members, size
    for members, _ in filling.values():
        yield members
