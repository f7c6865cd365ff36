"""Counts and reports the steps of a program that applies them itself."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Callable, Iterator

from gorun._rank import binding
from gorun._rank.team import Team


@dataclasses.dataclass
class Figures:
    """What is known of one step."""

    loss: float = 0  # the sum of losses times their weights
    weight: float = 0
    samples: int = 0
    epoch: int = 0  # from 1
    steps: int = 0  # of the whole run
    comm_ns: int = 0
    optimizer_ns: int = 0
    reduced_bytes: int = 0  # by the backend of torch.distributed


class Steps:
    """A step that was applied stays open until the next begins, so that ``report`` may come before or after it."""

    def __init__(self, world: Callable[[], Team]) -> None:
        self.coming = Figures()
        self.optimized = False  # an optimizer says when steps are applied
        self.epoch: Callable[[], int] = lambda: 0
        self.covered = False  # a step has ended with a snapshot
        self._world = world
        self._open: Figures | None = None
        self._reports_first = False

    def report(self, loss: float | None, samples: int, steps: int) -> None:
        figures = self._open if self._open and not self._reports_first else self.coming
        figures.samples += samples
        figures.steps = steps
        if loss is not None:
            figures.loss += loss * max(samples, 1)
            figures.weight += max(samples, 1)

    @contextlib.contextmanager
    def communicating(self) -> Iterator[None]:
        """Counts the time of a block as communication of the coming step. Nested blocks count once."""
        figures = self.coming
        before, began = figures.comm_ns, time.perf_counter_ns()
        try:
            yield
        finally:
            figures.comm_ns = before + time.perf_counter_ns() - began

    def applied(self) -> None:
        """Notes that a step was applied. It ends the one before if that is still open."""
        self.end()
        self._open, self.coming = self.coming, Figures()
        self._open.epoch = self.epoch()
        self._reports_first = bool(self._open.weight or self._open.samples)

    def end(self, snapshot: bytes | None = None) -> None:
        """Ends the open step with all ranks. ``snapshot`` lists the tensors of one that was just taken."""
        f, self._open = self._open, None
        if f:
            self.covered |= bool(snapshot)
            figures = f.loss / (f.weight or 1), f.weight, f.samples, f.epoch, f.steps, f.comm_ns, f.optimizer_ns, f.reduced_bytes
            comm_ns = self.coming.comm_ns
            self._world().run(lambda _: binding.call("end_step", snapshot, len(snapshot or b""), *figures))
            self.coming.comm_ns = comm_ns  # the library has counted that call as waiting
        elif snapshot:
            binding.call("hold", snapshot, len(snapshot))

    def drop(self) -> None:
        """Forgets a step that is to be repeated."""
        self._open, self.coming = None, Figures()

    def idle(self) -> int:
        """Takes part in the others' steps until all ranks are idle, and returns the rank that was last."""
        last, ended = binding.integers([0]), binding.integers([0])
        self._world().run(lambda _: binding.call("idle", last, ended))
        rank = int(last[0])
        if ended[0]:  # this rank's open step was among them
            self.drop()
        self.end()  # the last step, in which the other ranks are idle once more
        self._world().run(lambda _: binding.call("idle", last, ended))
        return rank
