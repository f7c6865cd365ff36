"""Ctrl-C for a main thread that waits in Go or in torch's C++, where Python runs no signal handler.

Python writes each signal's number to a pipe at once, and the handler adds a zero when it runs.
A thread reads the pipe. Where the zero stays out, it aborts what the main thread may be waiting for.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import threading
from types import FrameType
from typing import Callable

_GRACE_MS = 1000  # for an operation to end by itself, which leaves its group usable
_HANDLED = 0


def watch(abort: Callable[[], None]) -> None:
    """Calls ``abort`` whenever Ctrl-C is stuck. Does nothing where somebody has taken over signals, this function included."""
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
        """Keeps a child's signals out of the rank's pipe."""
        current = signal.set_wakeup_fd(-1)
        if current != write:
            signal.set_wakeup_fd(current)
        if signal.getsignal(signal.SIGINT) is handle:
            signal.signal(signal.SIGINT, signal.default_int_handler)

    signal.signal(signal.SIGINT, handle)
    os.register_at_fork(after_in_child=detach)
    threading.Thread(target=listen, name="gorun Ctrl-C", daemon=True).start()
