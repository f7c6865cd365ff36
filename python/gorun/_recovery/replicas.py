"""Snapshots of the training state, with copies on other ranks.

A snapshot has a replicated part, which is the same on all ranks, and one private part for each rank. A rank sends its
private part to its holders and passes a barrier before it overwrites its replicated part. So if any rank has snapshot
n, every rank has received its copies of snapshot n.
"""

from __future__ import annotations

import collections
import ctypes
import dataclasses
import json
from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor

from gorun._rank import arrays, binding, objects
from gorun._rank.binding import UsageError
from gorun._rank.codes import Kind
from gorun._rank.job import job
from gorun._recovery.packed import Packer, buffer, unpack

_SMALL_BYTES = 1 << 20  # private parts up to this size get more than one copy
_SMALL_COPIES = 3
_REPLICATED = "replicated.state"


class Lost(Exception):
    """A private part was lost with all ranks that held it."""


def holders(hosts: Sequence[str], copies: int) -> list[list[int]]:
    """Return for each rank the ranks that hold copies of its private part, on another host where possible."""
    size, counts = len(hosts), collections.Counter(hosts)
    ring = sorted(range(size), key=hosts.__getitem__)
    first = max(counts.values()) if len(counts) > 1 else 1
    shifts = [shift % size for shift in range(first, first + size) if shift % size][:copies]
    place = {rank: i for i, rank in enumerate(ring)}
    return [[ring[(place[rank] + shift) % size] for shift in shifts] for rank in range(size)]


@dataclasses.dataclass
class _Parts:
    """The private parts of one snapshot that this rank has, and their memory."""

    packer: Packer
    received: Tensor
    number: int = -1
    by_owner: dict[int, Tensor] = dataclasses.field(default_factory=dict)


class Replicas:
    """This rank's share of the latest snapshot."""

    def __init__(self, meshes: Sequence[Any]) -> None:
        self.number = -1  # of the latest snapshot; -1 for none
        self._meshes = meshes
        self._packer, self._replicated = Packer(meshes), buffer(0)
        self._parts, self._incoming = (_Parts(Packer(meshes), buffer(0)) for _ in range(2))
        self._holders: dict[int, list[list[int]]] = {}  # by the number of copies
        self._sizes: list[int] = []  # of the ranks' private parts in the last exchange

    def take(self, replicated: Callable[[], Any], private: Any) -> None:
        """Take a snapshot, together with all ranks. The caller must then hand ``table`` to the library."""
        number = self.number + 1
        self._incoming.number = -1
        self._distribute(number, self._incoming.packer.pack((number, private), self._sizes[job.place.rank]))
        try:
            self._replicated = self._packer.pack((number, replicated()))
        except BaseException:
            binding.call("hold", b"", 0)  # it is partly overwritten, so an emergency checkpoint must not use it
            raise
        self.number = number

    def values(self) -> tuple[Any, Any]:
        """Return copies of the replicated values and of this rank's private values."""
        (number, replicated), (own, private) = (unpack(data, self._meshes) for data in (self._replicated, self._parts.by_owner[job.place.rank]))
        if own != number:
            raise UsageError("the checkpoint has parts of different snapshots: resume from an earlier checkpoint")
        return replicated, private

    def _distribute(self, number: int, own: Tensor) -> None:
        """Send this rank's private part to its holders. The parts' sizes rarely change, so they are checked afterwards."""
        team, into, sizes = job.team(), self._incoming, None
        while sizes != self._sizes:
            self._sizes = sizes or self._sizes
            into.by_owner = {**self._exchange(own[: self._sizes[team.rank]]), team.rank: own}
            into.number = number
            sizes = team.run(lambda _: team.gather_counts("", len(own)))  # also the barrier
        self._parts, self._incoming = into, self._parts

    def _exchange(self, own: Tensor) -> dict[int, Tensor]:
        team, into = job.team(), self._incoming
        plan = self._holders[_SMALL_COPIES if max(self._sizes) <= _SMALL_BYTES else 1]
        sends = [len(own) if rank in plan[team.rank] else 0 for rank in range(team.size)]
        receives = [size if team.rank in ranks else 0 for size, ranks in zip(self._sizes, plan)]
        if sum(receives) != len(into.received):
            into.received = buffer(sum(receives))
        if copies := len(plan[team.rank]):
            sent = own if copies == 1 else torch.cat([own] * copies)
            team.run(lambda _: team.do("", Kind.ALL_TO_ALL, into.received, sent, dst_counts=receives, src_counts=sends))
        return {rank: part for rank, part in enumerate(into.received.split(receives)) if receives[rank]}

    def recover(self, hosts: Sequence[str]) -> bool:
        """Bring all ranks to the newest snapshot that any of them has, and return whether there is one."""
        self._holders = {copies: holders(hosts, copies) for copies in (1, _SMALL_COPIES)}
        team, self._sizes = job.team(), [0] * len(hosts)
        newest = objects.allgather_object((self.number, len(self._replicated)), "the snapshot")
        number, size = max(newest)
        if self._parts.number != number:
            self._parts, self._incoming = self._incoming, self._parts
        self._incoming.number = -1
        if number < 0:
            return False
        if self._parts.number != number:
            self._parts.number, self._parts.by_owner = number, {}
        held = objects.allgather_object({owner: len(part) for owner, part in self._parts.by_owner.items()}, "the snapshot's parts")
        if missing := [owner for owner in range(team.size) if not any(owner in sizes for sizes in held)]:
            raise Lost(f"the state of rank {missing[0]} was lost with all ranks that held a copy")
        root = newest.index((number, size))
        replicated = self._replicated if team.rank == root else buffer(size)  # the root may be lost in the middle
        if min(newest)[0] < number:
            team.run(lambda _: team.do("", Kind.BROADCAST, replicated, root=root))
        for owner in range(team.size):
            if owner not in held[owner]:
                sender = next(rank for rank, sizes in enumerate(held) if owner in sizes)
                self._send(owner, sender, held[sender][owner])
        if self.number < number:
            self._replicated, self.number = replicated, number
        job.steps.end(self.table())
        self._distribute(number, self._parts.by_owner[team.rank].clone())
        job.steps.end(self.table())
        return True

    def _send(self, owner: int, sender: int, size: int) -> None:
        """Return a private part to its owner. All ranks must call this."""
        team = job.team()
        sends = [size if (team.rank, rank) == (sender, owner) else 0 for rank in range(team.size)]
        receives = [size if (rank, team.rank) == (sender, owner) else 0 for rank in range(team.size)]
        part, sent = buffer(sum(receives)), self._parts.by_owner[owner] if team.rank == sender else buffer(0)
        team.run(lambda _: team.do("", Kind.ALL_TO_ALL, part, sent, dst_counts=receives, src_counts=sends))
        if team.rank == owner:
            self._parts.by_owner[owner] = part

    def drop(self) -> None:
        """Forget the snapshot, so that a checkpoint can take its place."""
        self.number = self._parts.number = self._incoming.number = -1

    def table(self) -> bytes:
        """Return the list of buffers from which the library writes checkpoints."""

        def row(name: str, data: Any, **more: int) -> dict[str, Any]:
            at, size = arrays.memory(data)
            return {"name": name, "type": arrays.BYTES, "shape": [size], "at": at, "bytes": size, **more}

        parts = [row(f"rank{owner}.state", part, owner=owner) for owner, part in self._parts.by_owner.items()]
        return json.dumps([row(_REPLICATED, self._replicated), *parts]).encode()

    def read(self, table: list[dict[str, Any]]) -> None:
        """Take all parts of a snapshot from a checkpoint that the library has read."""
        rows = {row["name"]: row for row in table}
        if _REPLICATED not in rows:
            raise UsageError("the checkpoint was written by a program that uses hvd.elastic.run: give each program its own directory")
        if (ranks := len(rows) - 1) != job.place.size:
            raise UsageError(f"the checkpoint has the state of {ranks} ranks, and this job has {job.place.size}: resume with -np {ranks}")

        def copy(name: str) -> Tensor:
            data = buffer(rows[name]["bytes"])
            ctypes.memmove(data.data_ptr(), rows[name]["at"], len(data))
            return data

        self._replicated = copy(_REPLICATED)
        self._parts.by_owner = {owner: copy(f"rank{owner}.state") for owner in range(ranks)}
        self.number = self._parts.number = unpack(self._replicated, self._meshes)[0]
