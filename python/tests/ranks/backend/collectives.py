"""Every collective, against gloo or against a result that each rank computes alone."""

from __future__ import annotations

import functools
import itertools
import random
import weakref
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Callable

import torch
import torch.distributed as dist
from checks import everyones, group_of, numbers, place, raises, same
from torch.distributed import ReduceOp

INTEGERS = [torch.int32, torch.int64, torch.uint8, torch.int8, torch.int16, torch.bool]
TYPES = [torch.float32, torch.float64, torch.float16, torch.bfloat16, torch.complex64, *INTEGERS]
REDUCTIONS = [
    (ReduceOp.SUM, torch.add, TYPES),
    *[(op, fold, TYPES[:4] + INTEGERS) for op, fold in [(ReduceOp.PRODUCT, torch.mul), (ReduceOp.MIN, torch.minimum), (ReduceOp.MAX, torch.maximum)]],
    *[(op, fold, INTEGERS) for op, fold in [(ReduceOp.BAND, torch.bitwise_and), (ReduceOp.BOR, torch.bitwise_or), (ReduceOp.BXOR, torch.bitwise_xor)]],
]


def case_all_reduce() -> None:
    for op, fold, types in REDUCTIONS:
        for dtype, shape in [*itertools.product(types, [(), (0,), (3, 5)]), (types[0], (70001,)), (torch.int16, (70001,))]:
            t = numbers(shape, dtype)
            dist.all_reduce(t, op)
            same(t, functools.reduce(fold, everyones(shape, dtype)))


def case_like_gloo() -> None:
    for op, _, types in REDUCTIONS:
        ours, theirs = numbers([99], types[0]), numbers([99], types[0])
        dist.all_reduce(ours, op)
        dist.all_reduce(theirs, op, group_of("gloo"))
        same(ours, theirs)


def case_average() -> None:
    rank, size = place()
    t = torch.full((5,), float(rank))
    dist.all_reduce(t, ReduceOp.AVG)
    same(t, torch.full((5,), (size - 1) / 2))


def case_reduce_and_reduce_scatter() -> None:
    rank, size = place()
    for op, fold, types in REDUCTIONS:
        for i, dtype in enumerate(types):
            t, want = numbers((size, 4), dtype), functools.reduce(fold, everyones((size, 4), dtype))
            out = torch.empty(4, dtype=dtype)
            dist.reduce_scatter(out, list(t), op)
            same(out, want[rank])
            dist.reduce_scatter_tensor(out.zero_(), t.view(-1), op)
            same(out, want[rank])
            dist.reduce(t, i % size, op)
            same(t, want if rank == i % size else numbers((size, 4), dtype))
    out = torch.empty(rank)
    dist.reduce_scatter(out, [numbers([r]) for r in range(size)])
    same(out, everyones([rank]).sum(0))


def case_moves() -> None:
    rank, size = place()
    for root, dtype in itertools.product(range(size), TYPES):
        t, want = numbers((7, 3), dtype), everyones((7, 3), dtype)
        got = torch.zeros_like(want)
        dist.all_gather(list(got), t)
        same(got, want)
        dist.all_gather_into_tensor(got.zero_(), t)
        same(got, want)
        dist.gather(t, list(got.zero_()) if rank == root else None, root)
        same(got, want)
        dist.scatter(t.zero_(), list(want) if rank == root else None, root)
        same(t, want[rank])
        dist.broadcast(t, root)
        same(t, want[root])


def case_all_to_all() -> None:
    """Rank r sends r + s numbers to rank s."""
    rank, size = place()
    for dtype in (torch.float32, torch.int16):
        counts = [rank + r for r in range(size)]
        ins, want = [numbers([n], dtype) for n in counts], torch.cat([numbers([n], dtype, rank=r) for r, n in enumerate(counts)])
        out = torch.zeros_like(want)
        dist.all_to_all(list(out.split(counts)), ins)
        same(out, want)
        dist.all_to_all_single(out.zero_(), torch.cat(ins), counts, counts)
        same(out, want)
        t = numbers((size, 3), dtype)
        dist.all_to_all_single(t, t)
        same(t, everyones((size, 3), dtype)[:, rank])


def case_coalesced() -> None:
    tensors = [numbers([3]), numbers([5])]
    outs = [[torch.empty(3), torch.empty(5)] for _ in range(dist.get_world_size())]
    dist.all_gather_coalesced(outs, tensors)
    dist.all_reduce_coalesced(tensors)
    for i, t in enumerate(tensors):
        same(torch.stack([out[i] for out in outs]), everyones(t.shape))
        same(t, everyones(t.shape).sum(0))


def case_sparse() -> None:
    """Rank 0 has no entries."""
    rank, size = place()
    for dimensions in (1, 2):
        t = (numbers((6, 2)) * rank).to_sparse(dimensions)
        dist.all_reduce(t)
        same(t.to_dense(), sum(numbers((6, 2), rank=r) * r for r in range(size)))


def case_views() -> None:
    """Only a view's own elements change, also in parameters and in tensors of inference mode."""
    for part, later, inference in itertools.product([(slice(None), slice(1, 3)), 2], (False, True), (False, True)):
        with torch.inference_mode(inference):
            t, want = numbers((4, 6)).requires_grad_(not inference), numbers((4, 6))
            want[part] = everyones((4, 6)).sum(0)[part]
            dist.all_reduce(t[part], async_op=later)
            dist.barrier()
            same(t, want)


def case_other_device() -> None:
    """torch's lazy device is the only one beside the CPU that every machine has. Its tensors have no address."""
    import torch._lazy.ts_backend

    torch._lazy.ts_backend.init()
    rank, size = place()
    for device in ["lazy", "cuda"] if torch.cuda.is_available() else ["lazy"]:
        t, whole = numbers([5]).to(device), torch.zeros(size, 5).to(device)
        dist.all_gather_into_tensor(whole, t)
        same(whole.cpu(), everyones([5]))
        dist.all_reduce(t, async_op=True).wait()
        same(t.cpu(), everyones([5]).sum(0))
        if size > 1:
            for work in [dist.isend(numbers([5]).to(device), (rank + 1) % size), dist.irecv(t, (rank - 1) % size)]:
                work.wait()
            same(t.cpu(), everyones([5])[rank - 1])


def case_objects() -> None:
    rank, size = place()
    got: list[Any] = [None] * size
    dist.all_gather_object(got, {"rank": rank, "text": "é" * rank})
    assert got == [{"rank": r, "text": "é" * r} for r in range(size)]
    one = [("from", rank)]
    dist.broadcast_object_list(one, size - 1)
    assert one == [("from", size - 1)]


def case_many_at_once() -> None:
    """Operations keep their order, whatever their size and whether or not their caller waits."""
    lengths = random.Random(7).choices([1, 100, 30000, 300000], k=60)
    tensors = [numbers([n], salt=n) for n in lengths]
    for work in [dist.all_reduce(t, async_op=i % 7 > 0) for i, t in enumerate(tensors)]:
        assert work is None or (work.wait() and work.is_completed())
    want = {n: everyones([n], salt=n).sum(0) for n in set(lengths)}
    for t in tensors:
        same(t, want[len(t)])


def case_tensors_are_released() -> None:
    t = torch.ones(3)
    alive = weakref.ref(t)
    dist.all_reduce(t, async_op=True).wait()
    dist.barrier(async_op=True).wait()
    del t
    assert alive() is None


def case_groups() -> None:
    """Each rank is in a group with the next, and in one with the one before."""
    rank, size = place()
    for r in range(size):
        pair = sorted({r, (r + 1) % size})
        group = dist.new_group(pair)
        if rank in pair:
            t = torch.tensor([rank])
            dist.all_reduce(t, group=group)
            same(t, torch.tensor([sum(pair)]))
            dist.destroy_process_group(group)


def case_threads() -> None:
    """Two threads share a group, and a third has its own."""

    def sums(group: Any) -> None:
        for i in range(50):
            t = torch.ones(9)
            work = dist.all_reduce(t, group=group, async_op=i % 2 == 0)
            assert work is None or work.wait()
            same(t, torch.ones(9) * dist.get_world_size())

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(sums, [None, None, group_of("gorun")]))


def case_refused() -> None:
    """Bad arguments leave the group usable."""
    size, t = dist.get_world_size(), torch.ones(3)
    calls: dict[str, Callable[[], object]] = {
        "want integers or bool": lambda: dist.all_reduce(t, ReduceOp.BAND),
        "AVERAGE of torch.bool": lambda: dist.all_reduce(t.bool(), ReduceOp.AVG),
        "support only SUM": lambda: dist.all_reduce(t.to_sparse(), ReduceOp.MAX),
        "make it dense": lambda: dist.broadcast(t.to_sparse(), 0),
        "they must match": lambda: dist.all_gather([torch.ones(2)] * size, t),
        "one for each": lambda: dist.all_gather([t] * (size + 1), t),
        f"want {size} × 3": lambda: dist.all_gather_into_tensor(torch.ones(2), t),
        "add up to 3 rows": lambda: dist.all_to_all_single(t, t, [9] * size, [9] * size),
        "root 99": lambda: dist.broadcast(t, 99),
    }
    for want, call in calls.items():
        with raises(want, ValueError):
            call()
    t.storage().resize_(0)
    with raises("storage was freed", ValueError):
        dist.all_reduce(t)
    case_average()
