"""Gradients that are summed together."""

from __future__ import annotations

import ctypes
import weakref
from collections.abc import Iterator, Sequence

import torch
from torch import Tensor

from gorun import _nccl
from gorun._rank import binding
from gorun._rank.job import job

# Enough for the bandwidth of a link, and little enough that most of a model travels behind the backward pass.
_BYTES = 4 << 20


def _release(address: int) -> None:
    if not job.forked:
        binding.call("release", address)


def _memory(elements: int, like: Tensor) -> Tensor:
    """Returns memory that the host's other ranks read without a copy, or for a GPU its own or pinned memory."""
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
    """Returns what is equal where the same buckets fit."""
    return tuple((id(p), p.dtype) for p in params)


class Bucket:
    """Gradients are copied in and out, so that the program may keep, change or drop ``grad`` as it likes."""

    def __init__(self, params: Sequence[Tensor], first: str) -> None:
        self.params, self.key, self.name = params, key(params), f"the gradients from {first}"
        self.flat = _memory(sum(p.numel() for p in params), params[0])
        self._views = [part.view(p.shape) for part, p in zip(self.flat.split([p.numel() for p in params]), params)]

    def fill(self) -> None:
        """Takes the gradients. A parameter that this rank has not used counts with zeros."""
        for p, view in zip(self.params, self._views):
            if p.grad is None:
                view.zero_()
            else:
                view.copy_(p.grad.to_dense() if p.grad.is_sparse else p.grad)

    def deliver(self) -> None:
        """Gives the sums back."""
        for p, view in zip(self.params, self._views):
            if p.grad is None or p.grad.is_sparse:
                p.grad = torch.empty_like(p)
            p.grad.data.copy_(view)


def divide(params: Sequence[Tensor]) -> Iterator[list[Tensor]]:
    """Yields the parameters of each bucket: of one type, from the last one, whose gradient is ready first."""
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
