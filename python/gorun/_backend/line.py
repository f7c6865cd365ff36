"""A queue that runs operations in order, in the background."""

from __future__ import annotations

import collections
import contextlib
import queue
import threading
import weakref
from typing import Callable

from gorun._backend.work import Work

# Maximum delay of a deferred operation. torch's C++ may wait for its future without our knowledge, as in the first step of a
# static graph.
_DEFERRED_SECONDS = 0.5


class Line:
    """Runs operations in submission order on a dedicated thread.

    A future's callback may also start operations, as PowerSGD's does. Those run before any operations that the program
    started after it requested the future. Adding a callback to an already completed future yields the same order, so
    all ranks agree regardless of timing.

    While ``todo`` is empty and nothing is ``running``, a caller may acquire ``turn`` and run its operation itself,
    which saves two thread wake-ups.
    """

    def __init__(self) -> None:
        self.todo: collections.deque[tuple[Callable[[], None], Work]] = collections.deque()
        self.turn = threading.Lock()
        self.running: tuple[int, Work] | None = None  # a thread ID, and the operation (or its callbacks) that it is running
        self._draining = threading.RLock()  # held during callbacks too
        self._last: Callable[[], Work | None] = lambda: None
        self._bell: queue.SimpleQueue[bool] = queue.SimpleQueue()  # wakes the thread; False stops it
        self._ended = False
        self._defers = False
        self.thread = threading.Thread(target=self._serve, name="gorun", daemon=True)
        self.thread.start()

    def busy(self) -> bool:
        """Return whether an operation is running or queued."""
        return bool(self.todo) or self.turn.locked()

    def calling_back(self) -> Work | None:
        """Return the operation whose callbacks this thread is running, if any."""
        running = self.running
        return running[1] if running and running[0] == threading.get_ident() else None

    def put(self, do: Callable[[], None], work: Work) -> None:
        """Queue ``do``, and complete ``work`` after it has run."""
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
        """Like ``put``, but without waking the thread.

        ``do`` runs on the next ``put`` or ``drain``, or when a caller waits for ``work``.
        """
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
        """Run the queued operations on this thread."""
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
        """Wait for all operations and stop the thread. Later operations run on their caller's thread."""
        self._ended = True
        self._bell.put(False)
        self.thread.join()
