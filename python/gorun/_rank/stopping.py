"""Turn SIGTERM into a stop of the whole job after the current step."""

from __future__ import annotations

import contextlib
import os
import signal
import threading
from collections.abc import Iterator

from gorun._rank import binding


@contextlib.contextmanager
def on_sigterm(always: bool = False) -> Iterator[None]:
    """Handle SIGTERM in this context. A handler that the program has installed is replaced only if ``always`` is true."""
    before = signal.getsignal(signal.SIGTERM)
    handles = threading.current_thread() is threading.main_thread() and (always or before == signal.SIG_DFL)
    if handles:
        signal.signal(signal.SIGTERM, _stop)
    try:
        yield
    finally:
        if handles and signal.getsignal(signal.SIGTERM) is _stop:
            signal.signal(signal.SIGTERM, before or signal.SIG_DFL)


def _stop(*_: object) -> None:
    binding.call("stop")


def _restore_in_child() -> None:
    if signal.getsignal(signal.SIGTERM) is _stop:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)


os.register_at_fork(after_in_child=_restore_in_child)
