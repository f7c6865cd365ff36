"""Count and report the steps of a program that runs its own training loop."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import Callable, Iterator

from gorun._rank import binding
from gorun._rank.team import Team


@dataclasses.dataclass
class Figures:
    """The metrics of one step."""

    loss: float = 0  # weighted sum of losses
    weight: float = 0
    samples: int = 0
    epoch: int = 0  # starting at 1
    steps: int = 0  # total for the run
    comm_ns: int = 0
    optimizer_ns: int = 0
    reduced_bytes: int = 0  # reduced by the torch.distributed backend


class Steps:
    """Tracks a program's steps.

    An applied step stays open until the next one begins, so that ``report`` may be called before or after it is
    applied.
    """

    def __init__(self, world: Callable[[], Team]) -> None:
        self.coming = Figures()
        self.optimized = False  # a DistributedOptimizer signals when steps are applied
        self.epoch: Callable[[], int] = lambda: 0
        self.covered = False  # at least one step has ended with a snapshot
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
        """Count the time of a block as communication time of the upcoming step. Nested blocks count once."""
        figures = self.coming
        before, began = figures.comm_ns, time.perf_counter_ns()
        try:
            yield
        finally:
            figures.comm_ns = before + time.perf_counter_ns() - began

    def applied(self) -> None:
        """Record that a step was applied, first ending the previous step if it is still open."""
        self.end()
        self._open, self.coming = self.coming, Figures()
        self._open.epoch = self.epoch()
        self._reports_first = bool(self._open.weight or self._open.samples)

    def end(self, snapshot: bytes | None = None) -> None:
        """End the open step, together with all ranks. ``snapshot`` is the tensor table of a new snapshot, if any."""
        f, self._open = self._open, None
        if f:
            self.covered |= bool(snapshot)
            figures = f.loss / (f.weight or 1), f.weight, f.samples, f.epoch, f.steps, f.comm_ns, f.optimizer_ns, f.reduced_bytes
            comm_ns = self.coming.comm_ns
            self._world().run(lambda _: binding.call("end_step", snapshot, len(snapshot or b""), *figures))
            self.coming.comm_ns = comm_ns  # the library already counted that call as wait time
        elif snapshot:
            binding.call("hold", snapshot, len(snapshot))

    def drop(self) -> None:
        """Discard a step that will be repeated."""
        self._open, self.coming = None, Figures()

    def idle(self) -> int:
        """Take part in the other ranks' steps until all ranks are idle, and return the rank that became idle last."""
        last, ended = binding.integers([0]), binding.integers([0])
        self._world().run(lambda _: binding.call("idle", last, ended))
        rank = int(last[0])
        if ended[0]:  # this rank's open step was among those that ended
            self.drop()
        self.end()  # end the last step, during which the other ranks are idle again
        self._world().run(lambda _: binding.call("idle", last, ended))
        return rank
