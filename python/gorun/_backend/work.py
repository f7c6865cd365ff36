"""Work objects, through which torch waits for operations."""

from __future__ import annotations

import collections
import contextlib
import threading
from datetime import timedelta
from typing import Any, Callable

import torch
from torch._C import _distributed_c10d

from gorun._backend.compiling import uncompiled
from gorun._backend.library import refuse_forked


class Work(_distributed_c10d.Work):  # type: ignore[misc]
    """An asynchronous operation, which any thread may complete."""

    def __init__(self, result: list[torch.Tensor]) -> None:
        super().__init__()
        self.hurry: Callable[[], None] | None = None  # runs a deferred operation
        self.has_future = False
        self.overtaken = False  # another operation started before this one's future was requested
        self._result = result
        self._error: BaseException | None = None
        self._done = threading.Event()
        self._lock = threading.Lock()
        self._triggers: list[Any] = []  # one for each future handed out
        self._kept: collections.deque[Work] | None = None

    def keep_in(self, kept: collections.deque[Work]) -> None:
        """Keep this object alive in ``kept`` until it is waited for.

        In older versions of torch, C++ holds only the C++ half of this object, and hangs if the Python half is
        collected.
        """
        self._kept = kept
        kept.append(self)

    def _claim(self) -> None:
        refuse_forked()
        kept, self._kept = self._kept, None
        if kept is not None:
            with contextlib.suppress(ValueError):  # already evicted by later operations
                kept.remove(self)

    def finish(self, error: BaseException | None) -> None:
        """Complete the operation: wake all waiters, and run the futures' callbacks on this thread."""
        with self._lock:
            self._error = error
            self._done.set()
        while self._triggers:
            self._triggers.pop(0).set_result(None)

    def ends_within(self, seconds: float | None) -> bool:
        """Wait up to ``seconds`` for the operation, and return whether it completed."""
        self._claim()
        if self.hurry is not None:
            self.hurry()
        return self._done.wait(seconds)

    def get_future(self) -> Any:
        """Return a future of the operation's tensors."""
        self._claim()
        self.has_future = True
        trigger = torch.futures.Future()
        # An exception from a callback reaches C++ waiters such as DistributedDataParallel. One from set_exception does not.
        future = trigger.then(lambda _: self.result())
        self.complete_with(trigger)
        return future

    def complete_with(self, trigger: Any) -> None:
        """Set the result of the future ``trigger`` to None when the operation completes."""
        with self._lock:
            if not self._done.is_set():
                self._triggers.append(trigger)
                return
        trigger.set_result(None)

    def wait(self, timeout: timedelta | None = None) -> bool:
        """Wait for the operation and raise its error, if any. On timeout, raise without canceling the operation."""
        seconds = timeout.total_seconds() if timeout else 0
        if not self.ends_within(seconds if seconds > 0 else None):
            raise RuntimeError(f"gorun: the operation did not complete within {seconds:g} s")
        self.result()
        return True

    def result(self) -> list[torch.Tensor]:
        if self._error is not None:
            raise self._error
        return self._result

    def is_completed(self) -> bool:
        return self._done.is_set()

    def is_success(self) -> bool:
        return self.is_completed() and self._error is None

    def exception(self) -> BaseException | None:
        return self._error


class TypedWork(Work):
    """A Work whose future holds a C++ list of tensors, as DDP's built-in FP16_COMPRESS hook requires.

    Python can create such a future only from an existing value, so ``get_future`` blocks.
    """

    def get_future(self) -> Any:
        self.wait()
        return torch._C.fork(self.result)


class Done(Work):
    """An operation that has already succeeded on the caller's thread."""

    def __init__(self, result: list[torch.Tensor]) -> None:
        super().__init__(result)
        self.finish(None)

    def wait(self, timeout: timedelta | None = None) -> bool:
        return True


uncompiled(Work, ["wait", "get_future"])
uncompiled(TypedWork, ["get_future"])
