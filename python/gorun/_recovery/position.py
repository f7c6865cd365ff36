"""A rank's position in its data, and the random state that goes with it."""

from __future__ import annotations

import contextlib
import pickle
import random
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

import numpy
import torch
from torch.utils.data import DataLoader, get_worker_info
from torch.utils.data._utils.fetch import _MapDatasetFetcher

from gorun._rank.binding import UsageError

GENERATORS = (torch.Generator, numpy.random.Generator, numpy.random.RandomState, random.Random)
_INNER = ("base_dataloader", "batch_sampler", "sampler", "generator", "synchronized_generator", "iterable")  # what loaders and their wrappers are made of


def _parts(value: Any) -> Iterator[Any]:
    yield value
    for name in _INNER:
        if (inner := getattr(value, "__dict__", {}).get(name)) is not None:
            yield from _parts(inner)


class Randomness:
    """The global random number generators, and those of the given loaders and generators."""

    def __init__(self, sources: Iterable[Any]) -> None:
        parts = list({id(part): part for source in sources for part in _parts(source)}.values())
        self._generators: list[Any] = [torch.default_generator, random, numpy.random, *(part for part in parts if isinstance(part, GENERATORS))]
        if torch.cuda.is_initialized():
            self._generators.append(torch.cuda.default_generators[torch.cuda.current_device()])
        self._loaders = [part for part in parts if "iteration" in getattr(part, "__dict__", ())]  # accelerate's loaders count their epochs

    def get(self) -> bytes:
        """Return the current state."""

        def state(g: Any) -> Any:
            if isinstance(g, torch.Generator):
                return g.get_state().numpy().tobytes()
            return g.bit_generator.state if isinstance(g, numpy.random.Generator) else g.getstate() if hasattr(g, "getstate") else g.get_state()

        return pickle.dumps(([state(g) for g in self._generators], [loader.iteration for loader in self._loaders]))

    def set(self, saved: bytes) -> None:
        """Return to a state from ``get``."""
        states, epochs = pickle.loads(saved)
        for g, state in zip(self._generators, states):
            if isinstance(g, torch.Generator):
                g.set_state(torch.frombuffer(bytearray(state), dtype=torch.uint8))
            elif isinstance(g, numpy.random.Generator):
                g.bit_generator.state = state
            else:
                (g.setstate if hasattr(g, "setstate") else g.set_state)(state)
        for loader, epoch in zip(self._loaders, epochs):
            loader.iteration = epoch


class Mark(NamedTuple):
    """A position, with the random state at each moment that affects the items after it."""

    taken: int = 0  # items so far
    created: bytes = b""  # when the iterator was created, which seeds a loader's workers
    first: bytes = b""  # at the first fetch, which may shuffle
    last: bytes = b""  # at the last fetch, which may have read ahead
    taken_before_last: int = 0
    now: bytes = b""


class Position:
    """Tracks one pass over an iterable."""

    def __init__(self, sources: Iterable[Any]) -> None:
        self.random = Randomness(sources)
        self._mark = Mark()

    @property
    def taken(self) -> int:
        return self._mark.taken

    def begin(self, mark: Mark | None = None) -> None:
        """Call this before creating the iterator: for a new pass, or to repeat the pass that ``mark`` is from."""
        if mark:
            self.random.set(mark.created)
        self._mark = Mark(created=self.random.get())

    def mark(self) -> Mark:
        """Return the current position."""
        return self._mark._replace(now=self.random.get())

    def fetched(self, before: Mark, count: int = 1) -> None:
        """Note that ``count`` items were fetched, right after ``before`` was taken."""
        self._mark = before._replace(taken=before.taken + count, first=before.first or before.now, last=before.now, taken_before_last=before.taken)

    def skip(self, iterator: Iterator[Any], mark: Mark, loaders: Iterable[Any]) -> None:
        """Advance a new iterator to ``mark``. If it is over nothing but DataLoaders, the skipped samples are not read."""

        def advance(start: int, stop: int) -> None:
            for index in range(start, stop):
                try:
                    next(iterator)
                except StopIteration:
                    raise UsageError(f"the data ends after {index} items, but training had reached item {mark.taken}: resume with the same data") from None

        if mark.taken:
            self.random.set(mark.first)
            with _not_reading() if all(isinstance(loader, DataLoader) for loader in loaders) else contextlib.nullcontext():
                advance(0, mark.taken_before_last)
            self.random.set(mark.last)
            advance(mark.taken_before_last, mark.taken)
        self.arrive(mark)

    def arrive(self, mark: Mark) -> None:
        """Note that the iterator is at ``mark``, and restore the random state."""
        self.random.set(mark.now)
        self._mark = mark


@contextlib.contextmanager
def _not_reading() -> Iterator[None]:
    """Make each DataLoader repeat one batch. Worker processes still read theirs, because that advances their random state."""
    fetch, batches = _MapDatasetFetcher.fetch, {}

    def repeat(fetcher: Any, indices: Any) -> Any:
        if fetcher not in batches or get_worker_info():
            batches[fetcher] = fetch(fetcher, indices)
        return batches[fetcher]

    _MapDatasetFetcher.fetch = repeat
    try:
        yield
    finally:
        _MapDatasetFetcher.fetch = fetch
