"""Handle Ctrl-C while the main thread is blocked in Go or in torch's C++, where Python runs no signal handlers.

Python immediately writes each signal's number to a pipe, and the handler writes a zero when it runs. A background
thread reads the pipe. If the zero does not arrive, that thread aborts the operations that may be blocking the main
thread.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import threading
from types import FrameType
from typing import Callable

_GRACE_MS = 1000  # time for an operation to complete by itself, which keeps its group usable
_HANDLED = 0


def watch(abort: Callable[[], None]) -> None:
    """Call ``abort`` whenever Ctrl-C cannot be handled in time.

    Do nothing if a signal handler or wakeup descriptor is already installed, including by an earlier call.
    """
    if threading.current_thread() is not threading.main_thread() or signal.getsignal(signal.SIGINT) is not signal.default_int_handler:
        return
    read, write = os.pipe()
    os.set_blocking(write, False)
    previous = signal.set_wakeup_fd(write)
    if previous != -1:
        signal.set_wakeup_fd(previous)
        os.close(read)
        os.close(write)
        return

    def handle(number: int, frame: FrameType | None) -> None:
        with contextlib.suppress(OSError):
            os.write(write, bytes([_HANDLED]))
        raise KeyboardInterrupt

    def listen() -> None:
        pipe, pending = select.poll(), False
        pipe.register(read, select.POLLIN)
        while True:
            if pipe.poll(_GRACE_MS if pending else None):
                number = os.read(read, 1)[0]
                if number in (_HANDLED, signal.SIGINT):
                    pending = number == signal.SIGINT and signal.getsignal(signal.SIGINT) is handle
            else:
                pending = False
                abort()

    def detach() -> None:
        """Keep a child process's signals out of the rank's pipe."""
        current = signal.set_wakeup_fd(-1)
        if current != write:
            signal.set_wakeup_fd(current)
        if signal.getsignal(signal.SIGINT) is handle:
            signal.signal(signal.SIGINT, signal.default_int_handler)

    signal.signal(signal.SIGINT, handle)
    os.register_at_fork(after_in_child=detach)
    threading.Thread(target=listen, name="gorun Ctrl-C", daemon=True).start()
