"""Elastic training: surviving processes continue when ranks fail, join or leave."""

from __future__ import annotations

import contextlib
import functools
import os
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from gorun._rank import binding, stopping
from gorun._rank.binding import HorovodInternalError, HostsUpdatedInterrupt, UsageError
from gorun._rank.codes import Kind
from gorun._rank.job import Reason, job
from gorun._rank.state import ObjectState, State

__all__ = ["ObjectState", "State", "run"]

T = TypeVar("T")


def run(func: Callable[..., T]) -> Callable[..., T]:
    """Decorate a training function so that it survives changes in the set of ranks.

    The function's first argument must be a ``State``. After each change, the function is called again on all ranks,
    with the newest state that any rank has.
    """
    name = getattr(func, "__name__", "the training function")

    @functools.wraps(func)
    def elastic(state: State, *args: Any, **kwargs: Any) -> T:
        if not isinstance(state, State):
            raise TypeError(f"the first argument of {name} is a {type(state).__name__}: want an hvd.elastic.TorchState or ObjectState")
        if job.elastic:
            raise UsageError(f"{name} is called inside another hvd.elastic.run: decorate the outer function only")
        job.join()
        with _running(state), _reminded(name):
            result = _until_done(state, name, lambda: func(state, *args, **kwargs))
        job.fix(True)
        state.save()
        job.steps.end(state._hold())
        job.team().run(lambda _: binding.call("save"))
        if os.environ.get("GORUN_BENCHMARK") == "true":  # the rest of the program would overwrite the real model
            raise SystemExit(0)
        return result

    return elastic


def _until_done(state: State, name: str, train: Callable[[], T]) -> T:
    again = False
    while True:
        try:
            _begin(state, again)
            _meet("the start of " + name)
            with state._watch():
                result = train()
            job.steps.end()
            _meet("the end of " + name)  # any rank may be needed for recovery until all have finished
            return result
        except (HorovodInternalError, HostsUpdatedInterrupt) as error:
            job.leave(Reason.INTERRUPTED, str(error))
        job.join()
        again = True


def _meet(where: str) -> None:
    job.team().run(lambda team: team.do(where, Kind.BARRIER))


def _begin(state: State, again: bool) -> None:
    """Bring all ranks of a generation to the same state."""
    job.steps.end()
    if again:
        state._recover()
    if job.restored:
        state._resume(job.restored)
        job.restored = []
    if again:
        state.on_reset()
    job.fix(False)
    state._share()
    job.steps.end(state._hold())
    job.late = False


@contextlib.contextmanager
def _running(state: State) -> Iterator[None]:
    def epoch() -> int:
        number = getattr(state, "epoch", None)
        return number + 1 if isinstance(number, int) else 0

    job.steps.epoch = epoch  # this also keeps the state's snapshot memory alive
    job.elastic = state._running = True
    try:
        with stopping.on_sigterm():
            yield
    except SystemExit as error:
        job.exiting = bool(error.code) and not isinstance(error, binding.Stopped)
        raise
    finally:
        job.elastic = state._running = False


@contextlib.contextmanager
def _reminded(name: str) -> Iterator[None]:
    """Warn if the training function has taken no snapshot after a minute, or by its end.

    A resumed run is exempt, because it may have nothing left to do.
    """
    pending = [name] if not job.restored and not job.late else []

    def remind() -> None:
        if pending and not job.steps.covered and job.initialized and job.place.rank == 0:
            advice = "call state.commit() after each step, or a lost rank or a stop loses its progress"
            print(f"gorun: warning: {pending.pop()} has taken no snapshot: {advice}", file=sys.stderr)

    timer = threading.Timer(60, remind)
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
    remind()
