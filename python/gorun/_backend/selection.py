"""Put gorun's backend in place of the one that a script asks for, for --backend gorun and for recovery."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from typing import Any

import torch.distributed as dist

from gorun import _recovery
from gorun._patch import wrap

_KEPT = ("fake", "mpi")  # backends that don't take their ranks from the launcher

_recovers = False


def install() -> None:
    """Hook into the creation of process groups."""
    if "GORUN_JOB" in os.environ:
        wrap(dist.distributed_c10d, "_new_process_group_helper", _create_group)
        wrap(dist.distributed_c10d, "rendezvous", _rendezvous)
        _recovery.install()


def _rendezvous(inner: Callable[..., Any], url: str, rank: int = -1, size: int = -1, **kwargs: Any) -> Any:
    """Keep a replacement away from the script's store, which the other ranks have finished with."""
    own = os.environ.get("RANK")  # a spare waits here at the latest
    roster = getattr(sys.modules.get("gorun._recovery.roster"), "roster", None)
    if own is None or not roster or not roster.is_newcomer:
        return inner(url, rank, size, **kwargs)
    return iter([(dist.HashStore(), int(own), int(os.environ["WORLD_SIZE"]))])


def _create_group(inner: Callable[..., Any], size: int, rank: int, ranks: list[int], backend: str, store: Any, *args: Any, **kwargs: Any) -> Any:
    global _recovers
    if backend in _KEPT:
        return inner(size, rank, ranks, backend, store, *args, **kwargs)
    if not _recovers and not dist.is_initialized() and _recovery.expected():
        _recovers = True
        _recovery.prepare()
    if _recovers:
        from gorun._recovery.connections import connections

        store = connections.store() or store
    if _recovers or os.environ.get("GORUN_BACKEND") == "gorun":
        backend = dist.Backend("gorun")
    return inner(size, rank, ranks, backend, store, *args, **kwargs)
