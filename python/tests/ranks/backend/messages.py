"""Messages between two ranks."""

from __future__ import annotations

from datetime import timedelta

import torch
import torch.distributed as dist
from checks import everyones, numbers, place, raises, same


def case_send_and_recv() -> None:
    for shape, dtype in [([0], torch.float32), ([], torch.bool), ([5], torch.complex64), ([300001], torch.int16)]:
        t = numbers(shape, dtype)
        if dist.get_rank() == 0:
            dist.send(t, 1)
        elif dist.get_rank() == 1:
            assert dist.recv(t, 0) == 0
            same(t, numbers(shape, dtype, rank=0))


def case_tags() -> None:
    """Tags overtake each other, and messages of one tag keep their order."""
    rank, size = place()
    sends = [dist.isend(torch.tensor(i), (rank + 1) % size, tag=i % 2) for i in range(6)]
    for i in (1, 3, 0, 5, 2, 4):
        t = torch.tensor(-1)
        dist.recv(t, (rank - 1) % size, tag=i % 2)
        same(t, torch.tensor(i))
    assert all(work.wait() for work in sends)


def case_any_source() -> None:
    rank, size = place()
    t = torch.tensor(rank)
    if rank:
        dist.send(t, 0)
    else:
        assert sorted((dist.recv(t), int(t)) for _ in range(1, size)) == [(r, r) for r in range(1, size)]


def case_batch() -> None:
    """All ranks send first, more than any buffer holds, and receive into a view."""
    rank, size = place()
    got = torch.zeros(700, 600).t()
    for work in dist.batch_isend_irecv([dist.P2POp(dist.isend, numbers((600, 700)), (rank + 1) % size), dist.P2POp(dist.irecv, got, (rank - 1) % size)]):
        work.wait()
    same(got, everyones((600, 700))[rank - 1])


def case_async_returns_at_once() -> None:
    """Rank 1 joins a short sum only after a message that rank 0 sends behind it."""
    rank, t = dist.get_rank(), numbers([1])
    if rank == 1:
        dist.recv(torch.ones(1), 0)
    work = dist.all_reduce(t, async_op=True)
    if rank == 0:
        assert not work.is_completed()
        with raises("did not complete within 0.001 s"):
            work.wait(timedelta(milliseconds=1))
        dist.send(torch.ones(1), 1)
    same(work.get_future().wait()[0], everyones([1]).sum(0))


def case_callback_waits() -> None:
    """A future's callback waits for another operation, as the hook of PowerSGD does."""
    rank, size = place()
    if rank == 1:
        dist.recv(torch.ones(1), 0)
    first = dist.all_reduce(torch.ones(1), async_op=True).get_future()
    second = first.then(lambda done: dist.all_reduce(done.value()[0], async_op=True).get_future().wait())
    if rank == 0:
        dist.send(torch.ones(1), 1)
    same(second.wait()[0], torch.ones(1) * size * size)


def case_no_such_peer() -> None:
    with raises("want another of the group's"):
        dist.isend(torch.ones(1), 99)
