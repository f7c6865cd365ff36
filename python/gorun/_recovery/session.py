"""A training call that survives the loss of ranks."""

from __future__ import annotations

import atexit
import contextlib
import functools
import gc
import os
import sys
from collections.abc import Callable, Iterator, Mapping
from datetime import timedelta
from types import TracebackType
from typing import Any

import torch
import torch.distributed as dist

from gorun._backend import counting
from gorun._gang import watchdog
from gorun._rank import basics, binding, objects, stopping
from gorun._rank.binding import HorovodInternalError, HostsUpdatedInterrupt, UsageError
from gorun._rank.codes import Kind
from gorun._rank.job import Reason, job
from gorun._recovery import parallel, state
from gorun._recovery.connections import connections
from gorun._recovery.replicas import Lost, Replicas
from gorun._recovery.roster import roster
from gorun._recovery.setup import setup
from gorun._recovery.state import State

_calls = 0  # training calls so far
_current: Session | None = None


def warn(text: str) -> None:
    """Print a warning once for the whole job."""
    if os.environ.get("RANK") == "0":
        print("gorun: warning: " + text, file=sys.stderr, flush=True)


def called() -> bool:
    """Return whether the script has made a training call."""
    return _calls > 0


def report(values: Mapping[str, Any]) -> None:
    """Report custom metrics, if this process is in a generation."""
    if roster.hosts:
        basics.report(values=values)


def decline(obstacle: str) -> None:
    """Let a training call run without recovery, and say why."""
    setup.end()
    connections.release()
    warn(f"{obstacle}: if a rank is lost, all ranks have to restart")


def start(make_state: Callable[[], State], obstacle: str = "", strict: bool = False) -> Session | None:
    """Return the session of a training call. If it can't recover, say why and return None. All ranks must call this.

    ``obstacle`` is a reason that the caller already knows. ``make_state`` raises UsageError for state that can't be
    copied, which ends the job if ``strict`` is true.
    """
    global _calls, _current
    _calls += 1
    roster.await_rank()
    if _calls > 1:
        if _calls == 2 and _current:
            warn("only a script's first training call recovers in process: from now on, losing a rank fails the job")
        return None
    if not dist.is_initialized() and os.environ["WORLD_SIZE"] != "1":
        warn("the script has no process group, so each rank trains alone: without GPUs, pass use_cpu=True to Trainer, or devices=N to Lightning")
        return None
    if dist.is_initialized() and not connections.prepared:
        obstacle = obstacle or "the process group was created before gorun.recovery or the training library was imported"
    replayed, record = setup.replaying, setup.end()
    obstacle, is_misuse = obstacle or setup.obstacle or parallel.obstacle([]), False
    if not obstacle:
        try:
            made = make_state()
            if not (obstacle := parallel.obstacle(made.modules)):
                made.check()
        except UsageError as error:
            obstacle, is_misuse = str(error), strict
    if dist.is_initialized() and not roster.is_newcomer:
        everyones = [(is_misuse, obstacle)] * dist.get_world_size()
        dist.all_gather_object(everyones, everyones[0])
        is_misuse, obstacle = max(everyones)
    if obstacle and not is_misuse:
        decline(obstacle)
        return None
    sys.excepthook = functools.partial(_fail, sys.excepthook)
    threads = roster.started(record, torch.get_num_threads())
    if threads != torch.get_num_threads():  # a replacement must match the lost rank, because the number affects rounding
        torch.set_num_threads(threads)
    if is_misuse:
        roster.join()  # so that the launcher reports the error, once
        raise UsageError(obstacle)
    _current = Session(made, replayed)
    return _current


class Session:
    """Takes snapshots during a training call, and restores them after the loss of a rank.

    A training loop runs like this, and calls ``commit`` between steps::

        while not session.over:
            with session.absorbing():
                session.enter()
                ...
                session.finish()
    """

    def __init__(self, training: State, replayed: bool) -> None:
        self.state = training
        self.entered = False  # all ranks are training in the current generation
        self.done = False  # training has ended. It is part of the snapshot.
        self.over = False  # the training call may return
        self._replicas = Replicas(training.meshes)
        self._fingerprint = training.fingerprint()
        self._has_weights = not replayed  # a replay leaves out DDP's broadcast of the weights
        self._exits = contextlib.ExitStack()
        self._exits.enter_context(stopping.on_sigterm(always=True))
        gc.freeze()  # a full collection that scans the libraries takes longer than a recovery
        self._exits.callback(gc.unfreeze)
        training.replicated["the session"] = self
        watchdog.stop()
        counting.start().ends_steps = False

    def state_dict(self) -> tuple[bool, list[float]]:
        return self.done, self._fingerprint

    def load_state_dict(self, saved: tuple[bool, list[float]]) -> None:
        self.done, fingerprint = saved
        if repr(fingerprint) != repr(self._fingerprint):
            raise ValueError("the frozen parameters have other values")

    def enter(self) -> bool:
        """Wait until the job has all its ranks. Load the latest snapshot, and return whether there was one."""
        roster.join()
        atexit.unregister(connections.leave)
        atexit.register(connections.leave)  # after joining, so that it runs before the job's handler
        connections.reconnect()
        self.state.reset()
        if resumed := bool(job.restored):
            self._replicas.read(job.restored)
            job.restored = []
        has_weights = objects.allgather_object(self._has_weights, "the frozen parameters")
        if not all(has_weights):
            self.state.share_constants(has_weights.index(True))
            self._has_weights, self._fingerprint = True, self.state.fingerprint()
        if found := self._replicas.recover(roster.hosts):
            self.load()
        elif all(has_weights):
            self.commit(stepped=False)
        else:
            raise UsageError("a rank was lost before the first step: start the job again")
        if resumed and self.done:
            warn("the checkpoint is from the end of training, so there is nothing left to train")
        job.steps.drop()
        self.entered, job.late = True, False
        return found

    def load(self) -> None:
        """Load the latest snapshot."""
        replicated, private = self._replicas.values()
        state.load(self.state.replicated, replicated)
        state.load(self.state.private, private)

    def commit(self, stepped: bool = True, loss: float | None = None, steps: int = 0, epoch: int = 0) -> None:
        """Take a snapshot, together with all ranks. If ``stepped`` is true, count a step, after which the job may stop.

        ``loss`` is this rank's loss, ``steps`` the total for the run, and ``epoch`` counts from 1. Zero means unknown.
        """
        self._replicas.take(lambda: state.save(self.state.replicated), state.save(self.state.private))
        if stepped:
            job.steps.epoch = lambda: epoch
            job.steps.report(loss, 0, steps)
            job.steps.applied()
        job.steps.end(self._replicas.table())

    def finish(self) -> None:
        """End the training call, after the last ``commit``. From here on, losing a rank fails the job."""
        job.team().run(lambda team: team.do("the end of training", Kind.BARRIER))  # until then, any rank may be needed
        self.over, job.elastic = True, False
        self._exits.close()
        job.fix(True)
        job.team().run(lambda _: binding.call("save"))
        if os.environ.get("GORUN_BENCHMARK") == "true":  # the rest of the script would overwrite the real model
            raise SystemExit(0)

    @contextlib.contextmanager
    def absorbing(self) -> Iterator[None]:
        """Return a context that suppresses the errors that the loss of a rank causes."""
        try:
            yield
        except Lost as error:
            self._replicas.drop()
            self._leave(Reason.ROLLED_BACK, str(error))
        except Exception as error:
            if self.over or not roster.hosts and not isinstance(error, HorovodInternalError) or not _is_loss(error):
                self._exits.close()
                raise
            self._leave(Reason.INTERRUPTED, str(error))
        except SystemExit as error:
            job.exiting = bool(error.code) and not isinstance(error, binding.Stopped)
            connections.stop_watching()
            raise

    def _leave(self, why: Reason, text: str) -> None:
        self.entered = False
        connections.close()
        roster.leave(why, text)

    def run(self, train: Callable[[bool], None]) -> None:
        """Call ``train`` until it returns on all ranks. Its argument is true if a snapshot was just loaded."""
        while not self.over:
            with self.absorbing():
                train(self.enter())
                self.finish()


def _is_loss(error: BaseException) -> bool:
    """Return whether an error is a consequence of what happened to another rank."""
    if isinstance(error, (UsageError, binding.MismatchError)):
        return False
    return isinstance(error, (HorovodInternalError, HostsUpdatedInterrupt)) or connections.lost or not connections.intact()


def _fail(show: Callable[..., Any], kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
    """End the job because of an uncaught exception. If several ranks have one, only the first prints its traceback."""
    if job.forked or not roster.hosts or not isinstance(error, Exception):
        show(kind, error, trace)
        return
    is_first = not _is_loss(error)
    with contextlib.suppress(RuntimeError):  # the store is gone
        store = is_first and connections.store(timedelta(seconds=2))
        is_first = store.add("gorun raised", 1) == 1 if store else is_first
    if is_first and not isinstance(error, UsageError):
        show(kind, error, trace)
    connections.close()
    if not is_first:
        job.fail(Reason.INTERRUPTED, str(error))
    elif isinstance(error, UsageError):
        job.fail(Reason.MISUSED, str(error))
    else:
        job.fail(Reason.RAISED, f"{kind.__name__}: {error}".removesuffix(": "))
