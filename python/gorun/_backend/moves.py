"""Collectives that only copy data, and so accept tensors of any dtype.

Functions that return a ``Run`` validate their arguments immediately. The ``Run`` is called later, in queue order.
"""

from __future__ import annotations

from typing import Callable, Sequence

from torch import Tensor

from gorun._backend.library import Group, Kind, Op
from gorun._backend.staging import TYPES, buffer, pack, plain, room, span, store, type_of, unpack

Run = Callable[[], None]


def check_root(group: Group, root: int) -> None:
    """Raise if ``root`` is not a rank of the group."""
    if not 0 <= root < group.size:
        raise ValueError(f"gorun: root {root}: want a rank from 0 to {group.size - 1}")


def check_parts(group: Group, parts: Sequence[Tensor], like: Tensor, even: bool = True) -> None:
    """Raise unless ``parts`` has one tensor per rank with the dtype of ``like`` and, if ``even``, its length."""
    if len(parts) != group.size:
        raise ValueError(f"gorun: a list of {len(parts)} tensors: want one for each of {group.size} ranks")
    for rank, part in enumerate(parts):
        if part.dtype != like.dtype or (even and part.numel() != like.numel()):
            mine, theirs = f"{like.numel()} elements of {like.dtype}", f"{part.numel()} of {part.dtype}"
            raise ValueError(f"gorun: rank {group.rank} has {mine}, and the tensor for rank {rank} {theirs}: they must match")


def check_whole(count: int, whole: Tensor, part: Tensor) -> None:
    """Raise unless ``whole`` has the dtype of ``part`` and ``count`` times its length."""
    if whole.dtype != part.dtype or whole.numel() != count * part.numel():
        raise ValueError(f"gorun: a tensor with {whole.numel()} elements of {whole.dtype}: want {count} × {part.numel()} of {part.dtype}")


def move(group: Group, kind: Kind, output: Tensor | None, input: Tensor | None, root: int = 0) -> None:
    """Run an operation immediately. Pass None for a tensor that this rank doesn't need."""
    dst = None if output is None else room(output)
    src = None if input is None else plain(input)
    group.do(kind, type_of(src if dst is None else dst), Op.SUM, root, *span(dst), *span(src))
    if output is not None:
        store(output, dst)


def broadcast(group: Group, t: Tensor, root: int) -> Run:
    """Copy ``t`` from ``root`` to all ranks."""
    check_root(group, root)
    return lambda: move(group, Kind.BROADCAST, plain(t) if group.rank == root else t, None, root)


def gather(group: Group, kind: Kind, outputs: Sequence[Tensor], t: Tensor, root: int = 0) -> Run:
    """Copy rank r's ``t`` to ``outputs[r]``: on ``root`` for GATHER, on all ranks for ALL_GATHER."""
    if kind == Kind.GATHER and group.rank != root:
        return gather_single(group, kind, None, t, root)
    check_parts(group, outputs, t)

    def run() -> None:
        packed = buffer([group.size * t.numel()], t)
        move(group, kind, packed, t, root)
        unpack(outputs, packed)

    return run


def gather_single(group: Group, kind: Kind, whole: Tensor | None, t: Tensor, root: int = 0) -> Run:
    """Like ``gather``, into one tensor."""
    check_root(group, root)
    if kind == Kind.GATHER and group.rank != root:
        return lambda: move(group, kind, None, t, root)
    check_whole(group.size, whole, t)
    return lambda: move(group, kind, whole, t, root)


def scatter(group: Group, t: Tensor, inputs: Sequence[Tensor], root: int) -> Run:
    """Copy ``root``'s ``inputs[r]`` to rank r's ``t``."""
    check_root(group, root)
    if group.rank != root:
        return lambda: move(group, Kind.SCATTER, t, None, root)
    check_parts(group, inputs, t)
    return lambda: move(group, Kind.SCATTER, t, pack(inputs), root)


def all_to_all(group: Group, outputs: Sequence[Tensor], inputs: Sequence[Tensor]) -> Run:
    """Send ``inputs[r]`` to rank r, and receive ``outputs[r]`` from it."""
    for parts in (inputs, outputs):
        check_parts(group, parts, inputs[0] if inputs else None, even=False)

    def run() -> None:
        counts = [t.numel() for t in outputs]
        packed = buffer([sum(counts)], outputs[0])
        _exchange(group, packed, counts, pack(inputs), [t.numel() for t in inputs])
        unpack(outputs, packed)

    return run


def all_to_all_single(group: Group, output: Tensor, input: Tensor, output_rows: Sequence[int], input_rows: Sequence[int]) -> Run:
    """Like ``all_to_all``, for the rows of one tensor. Without split sizes, the rows are split evenly."""
    if output.dtype != input.dtype:
        raise ValueError(f"gorun: an input of {input.dtype} and an output of {output.dtype}: they must match")
    dst_counts, src_counts = _counts(group.size, output, output_rows), _counts(group.size, input, input_rows)

    def run() -> None:
        dst, src = room(output), plain(input)
        _exchange(group, dst, dst_counts, pack([src]) if src.data_ptr() == dst.data_ptr() else src, src_counts)
        store(output, dst)

    return run


def _counts(size: int, t: Tensor, shares: Sequence[int]) -> list[int]:
    rows = t.shape[0] if t.dim() else 1
    if not shares:
        if rows % size:
            raise ValueError(f"gorun: {rows} rows cannot be split evenly among {size} ranks: pass split sizes")
        shares = [rows // size] * size
    if len(shares) != size or sum(shares) != rows or min(shares) < 0:
        raise ValueError(f"gorun: split sizes {list(shares)}: want {size} sizes that add up to {rows} rows")
    return [n * (t.numel() // max(rows, 1)) for n in shares]


def _exchange(group: Group, dst: Tensor, dst_counts: list[int], src: Tensor, src_counts: list[int]) -> None:
    width = 1 if src.dtype in TYPES else src.element_size()
    group.exchange(type_of(src), span(dst), [width * n for n in dst_counts], span(src), [width * n for n in src_counts])


def barrier(group: Group, seconds: float) -> Run:
    """Wait for all ranks. A positive ``seconds`` overrides the group's timeout."""

    def run() -> None:
        usual = group.seconds
        if seconds > 0:
            group.set_timeout(seconds)
        group.do(Kind.BARRIER, 0, Op.SUM, 0, 0, 0)  # a failure closes the group, so the timeout need not be restored
        if seconds > 0:
            group.set_timeout(usual)

    return run
