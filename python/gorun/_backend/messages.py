"""Point-to-point sends and receives."""

from __future__ import annotations

import itertools
import threading
import time
from datetime import timedelta

import torch
from torch import Tensor

from gorun._backend.compiling import uncompiled
from gorun._backend.library import ANYONE, Group, refuse_forked
from gorun._backend.staging import await_devices, plain, room, span, store, type_of
from gorun._backend.work import Work

_BARRIER_TAG = 1 << 62  # torch's tags have 32 bits


class Message(Work):
    """A tensor that is being sent or received."""

    def __init__(self, group: Group, t: Tensor, send: bool, peer: int, tag: int) -> None:
        super().__init__([t])
        self._group, self._send, self._peer, self._tag = group, send, peer, tag
        await_devices([t])
        self.data = plain(t) if send else room(t)

    def deliver(self, peer: int, error: Exception | None) -> None:
        """Complete the message, after the library has finished with its data."""
        self._peer = peer
        if error is None and not self._send:
            try:
                store(self._result[0], self.data)
            except Exception as e:
                error = e
        self.finish(error)

    def wait(self, timeout: timedelta | None = None) -> bool:
        """Wait for the message. The group's timeout starts here, so a receive may be posted long before its send."""
        if not timeout and not self.ends_within(self._group.seconds):
            what = ("send to " if self._send else "receive from ") + ("any rank" if self._peer == ANYONE else f"rank {self._peer}")
            self._group.abort(f"rank {self._group.rank} has waited {self._group.seconds:g} s to {what} with tag {self._tag}")
        return super().wait(timeout)

    def source_rank(self) -> int:
        return self._peer

    _source_rank = source_rank


uncompiled(Message, ["wait"])


class Mailbox:
    """Tracks a group's pending messages.

    The library transfers the data. A thread, started by the first message, reports completions.
    """

    def __init__(self, group: Group) -> None:
        self._group = group
        self._ids = itertools.count(1)
        self._open: dict[int, Message] = {}
        self._starting = threading.Lock()
        self.thread = threading.Thread(target=self._serve, name="gorun messages", daemon=True)

    def post(self, t: Tensor, send: bool, peer: int, tag: int) -> Message:
        """Start sending or receiving ``t``."""
        refuse_forked()
        with self._starting:
            if self.thread.ident is None:
                self.thread.start()
        id, message = next(self._ids), Message(self._group, t, send, peer, tag)
        self._open[id] = message
        try:
            self._group.post(id, send, peer, tag, type_of(t), span(message.data))
        except Exception:
            self._open.pop(id, None)
            raise
        return message

    def _serve(self) -> None:
        while True:
            id, peer, error = self._group.finished()
            if not id:
                break
            self._open.pop(id).deliver(peer, error)
        while self._open:
            self._open.popitem()[1].finish(RuntimeError("gorun: the process group was destroyed"))

    def end(self) -> None:
        """Wait until all messages have completed. The group must already be closed."""
        if self.thread.ident is not None:
            self.thread.join()

    def monitored_barrier(self, seconds: float) -> None:
        """Run a barrier in which all ranks report to rank 0.

        Rank 0 replies to them or, on timeout, aborts the group with an error that names the late ranks.
        """
        nothing, others = torch.empty(0, dtype=torch.uint8, device="cpu"), range(1, self._group.size)
        if self._group.rank != 0:
            self.post(nothing, True, 0, _BARRIER_TAG).wait()
            self.post(nothing, False, 0, _BARRIER_TAG).wait()
            return
        deadline = time.monotonic() + seconds
        reports = {rank: self.post(nothing, False, rank, _BARRIER_TAG) for rank in others}
        late = [f"rank {rank}" for rank, report in reports.items() if not report.ends_within(max(0, deadline - time.monotonic()))]
        if late:
            cause = f"{', '.join(late)} did not reach monitored_barrier within {seconds:g} s"
            self._group.abort(cause)
            raise RuntimeError(f"gorun: {cause}")
        for report in reports.values():
            report.wait()
        for answer in [self.post(nothing, True, rank, _BARRIER_TAG) for rank in others]:
            answer.wait()
