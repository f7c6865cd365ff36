"""Operations that run one after the other while the program goes on."""

from __future__ import annotations

import collections
import contextlib
import queue
import threading
import weakref
from typing import Callable

from gorun._backend.work import Work

# A deferred operation waits no longer. torch's C++ may wait for its future unseen, as in the first step of a static graph.
_DEFERRED_SECONDS = 0.5


class Line:
    """Runs operations in the order in which they were given, on a thread of its own.

    A future's callback may begin operations too, as PowerSGD's does. They run before those that the program has
    begun since it asked for the future. A callback that is added to a completed future gives the same order, so
    all ranks agree whatever their timing.

    While ``todo`` is empty and nothing is ``running``, a caller may take ``turn`` and run its operation itself,
    which saves two wake-ups.
    """

    def __init__(self) -> None:
        self.todo: collections.deque[tuple[Callable[[], None], Work]] = collections.deque()
        self.turn = threading.Lock()
        self.running: tuple[int, Work] | None = None  # a thread, and the operation that it runs or whose callbacks
        self._draining = threading.RLock()  # held during callbacks too
        self._last: Callable[[], Work | None] = lambda: None
        self._bell: queue.SimpleQueue[bool] = queue.SimpleQueue()  # False ends the thread
        self._ended = False
        self._defers = False
        self.thread = threading.Thread(target=self._serve, name="gorun", daemon=True)
        self.thread.start()

    def busy(self) -> bool:
        """Tells whether an operation runs or waits."""
        return bool(self.todo) or self.turn.locked()

    def calling_back(self) -> Work | None:
        """Returns the operation whose callbacks this thread is running, if any."""
        running = self.running
        return running[1] if running and running[0] == threading.get_ident() else None

    def put(self, do: Callable[[], None], work: Work) -> None:
        """Runs ``do`` in its turn, then finishes ``work``."""
        parent = self.calling_back()
        if parent is not None and not parent.overtaken:
            self.todo.appendleft((do, work))
            self._run_next()
            return
        self._append(do, work)
        if self._ended or parent is not None:  # a callback may wait for its operation
            self.drain()
        else:
            self._bell.put(True)

    def defer(self, do: Callable[[], None], work: Work) -> None:
        """Like ``put``, but wakes no thread. ``do`` runs with the next ``put`` or ``drain``, or when somebody waits for ``work``."""
        work.hurry = self.drain
        self._append(do, work)
        if not self._defers:
            self._defers = True
            self._bell.put(True)

    def _append(self, do: Callable[[], None], work: Work) -> None:
        last, self._last = self._last(), weakref.ref(work)
        if last is not None and not last.has_future:
            last.overtaken = True
        self.todo.append((do, work))

    def _serve(self) -> None:
        more = True
        while more:
            with contextlib.suppress(queue.Empty):
                more = self._bell.get(timeout=_DEFERRED_SECONDS if self._defers else None)
            self.drain()

    def drain(self) -> None:
        """Runs the waiting operations on this thread."""
        while self.todo:
            with self._draining:
                if self.todo:
                    self._run_next()

    def _run_next(self) -> None:
        do, work = self.todo[0]
        outer, error = self.running, None
        try:
            self.running = threading.get_ident(), work
            with self.turn:
                self.todo.popleft()
                try:
                    do()
                except BaseException as e:
                    error = e
            work.finish(error)
        finally:
            self.running = outer
        if error is not None and not isinstance(error, Exception):  # such as KeyboardInterrupt
            raise error

    def end(self) -> None:
        """Returns when all operations are done. Later ones run on their caller's thread."""
        self._ended = True
        self._bell.put(False)
        self.thread.join()
