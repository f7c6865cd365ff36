"""This process's membership in its job, from the first collective until the interpreter exits."""

from __future__ import annotations

import atexit
import enum
import os
import sys
import threading
import time
from collections.abc import Sequence
from typing import Any

from gorun._rank import binding, environment
from gorun._rank.binding import HorovodInternalError, MismatchError, UsageError
from gorun._rank.environment import Place
from gorun._rank.steps import Steps
from gorun._rank.team import Team


class Reason(enum.IntEnum):
    """The reason for leaving a generation. The values match those of the Go library."""

    FINISHED = 0
    INTERRUPTED = 1
    FAILED = 2
    DISAGREED = 3
    MISUSED = 4
    RAISED = 5
    ROLLED_BACK = 6


class Job:
    """This process's membership in its job.

    A process joins at its first collective rather than in ``init``, so that a spare builds its model before it waits.
    """

    def __init__(self) -> None:
        self.initialized = False
        self.elastic = False  # inside elastic.run
        self.late = False  # other ranks are training, and this process has not received their state yet
        self.exiting = False  # elastic.run was exited by sys.exit with a nonzero status
        self.restored: list[Any] = []  # the tensors of a checkpoint, on the source rank
        self.steps = Steps(self.team)
        self._place: Place | None = None
        self._pid = 0
        self._teams: dict[int, Team] = {}  # empty between generations
        self._fixed = False
        self._ended = False
        self._gang = False  # joined only to report steps
        self._lock = threading.RLock()

    def init(self) -> None:
        if self._gang:
            raise UsageError("hvd.init() was called after --max-steps began counting optimizer steps: import Horovod's API before the first step")
        if not self._place:
            self._place, self._pid = environment.promised(os.environ), os.getpid()
            binding.function("next")  # report a missing library immediately
            atexit.register(self.exit)
        self.initialized = True

    def init_in_gang(self) -> None:
        """Like ``init``, for a process that only reports steps. The launcher still relies on its exit status."""
        if not self._gang:
            binding.call("setenv", b"GORUN_STEPS_ONLY", b"true")
            self.init()
            self._gang = True

    def leave_gang(self, seconds: float) -> None:
        """Leave the job, waiting up to ``seconds`` for the last reports to reach the launcher."""
        self.leave(Reason.FINISHED)
        self._ended, deadline = True, time.monotonic() + seconds
        while not binding.decode(binding.function("next")()) and time.monotonic() < deadline:
            pass

    @property
    def place(self) -> Place:
        if not self.initialized or not self._place:
            raise ValueError("gorun has not been initialized: call hvd.init() first")
        return self._place

    @property
    def forked(self) -> bool:
        return os.getpid() != self._pid

    def join(self) -> Place:
        """Join a generation if necessary, and return this rank's position in it."""
        place = self.place
        if self.forked:
            raise UsageError("this process was forked from a rank and is not a rank: only the rank itself can take part in collectives")
        with self._lock:
            if self._ended:
                raise UsageError("this rank has left its job: no more collectives are possible")
            if not self._teams:
                processes = sys.modules.get("multiprocessing")
                if processes and processes.parent_process() and "GORUN_SECRET_FD" in os.environ:
                    raise UsageError("this process was spawned by a rank and is not a rank: only the rank itself can take part in collectives")
                if not place.generation and (port := environment.port_beside_torchrun(os.environ)):
                    binding.call("setenv", b"MASTER_PORT", port)
                self._enter(self._next())
        return self.place

    def team(self, number: int = 0, ranks: Sequence[int] = ()) -> Team:
        """Return the team of all ranks, or that of a process set. A process set connects on first use."""
        place = self.join()
        if self.late and not self.elastic:
            raise UsageError("a rank that joins a running job called a collective before hvd.elastic.run: move it into the training function")
        with self._lock:
            if not self.elastic:
                self.fix(True)
            if number not in self._teams:
                if ranks[-1] >= place.size:
                    raise UsageError(f"a process set has rank {ranks[-1]}, but the job has {place.size} ranks: recreate process sets after a resize")
                binding.call("group", number, binding.integers(ranks), len(ranks))
                self._teams[number] = Team(number, ranks, place.rank, self.steps.communicating)
            return self._teams[number]

    def disband(self, number: int) -> None:
        with self._lock:
            if number in self._teams:
                self._teams.pop(number).close()
                binding.call("ungroup", number)

    def fix(self, fixed: bool) -> None:
        """Tell the launcher whether losing a rank fails the job, as it does outside ``elastic.run``."""
        if fixed != self._fixed:
            self._fixed = fixed
            binding.call("fix", fixed)

    def leave(self, why: Reason, text: str = "") -> None:
        """Leave the generation. A later ``join`` waits for the next one."""
        teams, self._teams = self._teams, {}
        for team in teams.values():
            if why <= Reason.INTERRUPTED:
                team.close()
            else:
                team.abort()
        self.restored = []
        self.steps.drop()
        binding.call("leave", why, text.encode(errors="replace"))

    def _next(self) -> dict[str, Any]:
        news: dict[str, Any] = {}
        while not news:  # signals are handled between the calls
            news = binding.decode(binding.function("next")())
        return news

    def _enter(self, news: dict[str, Any]) -> None:
        if "end" in news:
            raise SystemExit(self._end(news["end"]))
        self._place = place = Place(**news["place"])
        self.late, self.restored = place.late, news.get("restored", [])
        self._teams = {0: Team(0, range(place.size), place.rank, self.steps.communicating)}

    def _end(self, end: dict[str, Any]) -> int:
        self._ended = True
        if end["error"]:
            print("gorun: " + end["error"], file=sys.stderr)
        return int(end["status"])

    def exit(self) -> None:
        """Report how the program exited, and wait until all ranks have exited."""
        error = _uncaught()
        if self.forked or not self._teams or self.exiting or isinstance(error, KeyboardInterrupt):
            return
        if self._gang:
            self.leave_gang(1)  # don't wait for all ranks: they may be waiting for this one in the backend
            return
        self.initialized = True
        if error is None:
            try:
                self.fix(True)
                self.steps.end()
            except (RuntimeError, binding.Stopped):
                pass  # the library records the cause and reports it at the end
            self.leave(Reason.FINISHED)
            news = self._next()
            if status := self._end(news["end"]) if "end" in news else 1:
                sys.stdout.flush()
                os._exit(status)  # the only way to set a status this late
            return
        reasons: dict[type, Reason] = {HorovodInternalError: Reason.INTERRUPTED, MismatchError: Reason.DISAGREED, UsageError: Reason.MISUSED}
        why = reasons.get(type(error), Reason.FAILED)
        self.fail(why, f"{type(error).__name__}: {error}".removesuffix(": ") if why == Reason.FAILED else str(error))

    def fail(self, why: Reason, text: str) -> None:
        """Leave the job because of an error, and wait until the launcher has been told."""
        self.leave(why, text)
        self._ended = True
        self._next()


def _uncaught() -> BaseException | None:
    """Return the exception that is terminating the program. Ignore those that debuggers and test runners store in ``sys``."""
    error: BaseException | None = getattr(sys, "last_value", None)
    trace = getattr(sys, "last_traceback", None)
    return error if trace and trace.tb_frame.f_back is None and not hasattr(sys, "ps1") else None


job = Job()
