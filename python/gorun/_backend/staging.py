"""Stage tensors in contiguous host memory, the only kind that the Go library can access."""

from __future__ import annotations

from typing import Iterable, Sequence

import torch
from torch import Tensor

# The dtypes that the library can reduce, and its codes for them.
TYPES = {torch.float32: 1, torch.float64: 2, torch.float16: 3, torch.bfloat16: 4, torch.int8: 5, torch.int32: 6, torch.int64: 7, torch.uint8: 8}

_CLASSES = (Tensor, torch.nn.Parameter)  # other subclasses may be wrappers without their own storage
_STRIDED = torch.strided


def type_of(t: Tensor) -> int:
    """Return the library's code for the dtype of ``t``. Unsupported dtypes are transferred as bytes."""
    return TYPES.get(t.dtype) or TYPES[torch.uint8]


def is_plain(t: Tensor) -> bool:
    """Return whether ``t`` is plain: dense, contiguous, in host memory, and without a lazy negation or conjugation."""
    return type(t) in _CLASSES and t.is_cpu and t.layout is _STRIDED and t.is_contiguous() and not t.is_neg() and not t.is_conj()


def span(t: Tensor | None) -> tuple[int, int]:
    """Return the address of a plain tensor and its length in bytes. The caller keeps the tensor alive."""
    if t is None:
        return 0, 0
    address, length = t.data_ptr(), t.numel() * t.element_size()
    if length and not address:
        raise ValueError(f"gorun: a tensor of {t.numel()} elements whose storage was freed")
    return address, length


def buffer(shape: Sequence[int], like: Tensor) -> Tensor:
    """Return a host tensor with the dtype of ``like``, pinned if ``like`` is on a GPU."""
    if like.layout is not _STRIDED:
        raise ValueError(f"gorun: a tensor of layout {like.layout}: make it dense first; only all_reduce takes sparse tensors")
    return torch.empty(shape, dtype=like.dtype, device="cpu", pin_memory=like.is_cuda)


def _fetch(into: Tensor, t: Tensor) -> Tensor:
    # Devices that trace their operations copy only between their own tensors.
    return into.copy_(t.detach() if t.is_cuda else t.detach().cpu())


def plain(t: Tensor) -> Tensor:
    """Return ``t`` if it is plain, and otherwise a plain copy."""
    return t if is_plain(t) else _fetch(buffer(t.shape, t), t)


def room(t: Tensor) -> Tensor:
    """Like ``plain``, but without copying the contents, for a tensor that is only written."""
    return t if is_plain(t) else buffer(t.shape, t)


def store(t: Tensor, values: Tensor) -> None:
    """Write a result to ``t``, unless it was computed there."""
    if values is not t:
        # Both modes are thread-local, and this may not be the caller's thread.
        with torch.inference_mode(t.is_inference()), torch.no_grad():
            shaped = values if values.shape == t.shape else values.view(t.shape)
            t.copy_(shaped if t.is_cuda else shaped.to(t.device))


def pack(parts: Sequence[Tensor]) -> Tensor:
    """Return a plain, flat concatenation of tensors of one dtype."""
    counts = [p.numel() for p in parts]
    packed = buffer([sum(counts)], parts[0])
    for part, place in zip(parts, packed.split(counts)):
        _fetch(place.view(part.shape), part)
    return packed


def unpack(parts: Sequence[Tensor], packed: Tensor) -> None:
    """Undo ``pack``."""
    for part, values in zip(parts, packed.split([p.numel() for p in parts])):
        store(part, values)


def await_devices(tensors: Iterable[Tensor]) -> None:
    """Synchronize the caller's streams, because the thread that copies the tensors uses different streams."""
    for device in {t.device for t in tensors if not t.is_cpu}:
        module = getattr(torch, device.type, None)
        if module is not None and hasattr(module, "current_stream"):
            module.current_stream(device).synchronize()
