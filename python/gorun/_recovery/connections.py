"""Keep a script's process groups usable from one generation to the next."""

from __future__ import annotations

import contextlib
import os
import socket
import threading
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import torch.distributed as dist

from gorun._backend import member
from gorun._backend.library import Group
from gorun._backend.member import Member
from gorun._patch import wrap
from gorun._rank import binding, objects
from gorun._rank.binding import UsageError
from gorun._rank.job import job
from gorun._recovery.roster import roster
from gorun._recovery.setup import setup

_CHECK_SECONDS = 0.05
_NOT_LOSSES = ("ranks disagree", "did not complete within", "has waited", "Ctrl-C")  # errors that would recur


class Connections:
    """The connections of all process groups that this rank is in."""

    def __init__(self) -> None:
        self.prepared = False  # the groups use gorun's backend, and their setup is recorded or replayed
        self.lost = False  # an operation has failed in this generation because of another rank
        self._groups: list[Group] = []  # to be aborted if the generation ends
        self._address: tuple[str, int] | None = None  # of this generation's store
        self._store: Any = None
        self._watcher: tuple[threading.Thread, threading.Event] | None = None

    def prepare(self) -> None:
        """Take over the creation of process groups. This is called before the script creates its first."""
        self.prepared = True
        if roster.replays():
            setup.replay(roster.records[roster.starts[job.place.rank].record])
        elif roster.starts:
            raise UsageError("a rank was lost before the first step: start the job again")
        else:
            setup.recording = True
            if roster.is_newcomer:
                self._open_store()
        wrap(member, "join", self._join)
        for module in (dist, dist.distributed_c10d):
            wrap(module, "broadcast_object_list", _broadcast_objects)

    def release(self) -> None:
        """Let the groups use NCCL, in a script that turns out not to recover."""
        for m in _members():
            m._group.on_host = False

    def store(self, timeout: timedelta = timedelta(minutes=30)) -> Any:
        """Return the store of this generation, or None before the first. Unlike the script's, it can't be on a lost host."""
        if self._store is None and self._address:
            self._store = dist.TCPStore(*self._address, 1, False, timeout)
        return self._store

    def _open_store(self) -> None:
        host = os.environ.get("GORUN_BIND") or socket.gethostname()
        self._store = None if job.place.rank else dist.TCPStore(host, 0, 1, True, timedelta(minutes=30), wait_for_workers=False)
        self._address = objects.broadcast_object(self._store and (host, self._store.port), 0, "the address of the store")

    def _join(self, inner: Callable[..., Group], store: Any, prefix: str, rank: int, size: int, seconds: float, *more: Any) -> Group:
        group = setup.stand_in(rank, size, seconds) if setup.replaying else inner(store, prefix, rank, size, seconds, *more)
        group.on_host = setup.replaying or setup.recording  # NCCL's results could not be recorded
        if setup.recording:
            setup.record(group)
        return self._observed(group) if self._watcher else group

    def _observed(self, group: Group) -> Group:
        """Tell the launcher when this rank waits in the group, and note the group's failures."""
        waiting = binding.function("waiting")

        def note(error: Exception | None) -> None:
            self.lost |= error is not None and not any(text in str(error) for text in _NOT_LOSSES)

        def operation(inner: Callable[..., None], *arguments: Any) -> None:
            waiting(1)
            try:
                inner(*arguments)
            except RuntimeError as error:
                note(error)
                raise
            finally:
                waiting(0)

        def finished(inner: Callable[[], Any]) -> Any:
            result = inner()
            note(result[2])
            return result

        for name in ("join", "do", "exchange", "post"):
            wrap(group, name, operation)
        wrap(group, "finished", finished)
        self._groups.append(group)
        return group

    def reconnect(self) -> None:
        """Give every process group new connections, together with all ranks."""
        self.close()
        self.lost = False
        self._open_store()
        members = _members()
        for m in members:
            key = f"{m.group_name} in generation {job.place.generation}"  # the library mixes in the job's secret
            self._observed(Group(m.rank(), m.size(), key, "", m._group.seconds, False))  # gorun sets the address to listen on
        over = threading.Event()
        self._watcher = threading.Thread(target=self._watch, args=(over,), name="gorun recovery", daemon=True), over
        self._watcher[0].start()
        peers = objects.allgather_object({m.group_name: group.peer for m, group in zip(members, self._groups)}, "the process groups")
        for m, group in zip(members, self._groups):
            ranks = dist.get_process_group_ranks(m)
            if any(m.group_name not in peers[rank] for rank in ranks):
                raise UsageError(f"the process group of ranks {ranks} was created during training, so a replacement lacks it: create it before")
            group.join([peers[rank][m.group_name] for rank in ranks])
            m._prefix = "gorun"  # a replacement has not counted the groups in the script's store
            m.attach(group, self.store)

    def _watch(self, over: threading.Event) -> None:
        """Abort the groups when the generation ends, because a rank on a lost host closes no connection."""
        while not over.wait(_CHECK_SECONDS):
            if not self.intact():
                self.lost = True
                return self.abort()

    def intact(self) -> bool:
        """Return whether the generation continues, as far as this rank knows."""
        try:
            binding.call("check")
        except (RuntimeError, binding.Stopped):
            return False
        return True

    def abort(self) -> None:
        """Make the operations of all groups fail, so that no rank keeps waiting for this one."""
        for group in list(self._groups):
            group.abort("connection lost: a rank has left the process group")
        for m in _members():
            m.abort_devices()

    def leave(self) -> None:
        """Leave all groups as the script exits. The process then waits for the other ranks, which must not wait for it."""
        self.stop_watching()
        for m in _members():
            with contextlib.suppress(RuntimeError):  # another rank has failed, and the launcher reports that
                m.shutdown()

    def stop_watching(self) -> None:
        if self._watcher:
            (thread, over), self._watcher = self._watcher, None
            over.set()
            thread.join()

    def close(self) -> None:
        """Close the connections of all groups, and wait for their operations to fail."""
        self.stop_watching()
        if self._groups:
            self.abort()
        for end in [*(m.detach for m in _members()), *(group.close for group in self._groups)]:
            with contextlib.suppress(RuntimeError):  # the failure that caused this
                end()
        self._groups = []


def _members() -> list[Any]:
    return [group for group in list(dist.distributed_c10d._pg_map) if isinstance(group, Member)]


def _broadcast_objects(inner: Callable[..., None], objects: list[Any], *args: Any, **kwargs: Any) -> None:
    """Make a replacement receive the objects that the lost rank had sent, such as the name of a log directory."""
    if not setup.replaying:
        return inner(objects, *args, **kwargs)
    group = args[1] if len(args) > 1 else kwargs.get("group")
    others = [rank for rank in dist.get_process_group_ranks(group or dist.group.WORLD) if rank != dist.get_rank()]
    return inner(objects, others[0], group) if others else inner(objects, *args, **kwargs)


connections = Connections()
