"""Gives ``init_process_group`` a store that lasts as long as any rank, as torchrun's does."""

from __future__ import annotations

import contextlib
import functools
import os
import sys
import time
from datetime import timedelta
from typing import Any, Callable

import torch.distributed as dist

from gorun._gang import server, watchdog

_BRIEFLY = timedelta(seconds=10)
_ARRIVAL_SECONDS = 30

_held: dict[int, Any] = {}  # by process ID: a connection that keeps the server alive between process groups


def install() -> None:
    """Takes over the store at the port that gorun has chosen. Other stores stay as torch makes them."""
    module: Any = sys.modules.get("torch.distributed.rendezvous")
    if "GORUN_TORCH_PORT" in os.environ and hasattr(module, "_create_c10d_store") and os.path.isdir("/proc/self/fd"):
        module._create_c10d_store = functools.partial(_create, module._create_c10d_store)


def _create(torchs: Callable[..., Any], host: str, port: int, rank: int, size: int, timeout: timedelta, *more: Any, **named: Any) -> Any:
    if str(port) != os.environ.get("GORUN_TORCH_PORT") or size < 2 or os.environ.get("TORCHELASTIC_USE_AGENT_STORE") == "True":
        return torchs(host, port, rank, size, timeout, *more, **named)
    first = os.getpid() not in _held
    if rank == 0 and first and not _serve(host, port, timeout):
        store = torchs(host, port, rank, size, timeout, *more, **named)  # it says what is wrong with the port
    else:
        store = dist.TCPStore(host, port, size, False, timeout)
    if first:
        _held[os.getpid()] = own = dist.PrefixStore("gorun", dist.TCPStore(host, port, size, False, _BRIEFLY))
        watchdog.start(own, rank, size)
    own = _held[os.getpid()]
    # Each default group gets its own keys, or gloo would read the addresses of the one before.
    turn = own.add(f"turn {rank} of {size}", 1)
    own.add(f"arrived {turn} of {size}", 1)
    if rank == 0:
        _await_ranks(own, f"arrived {turn} of {size}", size)
    return store if turn == 1 and str(size) == os.environ.get("WORLD_SIZE") else dist.PrefixStore(f"gorun {turn} of {size}", store)


def _serve(host: str, port: int, timeout: timedelta) -> bool:
    """Starts the server, unless an earlier program of this job has. Returns False if the port is another's."""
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


def _await_ranks(store: Any, key: str, size: int) -> None:
    """Keeps rank 0 from ending before the others have connected. A rank without this package never says so."""
    deadline, pause = time.monotonic() + _ARRIVAL_SECONDS, 0.001
    while store.add(key, 0) < size and time.monotonic() < deadline:
        time.sleep(pause)
        pause = min(2 * pause, 0.05)
