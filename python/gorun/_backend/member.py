"""Setup, teardown and metadata of a process group."""

from __future__ import annotations

import json
import multiprocessing.util
import os
import secrets
import sys
import threading
import weakref
from datetime import timedelta
from typing import Any, Callable

import torch
import torch.distributed as dist

from gorun._backend import ctrl_c
from gorun._backend.library import Group, refuse_forked
from gorun._backend.line import Line
from gorun._backend.messages import Mailbox

_lines: dict[Group, Line] = {}  # of the groups that this process is in


def _towards(store: Any, spans_jobs: bool) -> str:
    """Return HOST:PORT of a machine that all ranks can reach. This rank listens on the interface that routes there."""
    while hasattr(store, "underlying_store"):
        store = store.underlying_store
    host = (not spans_jobs and os.environ.get("MASTER_ADDR")) or str(getattr(store, "host", "127.0.0.1"))
    return f"[{host.strip('[]')}]:1" if ":" in host else f"{host}:1"


def join(store: Any, prefix: str, rank: int, size: int, seconds: float, spans_jobs: bool) -> Group:
    """Connect to the other ranks of a new group, whose addresses are exchanged through ``store``."""
    return _join(store, prefix, rank, size, seconds, spans_jobs=spans_jobs)


def _join(store: Any, prefix: str, rank: int, size: int, seconds: float, key_only: bool = False, spans_jobs: bool = False) -> Group:
    if rank == 0:
        store.set(f"{prefix} key", secrets.token_hex(32))
    group = Group(rank, size, store.get(f"{prefix} key").decode(), _towards(store, spans_jobs), seconds, key_only or spans_jobs)
    try:
        store.set(f"{prefix} peer {rank}", json.dumps(group.peer))
        peers = [json.loads(store.get(f"{prefix} peer {r}")) for r in range(size)]
        if len({peer.get("has_secret") for peer in peers}) == 1:
            if rank == 0:
                store.add("gorun groups", 1)  # all ranks have read the counter, and none completes join without rank 0
            group.join(peers)
            return group
    except BaseException:
        group.close()
        raise
    group.close()  # a wrapper process withheld the job's secret from some ranks
    return _join(store, prefix + " again", rank, size, seconds, key_only=True)


def _interrupt() -> None:
    for group, line in list(_lines.items()):
        if line.busy():
            group.abort(f"rank {group.rank} was interrupted by Ctrl-C")


def _leave(group: Group, line: Line, mailbox: Mailbox, pid: int) -> None:
    if os.getpid() != pid:
        return
    # Called from a callback or the garbage collector.
    if threading.current_thread() in (line.thread, mailbox.thread) or line.calling_back() is not None:
        threading.Thread(target=_leave, args=(group, line, mailbox, pid), daemon=False).start()
        return
    error = sys.exc_info()[1] or getattr(sys, "last_value", None)
    if error is not None and not (isinstance(error, SystemExit) and not error.code) and line.busy():
        group.abort(f"rank {group.rank} is exiting with {error!r}")  # the other ranks may never arrive
    try:
        line.end()
    except BaseException as e:
        group.abort(f"rank {group.rank} is exiting with {e!r}")
        raise
    finally:
        with line.turn:
            group.close()
        mailbox.end()
        del _lines[group]


class Member(dist.ProcessGroup):  # type: ignore[misc]
    """Base class of the process group, without the collective operations."""

    # torch 2 asks a group for a device's C++ backend, and reads these attributes from it. This class is both group and backend.
    supports_coalescing = False
    supports_splitting = False

    _spans_jobs = False  # whether the ranks were launched separately, and so share neither a secret nor MASTER_ADDR

    def __init__(self, store: Any, rank: int, size: int, timeout: timedelta) -> None:
        super().__init__(rank, size)
        self._store, self._name, self._description = store, "", ""
        self._sequence = 0  # number of operations that this rank has started
        refuse_forked()
        # A store may outlive a group and be reused by another group of the same name, as torchrun's is.
        self._prefix = f"gorun {store.add('gorun groups', 0)}"
        self.attach(join(store, self._prefix, rank, size, timeout.total_seconds(), self._spans_jobs), lambda: store)

    def attach(self, group: Group, store: Callable[[], Any]) -> None:
        """Use the connections of ``group``. ``store`` returns a store through which its ranks can make more."""
        self._group = group
        self._line = _lines[self._group] = Line()
        self._mailbox = Mailbox(self._group)
        # Leave cleanly at exit. Otherwise, ranks that are still in the last operation would consider this one lost.
        self._end = weakref.finalize(self, _leave, self._group, self._line, self._mailbox, os.getpid())
        multiprocessing.util.Finalize(self, self._end, exitpriority=0)  # processes forked by multiprocessing skip atexit
        ctrl_c.watch(_interrupt)

    def shutdown(self) -> None:
        """Leave the group after all started collectives have completed."""
        self.detach()

    def detach(self) -> None:
        """Close the connections, once all started collectives have completed or failed."""
        self._end()

    def abort_devices(self) -> None:
        """Make the operations that run on GPUs fail."""

    def abort(self) -> None:
        """Leave the group immediately. Operations fail on all ranks."""
        self.abort_devices()
        self._group.abort(f"rank {self._group.rank} aborted the process group")
        self.detach()

    def set_timeout(self, timeout: timedelta) -> None:
        self._group.set_timeout(timeout.total_seconds())

    def getBackendName(self) -> str:
        return "gorun"

    name = _get_backend_name = getBackendName

    def getGroupName(self) -> str:
        return self._name

    def setGroupName(self, name: str) -> None:
        self._name = name

    def getGroupDesc(self) -> str:
        return self._description

    def setGroupDesc(self, description: str) -> None:
        self._description = description

    # Aliases for Python callers, because some versions of torch don't dispatch these calls to a subclass.
    group_name, group_desc = property(getGroupName), property(getGroupDesc)
    _set_group_name, _set_group_desc = setGroupName, setGroupDesc

    def _get_sequence_number_for_group(self) -> int:
        return self._sequence

    def _set_sequence_number_for_group(self) -> None:
        """Do nothing, because all ranks count from 0."""

    def get_group_store(self) -> Any:
        return self._store

    @property
    def _device_types(self) -> list[torch.device]:
        # While torch sets up a group that has devices, it attaches a flight recorder, which needs a C++ backend.
        return [torch.device("cpu")] if self in dist.distributed_c10d._pg_map else []

    def _get_backend(self, device: torch.device) -> Member:
        return self
