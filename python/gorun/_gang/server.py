"""Serve torch's TCP store from a separate process, so that it outlives rank 0 and its process groups.

The store's protocol is private to each version of torch, so this runs torch's own server, in a fork of rank 0.
"""

from __future__ import annotations

import contextlib
import gc
import os
import select
import signal
import socket
import stat
import time
import warnings
from typing import Any, Callable

_LOOK_SECONDS = 0.1
# Schedulers send these to all processes of a job, whose ranks may then need the store to save a checkpoint.
_TO_THE_JOB = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)


def start(serve: Callable[[], Any]) -> bool:
    """Call ``serve`` in a new process, and return whether it succeeded.

    That process exits once this process has exited and no client is connected.
    """
    ready, says_ready = os.pipe()
    rank_ended, held = os.pipe()
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # warns about threads, which the server doesn't need
        child = os.fork()
    if child == 0:
        try:
            os.setsid()  # gorun kills a rank's process group with the rank
            if os.fork() == 0:  # fork twice, so that the server is not a child of the program
                _run(serve, says_ready, rank_ended)
        finally:
            os._exit(0)
    os.close(says_ready)
    os.close(rank_ended)
    with contextlib.suppress(ChildProcessError):  # the program may ignore SIGCHLD
        os.waitpid(child, 0)
    with open(ready, "rb") as answer:
        serves = bool(answer.read(1))
    if not serves:
        os.close(held)
    return serves


def _run(serve: Callable[[], Any], says_ready: int, rank_ended: int) -> None:
    gc.disable()  # the program's objects must not be finalized here
    socket.setdefaulttimeout(None)  # otherwise wrapping a socket makes it non-blocking
    signal.set_wakeup_fd(-1)
    for number in signal.valid_signals():
        if number in _TO_THE_JOB or callable(signal.getsignal(number)):
            signal.signal(number, signal.SIG_IGN)
    # The copies of the program's descriptors would keep its pipes and connections open.
    nothing = os.open(os.devnull, os.O_RDWR)
    for fd in set(_descriptors()) - {says_ready, rank_ended, nothing}:
        os.dup2(nothing, fd)
    server = serve()
    os.write(says_ready, b"1")
    waiting = select.poll()
    waiting.register(rank_ended, select.POLLIN)
    waiting.poll()
    while _clients(server.port) > 1:  # the server holds one connection to itself
        time.sleep(_LOOK_SECONDS)


def _descriptors() -> list[int]:
    return [int(name) for name in os.listdir("/proc/self/fd")]


def _clients(port: int) -> int:
    count = 0
    for fd in _descriptors():
        with contextlib.suppress(OSError):  # already closed, or not connected
            if stat.S_ISSOCK(os.fstat(fd).st_mode):
                with socket.socket(fileno=os.dup(fd)) as s:
                    count += s.family in (socket.AF_INET, socket.AF_INET6) and s.getsockname()[1] == port and bool(s.getpeername())
    return count
