"""Collectives for pickled Python objects and for named arrays."""

from __future__ import annotations

import ctypes
import itertools
import pickle
from collections.abc import Iterable, Mapping
from typing import Any

from gorun._rank import blocking, operations
from gorun._rank.arrays import Array
from gorun._rank.codes import Kind
from gorun._rank.sets import ProcessSet, global_process_set, team_of
from gorun._rank.team import Team


def _pickled(obj: Any) -> ctypes.Array[ctypes.c_char]:
    text = pickle.dumps(obj)
    return ctypes.create_string_buffer(text, len(text))


def broadcast_object(obj: Any, root_rank: int = 0, name: str | None = None, process_set: ProcessSet = global_process_set) -> Any:
    """Return the object of ``root_rank``."""

    def run(team: Team) -> Any:
        root = operations.root_in(team, root_rank)
        text = _pickled(obj if team.rank == root else None)
        length = team.gather_counts(f"broadcast from rank {root_rank} of {name or 'an object'}", len(text))[root]
        if team.rank != root:
            text = ctypes.create_string_buffer(length)
        team.do("", Kind.BROADCAST, text, root=root)
        return obj if team.rank == root else pickle.loads(text)

    return team_of(process_set).run(run)


def allgather_object(obj: Any, name: str | None = None, process_set: ProcessSet = global_process_set) -> list[Any]:
    """Return the objects of all ranks, in rank order."""
    text = _pickled(obj)

    def run(team: Team) -> list[Any]:
        lengths = team.gather_counts(f"allgather of {name or 'an object'}", len(text))
        texts = ctypes.create_string_buffer(sum(lengths))
        team.do("", Kind.ALL_GATHER, texts, text, dst_counts=lengths)
        return [pickle.loads(memoryview(texts)[end - n : end]) for n, end in zip(lengths, itertools.accumulate(lengths))]

    return team_of(process_set).run(run)


def broadcast_parameters(params: Mapping[str, Array] | Iterable[Any], root_rank: int = 0) -> None:
    """Broadcast parameters from ``root_rank``, in place.

    ``params`` is the result of ``state_dict()``, ``named_parameters()`` or ``parameters()``.
    """
    if not isinstance(params, Iterable) or hasattr(params, "state_dict"):
        raise ValueError(f"broadcast_parameters of a {type(params).__name__}: pass its state_dict()")
    if blocking.skipped():
        return
    for entry in sorted(params.items()) if isinstance(params, Mapping) else params:
        name, x = entry if isinstance(entry, tuple) else (None, entry)
        blocking.broadcast_(x, root_rank, name)
