"""Give ``init_process_group`` a store that outlives every rank, as torchrun's does."""

from __future__ import annotations

import contextlib
import functools
import os
import socket
import sys
import time
from datetime import timedelta
from typing import Any, Callable

import torch.distributed as dist

from gorun._gang import server, watchdog

_BRIEFLY = timedelta(seconds=10)
_ARRIVAL_SECONDS = 30
_SERVER_SECONDS = 1

_held: dict[int, Any] = {}  # by process ID: a connection that keeps the server alive between process groups


def install() -> None:
    """Take over creation of the store at the port that gorun chose. Other stores are unaffected."""
    module: Any = sys.modules.get("torch.distributed.rendezvous")
    # This must not look up the port, which a warm process only learns at the restart.
    if "GORUN_TORCH_RUN_ID" in os.environ and hasattr(module, "_create_c10d_store") and os.path.isdir("/proc/self/fd"):
        module._create_c10d_store = functools.partial(_create, module._create_c10d_store)


def _create(torchs: Callable[..., Any], host: str, port: int, rank: int, size: int, timeout: timedelta, *more: Any, **named: Any) -> Any:
    if str(port) != os.environ.get("GORUN_TORCH_PORT") or size < 2 or os.environ.get("TORCHELASTIC_USE_AGENT_STORE") == "True":
        return torchs(host, port, rank, size, timeout, *more, **named)
    first = os.getpid() not in _held
    if rank == 0 and first and not _serve(host, port, timeout):
        store = torchs(host, port, rank, size, timeout, *more, **named)  # torch reports what is wrong with the port
    else:
        if rank != 0 and first:
            _await_server(host, port)
        store = dist.TCPStore(host, port, size, False, timeout)
    if first:
        _held[os.getpid()] = own = dist.PrefixStore("gorun", dist.TCPStore(host, port, size, False, _BRIEFLY))
        watchdog.start(own, rank, size)
    own = _held[os.getpid()]
    # Each default group gets its own keys. Otherwise gloo would read the previous group's addresses.
    turn = own.add(f"turn {rank} of {size}", 1)
    own.add(f"arrived {turn} of {size}", 1)
    if rank == 0:
        _await_ranks(own, f"arrived {turn} of {size}", size)
    return store if turn == 1 and str(size) == os.environ.get("WORLD_SIZE") else dist.PrefixStore(f"gorun {turn} of {size}", store)


def _serve(host: str, port: int, timeout: timedelta) -> bool:
    """Start the server, unless an earlier program of this job did. Return False if something else holds the port."""
    mark = f"gorun job {os.environ.get('GORUN_JOB')}"

    def serve() -> Any:
        store = dist.TCPStore(host, port, 1, True, timeout, wait_for_workers=False)
        store.add(mark, 1)
        return store

    if server.start(serve):
        return True
    with contextlib.suppress(RuntimeError):
        return bool(dist.TCPStore(host, port, 1, False, _BRIEFLY).add(mark, 0))
    return False


def _await_server(host: str, port: int) -> None:
    """Wait briefly for rank 0 to listen. If torch finds the port closed, it sleeps for half a second or more."""
    deadline = time.monotonic() + _SERVER_SECONDS
    with contextlib.suppress(OSError):  # torch reports it
        while time.monotonic() < deadline:
            with contextlib.suppress(ConnectionRefusedError), socket.create_connection((host, port), _SERVER_SECONDS):
                return
            time.sleep(0.01)


def _await_ranks(store: Any, key: str, size: int) -> None:
    """Keep rank 0 from exiting before the other ranks have connected.

    The wait has a timeout, because a rank without this package never reports its arrival.
    """
    deadline, pause = time.monotonic() + _ARRIVAL_SECONDS, 0.001
    while store.add(key, 0) < size and time.monotonic() < deadline:
        time.sleep(pause)
        pause = min(2 * pause, 0.05)
