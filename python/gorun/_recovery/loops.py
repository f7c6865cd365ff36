"""Hand-written training loops: the implementation of ``gorun.recovery``."""

from __future__ import annotations

import contextlib
import io
import itertools
import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from types import FrameType
from typing import Any, NamedTuple, TypeVar

import torch
from torch.utils.data import DataLoader

from gorun._rank import binding
from gorun._rank.binding import UsageError
from gorun._rank.job import Reason, job
from gorun._recovery import parallel, session, state, values, variables
from gorun._recovery.connections import connections
from gorun._recovery.position import GENERATORS, Mark, Position
from gorun._recovery.session import Session

T = TypeVar("T")

_ENDLESS = 1 << 62
_loop: Loop | None = None  # the outermost loop that is running


def steps(iterable: Iterable[T], given: Sequence[Any], frame: FrameType) -> Iterator[T]:
    """Implement ``gorun.recovery.steps`` for a caller that is running in ``frame``."""
    global _loop
    names = variables.names_at(frame.f_code, frame.f_lasti)
    scope = variables.Variables(frame, names.live)
    if _loop:
        _check_loop(names)
        if given:
            raise UsageError("an inner recovery.steps was given state: pass it to the outermost loop")
        return _loop.nested(iterable, scope, names)
    known = {id(value): name for name, value in {**frame.f_globals, **frame.f_locals}.items()}
    named = {known.get(id(value), f"argument {i + 2} of recovery.steps"): value for i, value in enumerate(given)}
    named.update({name: value for name, value in scope.items() if _is_training_state(value)})

    def make_state() -> state.State:
        _check_loop(names)
        for name, value in scope.items():
            if isinstance(value, Iterator) and not isinstance(value, io.IOBase) and not any(value is other for other in (iterable, *given)):
                raise UsageError(f"{name} is an iterator, whose position can't be copied: loop over it with recovery.steps({name}, ...)")
        return state.State({name: value for name, value in named.items() if not isinstance(value, (DataLoader, *GENERATORS))})

    started = session.start(make_state, strict=True)
    if not started:
        return iter(iterable)
    sources = [value for value in [*named.values(), *scope.values()] if isinstance(value, (DataLoader, *GENERATORS))]
    _loop = Loop(started, sources, named.values())
    return _loop.run(Level(_loop, iterable, scope, names))


def _check_loop(names: variables.Names) -> None:
    if not names.is_loop:  # a wrapper such as enumerate would not go back with the loop
        raise UsageError("recovery.steps must come directly after 'in': write 'for i, x in recovery.steps(enumerate(loader))'")


def attempt() -> contextlib.AbstractContextManager[None]:
    """Implement ``gorun.recovery.attempt``."""
    return _loop.attempt() if _loop else contextlib.nullcontext()


def _is_training_state(value: Any) -> bool:
    """Return whether a variable of the loop is part of the state even if the script does not list it."""
    if isinstance(value, torch.nn.Module):
        return parallel.is_sharded(value)
    is_scheduler = hasattr(value, "load_state_dict") and hasattr(value, "get_last_lr") and not isinstance(value, type)
    return isinstance(value, torch.optim.Optimizer) or is_scheduler or state.is_scaler(value) or state.is_accelerator(value)


class Point(NamedTuple):
    """The start of an iteration of one loop."""

    ordinal: int  # which of the loops in the enclosing loop's body this is
    start: int | None  # of a range, which a replacement may have computed differently
    mark: Mark
    values: dict[str, Any]


class Level:
    """One of the nested ``steps`` loops."""

    def __init__(self, loop: Loop, iterable: Iterable[Any], scope: variables.Variables, names: variables.Names, ordinal: int = 0) -> None:
        if isinstance(iterable, itertools.count):
            first = next(iterable)
            iterable = range(first, _ENDLESS, next(iterable) - first)
        self.iterable, self.scope, self.ordinal = iterable, scope, ordinal
        self.children = 0  # inner loops that this iteration has started
        self.has_committed = False  # one of them has taken a snapshot
        self.position = Position([*loop.sources, iterable])
        self.position.begin()
        self._values = {"": values.Values(scope, "", always=names.assigned)}
        for name, value in scope.items():
            if values.is_users_class(type(value)) and hasattr(value, "__dict__") and not loop.covers(value) and not isinstance(value, torch.nn.Module):
                self._values[name] = values.attributes(value, name)
        self._iterator: Iterator[Any] = iter(())
        self._read = 0  # items taken from an iterable that can be read only once
        self._recent: dict[int, tuple[Any, bytes]] = {}  # those since the last snapshot, and the random state after each
        self.point = self.arrive()

    def arrive(self) -> Point:
        """Note that an iteration is about to start."""
        self.children, self.has_committed = 0, False
        start = self.iterable.start if isinstance(self.iterable, range) else None
        self.point = Point(self.ordinal, start, self.position.mark(), state.save(self._values))
        return self.point

    def seek(self, point: Point | None) -> None:
        """Start iterating, from the beginning or from ``point``."""
        if point and point.start is not None and isinstance(self.iterable, range):
            self.iterable = range(point.start, self.iterable.stop, self.iterable.step)
        mark = point.mark if point else None
        if mark and self._read:
            if mark.taken < min(self._recent, default=self._read):
                raise UsageError("the loop's iterator can't go back to the checkpoint: start the job again with --resume")
            return self.position.arrive(mark)
        self.position.begin(mark)
        self._iterator = iter(self.iterable)
        if mark:
            self.position.skip(self._iterator, mark, [_loader(self.iterable)])
            self._read = mark.taken if self._iterator is self.iterable else 0

    def restore(self, point: Point, only_in_place: bool = False) -> None:
        """Give the loop's variables the values that they had at ``point``."""
        for name, own in self._values.items():
            saved = point.values.get(name, {})
            own.load_state_dict({**own.state_dict(), **{key: entry for key, entry in saved.items() if entry[1]}} if only_in_place else saved)

    def fetch(self) -> Any:
        """Return the next item, or raise StopIteration."""
        mark = self.point.mark
        if mark.taken in self._recent:
            item, random = self._recent[mark.taken]
            self.position.random.set(random)
        else:
            item = next(self._iterator)
            if self._iterator is self.iterable:
                self._read, self._recent[mark.taken] = mark.taken + 1, (item, self.position.random.get())
        self.position.fetched(mark)
        return item

    def length(self) -> int:
        """Return the number of iterations, or 0 if it is unknown."""
        length = len(self.iterable) if isinstance(self.iterable, (range, list, tuple)) else 0
        return length if length < _ENDLESS // 2 else 0

    def loss(self) -> float | None:
        """Return the value of the loop's variable ``loss``, if that is a number."""
        loss = self.scope.frame.f_locals.get("loss")
        if isinstance(loss, torch.Tensor) and loss.numel() == 1:
            return float(loss.detach())
        return loss if isinstance(loss, float) else None

    def forget(self) -> None:
        """Release the items before the latest snapshot."""
        self._recent = {index: entry for index, entry in self._recent.items() if index >= self.point.mark.taken}


def _loader(iterable: Any) -> Any:
    """Return the DataLoader inside ``enumerate`` or a progress bar. Return other iterables as they are."""
    if isinstance(iterable, enumerate):
        inner = iterable.__reduce__()[1][0]
        return DataLoader([]) if isinstance(inner, torch.utils.data.dataloader._BaseDataLoaderIter) else inner
    return getattr(iterable, "iterable", iterable)


class Loop:
    """The outermost ``steps`` loop, and the loops inside it."""

    def __init__(self, started: Session, sources: list[Any], covered: Iterable[Any]) -> None:
        self.sources = sources  # loaders and random number generators
        self._session, self._covered = started, list(covered)
        self._levels: list[Level] = []
        self._resume: list[Point] = []  # where the loops must continue; empty once they have arrived
        self._stepped: set[int] = set()  # the optimizers that have stepped since the last snapshot
        self._accumulates = False  # an iteration without an optimizer step has run since then
        self._attempted = self._raised = False
        self._steps = 0
        started.state.private["the loop"] = self
        for optimizer in started.state.optimizers:
            optimizer.register_step_post_hook(lambda stepped, *_: self._stepped.add(id(stepped)))

    def covers(self, value: Any) -> bool:
        return any(value is other for other in self._covered)

    def state_dict(self) -> tuple[int, list[Point]]:
        return self._steps, [level.point for level in self._levels]

    def load_state_dict(self, saved: tuple[int, list[Point]]) -> None:
        self._steps, self._resume = saved
        self._stepped, self._accumulates = set(), False

    def run(self, outer: Level) -> Iterator[Any]:
        """Yield the items of the outermost loop, some of them more than once."""
        global _loop
        try:
            while not self._session.over:
                with self._session.absorbing():
                    self._levels = [outer]
                    if self._session.enter() and self._session.done:
                        outer.restore(self._resume[0])
                        outer.position.arrive(self._resume[0].mark)
                    else:
                        yield from self._items(outer)
                    if self._session.entered:
                        self._session.finish()
        except GeneratorExit:
            if self._session.entered and not self._raised:
                self._leave_early(outer)
        finally:
            _loop = None

    @contextlib.contextmanager
    def attempt(self) -> Iterator[None]:
        self._attempted = True
        try:
            with self._session.absorbing():
                yield
        except BaseException as error:
            self._raised = not isinstance(error, SystemExit) or bool(error.code)
            raise

    def nested(self, iterable: Iterable[T], scope: variables.Variables, names: variables.Names) -> Iterator[T]:
        """Return the items of an inner loop."""
        parent, depth = self._levels[-1], len(self._levels)
        parent.children += 1
        # Resuming in a later loop would repeat the training of an earlier one, so only one loop takes snapshots.
        if parent.has_committed or self._resume and self._resume[depth].ordinal != parent.children:
            return self._passed(iterable)
        return self._inner(Level(self, iterable, scope, names, parent.children))

    def _passed(self, iterable: Iterable[T]) -> Iterator[T]:
        for item in iterable:
            yield item
            self._accumulates = True

    def _inner(self, level: Level) -> Iterator[Any]:
        self._levels.append(level)
        try:
            yield from self._items(level)
        finally:
            if level in self._levels:
                self._levels.remove(level)

    def _items(self, level: Level) -> Iterator[Any]:
        depth = len(self._levels) - 1
        point = self._resume[depth] if self._resume else None
        level.seek(point)
        if point and depth == len(self._resume) - 1:
            if depth:
                self._session.load()  # undo what the outer loops' bodies have repeated
                for outer, saved in zip(self._levels[:-1], self._resume):
                    outer.restore(saved, only_in_place=True)
                    outer.has_committed = True
            self._resume = []
        if point:
            level.restore(point)
        level.arrive()
        while True:
            try:
                item = level.fetch()
            except StopIteration:
                return
            self._attempted &= depth > 0
            yield item
            if not self._session.entered:
                return
            if not self._attempted:
                raise UsageError("the body of the loop over recovery.steps is not inside 'with recovery.attempt():'")
            if self._resume and depth < len(self._resume) - 1 and level.point.mark.taken == self._resume[depth].mark.taken:
                raise UsageError("the inner loop in which training was interrupted did not run again: the script must take the same path in every run")
            self._accumulates |= not level.children
            level.arrive()
            self._commit(level)

    def _commit(self, level: Level) -> None:
        """Take a snapshot, unless gradients are being accumulated."""
        optimizers = self._session.state.optimizers
        waiting = (o for o in optimizers if id(o) not in self._stepped)
        stepped = bool(self._stepped) and not any(p.grad is not None for o in waiting for group in o.param_groups for p in group["params"])
        stepped |= not optimizers and self._accumulates
        if self._resume or self._accumulates and not stepped:
            return
        self._stepped, self._accumulates = set(), False
        self._steps += stepped
        outer, nested = self._levels[0], len(self._levels) > 1
        total = outer.length() if not nested and self._steps == outer.position.taken else 0  # known if each iteration is a step
        self._session.commit(stepped, level.loss(), total, outer.position.taken if nested else 0)
        for each in self._levels:
            each.forget()
            each.has_committed = each is not level

    def _leave_early(self, outer: Level) -> None:
        """End training after ``break`` or ``return``. Python ignores exceptions here, and the loop can't be repeated."""
        try:
            try:
                self._levels, self._session.done, self._accumulates = [outer], True, bool(self._stepped)
                outer.arrive()
                self._commit(outer)
                self._session.finish()
            except Exception as error:
                connections.close()
                job.fail(Reason.RAISED, f"a rank was lost while the others left the training loop: {error}")
                raise SystemExit(1) from None
        except SystemExit as error:
            if isinstance(error, binding.Stopped) or not error.code:
                job.exit()
            sys.stdout.flush()
            os._exit(int(error.code or 0))
