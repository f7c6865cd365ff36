"""Operations that run one after the other while the program goes on."""

from __future__ import annotations

import collections
import contextlib
import queue
import threading
from typing import Callable

from gorun._backend.work import Work

# A deferred operation waits no longer. torch's C++ may wait for its future unseen, as in the first step of a static graph.
_DEFERRED_SECONDS = 0.5


class Line:
    """Runs operations in the order in which they were given, on a thread of its own.

    While ``todo`` is empty, a caller may take ``turn`` and run its operation itself, which saves two wake-ups.
    """

    def __init__(self) -> None:
        self.todo: collections.deque[tuple[Callable[[], None], Work]] = collections.deque()
        self.turn = threading.Lock()
        self._bell: queue.SimpleQueue[bool] = queue.SimpleQueue()  # False ends the thread
        self._ended = False
        self._defers = False
        self.thread = threading.Thread(target=self._serve, name="gorun", daemon=True)
        self.thread.start()

    def busy(self) -> bool:
        """Tells whether an operation runs or waits."""
        return bool(self.todo) or self.turn.locked()

    def put(self, do: Callable[[], None], work: Work) -> None:
        """Runs ``do`` after all earlier operations, then finishes ``work``."""
        self.todo.append((do, work))
        # A future's callback runs on the line's thread, and may wait for an operation of its own, as PowerSGD does.
        if self._ended or threading.get_ident() == self.thread.ident:
            self.drain()
        else:
            self._bell.put(True)

    def defer(self, do: Callable[[], None], work: Work) -> None:
        """Like ``put``, but wakes no thread. ``do`` runs with the next ``put`` or ``drain``, or when somebody waits for ``work``."""
        work.hurry = self.drain
        self.todo.append((do, work))
        if not self._defers:
            self._defers = True
            self._bell.put(True)

    def _serve(self) -> None:
        more = True
        while more:
            with contextlib.suppress(queue.Empty):
                more = self._bell.get(timeout=_DEFERRED_SECONDS if self._defers else None)
            self.drain()

    def drain(self) -> None:
        """Runs the waiting operations on this thread."""
        while self.todo:
            error = None
            with self.turn:
                if not self.todo:
                    return
                do, work = self.todo.popleft()
                try:
                    do()
                except BaseException as e:
                    error = e
            work.finish(error)
            if error is not None and not isinstance(error, Exception):  # such as KeyboardInterrupt
                raise error

    def end(self) -> None:
        """Returns when all operations are done. Later ones run on their caller's thread."""
        self._ended = True
        self._bell.put(False)
        self.thread.join()
