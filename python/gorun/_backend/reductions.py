"""Reductions of torch tensors, including those for which the Go library has no kernel.

Each function validates its arguments immediately, and returns the operation to run later, in queue order.
"""

from __future__ import annotations

import functools
from typing import Any, Callable, Sequence

import torch
from torch import Tensor
from torch.distributed import ReduceOp

from gorun._backend.library import Group, Kind, Op
from gorun._backend.moves import Run, check_parts, check_root, check_whole, move
from gorun._backend.staging import TYPES, buffer, pack, plain, room, span, store, type_of

# Keyed by torch's numeric code for a reduction, which is its hash.
SUM = hash(ReduceOp.SUM)
OPS = {SUM: Op.SUM, hash(ReduceOp.AVG): Op.AVERAGE, hash(ReduceOp.PRODUCT): Op.PRODUCT, hash(ReduceOp.MIN): Op.MIN, hash(ReduceOp.MAX): Op.MAX}
_BITWISE = {hash(ReduceOp.BAND): torch.bitwise_and, hash(ReduceOp.BOR): torch.bitwise_or, hash(ReduceOp.BXOR): torch.bitwise_xor}

_PIECE = 1 << 16  # elements per rank that a bitwise reduction gathers at a time


def code_of(opts: Any) -> int:
    """Return torch's numeric code for the reduction in ``opts``, which may also be a ReduceOp."""
    return SUM if opts is None else hash(getattr(opts, "reduceOp", opts))


def _reducer(group: Group, dtype: torch.dtype, code: int, kind: Kind = Kind.ALL_REDUCE, root: int = 0) -> Callable[[Tensor], None]:
    """Return a function that reduces a plain tensor in place."""
    if code in _BITWISE:
        if dtype.is_floating_point or dtype.is_complex:
            raise ValueError(f"gorun: a bitwise reduction of {dtype}: want integers or bool")
        return functools.partial(_bitwise, group, code)
    if code not in OPS:
        raise ValueError("gorun: unsupported reduction: want SUM, AVG, PRODUCT, MIN, MAX, BAND, BOR or BXOR")
    op = Op.MAX if dtype == torch.bool and code == SUM else OPS[code]

    def directly(t: Tensor) -> None:
        group.do(kind, type_of(t), op, root, *span(t))

    def widened(t: Tensor) -> None:
        wide = t.to(torch.int32)
        directly(wide)
        store(t, wide)

    if dtype in TYPES or (dtype == torch.bool and op != Op.AVERAGE):
        return directly
    if dtype == torch.int16:
        return widened
    if dtype.is_complex and op in (Op.SUM, Op.AVERAGE):
        return lambda t: directly(torch.view_as_real(t.detach()))
    raise ValueError(f"gorun: {op.name} of {dtype}: convert it first, such as to int32 or float32")


def _gathered(group: Group, t: Tensor) -> Tensor:
    everyones = buffer([group.size, *t.shape], t)
    move(group, Kind.ALL_GATHER, everyones, t)
    return everyones


def _agree(group: Group, what: str) -> None:
    """Raise on all ranks unless all pass the same description.

    The library cannot check this itself, because it sees the operation only as an all-gather.
    """
    rows = _gathered(group, torch.tensor(list(what.encode().ljust(128)[:128]), dtype=torch.uint8, device="cpu"))
    said = [bytes(row).decode().rstrip() for row in rows.tolist()]
    for rank, theirs in enumerate(said):
        if theirs != said[0]:
            raise RuntimeError(f"gorun: ranks disagree: rank 0 runs {said[0]}, rank {rank} {theirs}")


def _bitwise(group: Group, code: int, t: Tensor) -> None:
    fold = _BITWISE[code]
    _agree(group, f"{fold.__name__} of {t.numel()} {t.dtype}")
    for piece in t.view(-1).split(_PIECE):
        store(piece, functools.reduce(fold, _gathered(group, piece)))


def _sparse_sum(group: Group, t: Tensor) -> None:
    """Sum a sparse tensor: gather all ranks' entries, padded to the largest count, and add those with equal indices."""
    _agree(group, f"a sum of {t.dtype} {list(t.shape)} with {t.sparse_dim()} sparse dimensions")
    own = t.detach().cpu().coalesce()
    counts = _gathered(group, torch.tensor(len(own.values()), device="cpu")).tolist()

    def of_all(rows: Tensor) -> Tensor:
        padded = rows.new_zeros([max(counts), *rows.shape[1:]])
        padded[: len(rows)] = rows
        return pack([part[:n] for part, n in zip(_gathered(group, padded), counts)]).view(sum(counts), *rows.shape[1:])

    unchecked = {"check_invariants": False} if hasattr(torch.sparse, "check_sparse_tensor_invariants") else {}  # otherwise torch 2 warns
    store(t, torch.sparse_coo_tensor(of_all(own.indices().t()).t(), of_all(own.values()), t.shape, device="cpu", **unchecked).coalesce())


def all_reduce(group: Group, t: Tensor, code: int) -> Run:
    """Reduce ``t`` across all ranks, in place."""
    if t.is_sparse:
        if code != SUM:
            raise ValueError("gorun: sparse tensors support only SUM: make the tensor dense first")
        return lambda: _sparse_sum(group, t)
    in_place = _reducer(group, t.dtype, code)

    def run() -> None:
        values = plain(t)
        in_place(values)
        store(t, values)

    return run


def reduce(group: Group, t: Tensor, code: int, root: int) -> Run:
    """Reduce into ``t`` on ``root``. On other ranks, ``t`` is unchanged."""
    check_root(group, root)
    in_place = _reducer(group, t.dtype, code, Kind.REDUCE, root)

    def run() -> None:
        values = plain(t) if group.rank == root else pack([t])
        in_place(values)
        if group.rank == root:
            store(t, values)

    return run


def reduce_scatter(group: Group, output: Tensor, parts: Sequence[Tensor], code: int) -> Run:
    """Reduce all ranks' ``parts[r]`` into ``output`` on rank r."""
    check_parts(group, parts, output, even=False)
    check_whole(1, parts[group.rank], output)
    return _reduce_scatter(group, output, parts, [p.numel() for p in parts], code)


def reduce_scatter_single(group: Group, output: Tensor, whole: Tensor, code: int) -> Run:
    """Like ``reduce_scatter``, for equal parts of one tensor."""
    check_whole(group.size, whole, output)
    return _reduce_scatter(group, output, [whole], [output.numel()] * group.size, code)


def _reduce_scatter(group: Group, output: Tensor, inputs: Sequence[Tensor], counts: list[int], code: int) -> Run:
    in_place = _reducer(group, output.dtype, code)

    def directly() -> None:
        dst, src = room(output), plain(inputs[0]) if len(inputs) == 1 else pack(inputs)
        group.do(Kind.REDUCE_SCATTER, type_of(dst), OPS[code], 0, *span(dst), *span(src))
        store(output, dst)

    def by_all_reduce() -> None:
        values = pack(inputs)
        in_place(values)
        store(output, values.split(counts)[group.rank])

    return directly if output.dtype in TYPES and code in OPS and len(set(counts)) == 1 else by_all_reduce
