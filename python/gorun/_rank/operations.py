"""Collectives on a single array.

Each function validates its arguments immediately, and returns an operation for a team to run later.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from gorun import _nccl
from gorun._rank import arrays, binding
from gorun._rank.arrays import Array
from gorun._rank.codes import Kind, ReduceOp
from gorun._rank.team import Team

Operation = Callable[[Team], Any]


_HALVES = {"complex64": "float32", "complex128": "float64"}
_WIDENED = ("bool", "int16", "uint16", "uint32")


def reduction(op: ReduceOp | None, average: bool | None = None) -> ReduceOp:
    """Return the reduction specified by ``op`` or by the older ``average`` argument."""
    if average is not None and type(average) not in (bool, int):
        raise TypeError(f"the second argument is average, but got {average!r}: pass the reduction by keyword, as in op=hvd.Sum")
    if op is None:
        return ReduceOp.Average if average is None or average else ReduceOp.Sum
    if average is not None:
        raise ValueError("both op and average were given: omit average")
    if op == ReduceOp.Adasum:
        raise binding.UsageError("Adasum is not supported: use op=hvd.Average")
    if not isinstance(op, ReduceOp):
        raise ValueError(f"op={op!r}: want hvd.Average, Sum, Min, Max or Product")
    return op


def _about(what: str, name: str | None, x: Array, any_rows: bool = False) -> str:
    return f"{what} of {name + ' ' if name else ''}{arrays.describe(x, any_rows)}{' by NCCL' if _nccl.takes(x) else ''}"


def _reducible(x: Array, op: ReduceOp) -> tuple[Array, int]:
    """Return ``x`` in a dtype that the library can reduce, and the library's code for that dtype."""
    element = arrays.dtype(x)
    if element in _WIDENED or op == ReduceOp.Average and element in ("int8", "uint8"):
        return arrays.cast(x, "int64"), arrays.TYPES["int64"]
    if op in (ReduceOp.Sum, ReduceOp.Average):
        element = _HALVES.get(element, element)
    if element not in arrays.TYPES:
        raise TypeError(f"{op.name} is not supported for {element}: convert it first, such as to int64 or float32")
    return x, arrays.TYPES[element]


def _target(x: Array, in_place: bool) -> Array:
    if in_place and not arrays.is_tensor(x) and not getattr(getattr(x, "flags", None), "writeable", False):
        raise TypeError(f"this {type(x).__name__} can't be written in place: call the function without the trailing underscore")
    return arrays.staged(x, copy=not in_place)


def _result(x: Array, own: Array, in_place: bool) -> Array:
    if not in_place:
        return arrays.beside(own, x)
    return x if arrays.memory(x) == arrays.memory(own) else arrays.assign(x, own)


def allreduce(x: Array, name: str | None, op: ReduceOp, before: float = 1, after: float = 1, in_place: bool = False) -> Operation:
    own = _target(x, in_place)
    wide, element = _reducible(own, op)

    def run(team: Team) -> Array:
        arrays.scale(wide, before)
        team.do(_about(f"allreduce ({op.name})", name, own), Kind.ALL_REDUCE, wide, element=element, op=op)
        arrays.scale(wide, after)
        return _result(x, own if wide is own else arrays.assign(own, wide), in_place)

    return run


def broadcast(x: Array, name: str | None, root: int, in_place: bool = False) -> Operation:
    own = _target(x, in_place)

    def run(team: Team) -> Array:
        team.do(_about(f"broadcast from rank {root}", name, own), Kind.BROADCAST, own, root=root_in(team, root))
        return _result(x, own, in_place)

    return run


def root_in(team: Team, root: int) -> int:
    """Convert a global rank to a rank within the team."""
    if root not in team.ranks:
        raise ValueError(f"root_rank={root!r}: want one of the ranks {list(team.ranks)}")
    return team.ranks.index(root)


def allgather(x: Array, name: str | None) -> Operation:
    """Return an operation that yields the rows of all ranks and the row count of each rank."""
    own = arrays.staged(x, copy=False)
    own = own if own.shape else own.reshape(1)

    def run(team: Team) -> tuple[Array, list[int]]:
        rows = team.gather_counts(_about("allgather", name, own, any_rows=True), len(own))
        out = arrays.rows_like(own, sum(rows))
        team.do("", Kind.ALL_GATHER, out, own, dst_counts=[n * arrays.row_bytes(own) for n in rows])
        return arrays.beside(out, x), rows

    return run


def _rows(x: Array, what: str, copy: bool) -> Array:
    own = arrays.staged(x, copy)
    if not own.shape:
        raise ValueError(f"{what} of a scalar: the array needs at least one axis")
    return own


def alltoall(x: Array, name: str | None, splits: Any, ranks: int) -> Operation:
    """Return an operation that yields the received rows and the number received from each rank."""
    own = _rows(x, "alltoall", copy=False)
    if splits is None and len(own) % ranks:
        raise ValueError(f"alltoall of {len(own)} rows cannot be split evenly among {ranks} ranks: pass splits")
    sent = [len(own) // ranks] * ranks if splits is None else splits.tolist() if hasattr(splits, "tolist") else list(splits)
    if len(sent) != ranks or not all(hasattr(n, "__index__") and n >= 0 for n in sent) or sum(sent) != len(own):
        raise ValueError(f"alltoall with splits {sent}: want {ranks} integers that add up to the {len(own)} rows")

    def run(team: Team) -> tuple[Array, Array]:
        come, ones, row = binding.integers(sent), [1] * ranks, arrays.row_bytes(own)
        about = _about("alltoall", name, own, any_rows=True)
        team.do(about, Kind.ALL_TO_ALL, come, binding.integers(sent), element=arrays.TYPES["int64"], dst_counts=ones, src_counts=ones)
        out = arrays.rows_like(own, sum(come))
        team.do("", Kind.ALL_TO_ALL, out, own, dst_counts=[n * row for n in come], src_counts=[n * row for n in sent])
        counts = arrays.empty(arrays.is_tensor(x), "int32", (ranks,))
        for rank, n in enumerate(come):
            counts[rank] = n
        return arrays.beside(out, x), counts

    return run


def reducescatter(x: Array, name: str | None, op: ReduceOp, before: float, after: float) -> Operation:
    """Return a reduce-scatter operation. If the rows don't divide evenly, the lowest ranks get one extra."""
    own = _rows(x, "reducescatter", copy=before != 1)
    wide, element = _reducible(own, op)

    def run(team: Team) -> Array:
        arrays.scale(wide, before)
        each, more = divmod(len(own), team.size)
        parts = wide
        if more:  # pad short parts with a row, which is dropped below
            parts = wide[[min(r * each + min(r, more) + i, len(own) - 1) for r in range(team.size) for i in range(each + 1)]]
        out = arrays.rows_like(wide, len(parts) // team.size)
        team.do(_about(f"reducescatter ({op.name})", name, own), Kind.REDUCE_SCATTER, out, parts, element=element, op=op)
        arrays.scale(out, after)
        return arrays.beside(arrays.cast(out[: each + (team.rank < more)], arrays.dtype(own)), x)

    return run


def first(operation: Operation) -> Operation:
    """Wrap an operation to drop the counts from its result."""
    return lambda team: operation(team)[0]


def grouped(operations: Sequence[Operation]) -> Operation:
    return lambda team: [operation(team) for operation in operations]
