"""Operations as torch waits for them."""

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
    """An operation that some thread finishes."""

    def __init__(self, result: list[torch.Tensor]) -> None:
        super().__init__()
        self.hurry: Callable[[], None] | None = None  # runs a deferred operation
        self.has_future = False
        self.overtaken = False  # another operation was begun before anybody asked for its future
        self._result = result
        self._error: BaseException | None = None
        self._done = threading.Event()
        self._lock = threading.Lock()
        self._triggers: list[Any] = []  # of the futures that were handed out
        self._kept: collections.deque[Work] | None = None

    def keep_in(self, kept: collections.deque[Work]) -> None:
        """Stays in ``kept`` until somebody waits.

        The C++ of older torch holds only its own half of this object, and waits for ever where the Python half is gone.
        """
        self._kept = kept
        kept.append(self)

    def _claim(self) -> None:
        refuse_forked()
        kept, self._kept = self._kept, None
        if kept is not None:
            with contextlib.suppress(ValueError):  # later ones have displaced it
                kept.remove(self)

    def finish(self, error: BaseException | None) -> None:
        """Wakes those who wait, and runs the callbacks of futures on this thread."""
        with self._lock:
            self._error = error
            self._done.set()
        while self._triggers:
            self._triggers.pop(0).set_result(None)

    def ends_within(self, seconds: float | None) -> bool:
        """Waits for the operation, and tells whether it has ended."""
        self._claim()
        if self.hurry is not None:
            self.hurry()
        return self._done.wait(seconds)

    def get_future(self) -> Any:
        """Returns a future of the operation's tensors."""
        self._claim()
        self.has_future = True
        trigger = torch.futures.Future()
        # A callback's exception reaches those who wait in C++, such as DistributedDataParallel. That of set_exception does not.
        future = trigger.then(lambda _: self.result())
        self.complete_with(trigger)
        return future

    def complete_with(self, trigger: Any) -> None:
        """Sets a future to None when the operation has ended."""
        with self._lock:
            if not self._done.is_set():
                self._triggers.append(trigger)
                return
        trigger.set_result(None)

    def wait(self, timeout: timedelta | None = None) -> bool:
        """Returns when the operation is done, and raises what went wrong. After ``timeout`` it raises, and the operation goes on."""
        seconds = timeout.total_seconds() if timeout else 0
        if not self.ends_within(seconds if seconds > 0 else None):
            raise RuntimeError(f"gorun: the operation has not ended within {seconds:g} s")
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
    """Its future holds a C++ list of tensors, which DDP's built-in FP16_COMPRESS hook insists on.

    Python can make such a future only from a value that is ready, so ``get_future`` waits.
    """

    def get_future(self) -> Any:
        self.wait()
        return torch._C.fork(self.result)


class Done(Work):
    """An operation that has succeeded on the caller's thread."""

    def __init__(self, result: list[torch.Tensor]) -> None:
        super().__init__(result)
        self.finish(None)

    def wait(self, timeout: timedelta | None = None) -> bool:
        return True


uncompiled(Work, ["wait", "get_future"])
uncompiled(TypedWork, ["get_future"])
