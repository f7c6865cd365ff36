"""Process sets: subsets of the ranks that run collectives on their own."""

from __future__ import annotations

import itertools
import operator
from collections.abc import Iterable

from gorun._rank.job import job
from gorun._rank.team import Team


class ProcessSet:
    """A subset of the ranks. Pass it to ``init`` or ``add_process_set`` before use."""

    def __init__(self, ranks_or_comm: Iterable[int]) -> None:
        self._ranks = sorted({operator.index(rank) for rank in ranks_or_comm})
        self.process_set_id: int | None = None

    @property
    def ranks(self) -> list[int]:
        return list(range(job.place.size)) if self.process_set_id == 0 else self._ranks

    def size(self) -> int | None:
        return None if self.process_set_id is None else len(self.ranks)

    def included(self) -> bool | None:
        return None if self.process_set_id is None else job.place.rank in self.ranks

    def rank(self) -> int | None:
        """Return this process's rank within the set."""
        return self.ranks.index(job.place.rank) if self.included() else None

    def __repr__(self) -> str:
        return f"ProcessSet({'all ranks' if self.process_set_id == 0 else self._ranks})"


global_process_set = ProcessSet([])
global_process_set.process_set_id = 0

_numbers = itertools.count(1)


def team_of(process_set: ProcessSet) -> Team:
    if process_set.process_set_id is None:
        raise ValueError(f"{process_set} is not registered: pass it to hvd.add_process_set first")
    if process_set.process_set_id == 0:
        return job.team()
    if not process_set.included():
        raise ValueError(f"rank {job.place.rank} is not in {process_set}: check process_set.included() first")
    return job.team(process_set.process_set_id, process_set.ranks)


def add_process_set(process_set: ProcessSet | Iterable[int]) -> ProcessSet:
    """Register a set of ranks, and return it."""
    added = process_set if isinstance(process_set, ProcessSet) else ProcessSet(process_set)
    if added.process_set_id is not None:
        raise ValueError(f"{added} is already registered")
    if any(not 0 <= rank < job.place.size for rank in added.ranks):
        raise ValueError(f"{added}: want ranks from 0 to {job.place.size - 1}")
    added.process_set_id = next(_numbers)
    return added


def remove_process_set(process_set: ProcessSet) -> bool:
    """Release a set's connections. Return False for the global set or an unregistered set."""
    if not process_set.process_set_id:
        return False
    job.disband(process_set.process_set_id)
    process_set.process_set_id = None
    return True
