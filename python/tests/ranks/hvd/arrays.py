"""Every collective of gorun.numpy, against what each rank computes alone from all ranks' inputs."""

import multiprocessing
import os
import re
import threading

import numpy as np

import gorun.numpy as hvd

hvd.init()
RANK, SIZE = hvd.rank(), hvd.size()


def inputs(shape, dtype):
    return [np.random.default_rng(r).integers(0, 4, shape).astype(dtype) for r in range(SIZE)]


def same(got, want):
    assert got.dtype == want.dtype and got.shape == want.shape and (got == want).all(), f"rank {RANK}: {got!r}, want {want!r}"


def refused(kind, pattern, call):
    try:
        call()
    except kind as error:
        assert re.search(pattern, str(error)), error
    else:
        raise AssertionError(f"no {kind.__name__} with {pattern}")


def reductions():
    for dtype in ("float16", "float32", "float64", "int8", "int16", "int32", "int64", "uint8", "bool"):
        for op, fold in {hvd.Sum: np.sum, hvd.Min: np.min, hvd.Max: np.max, hvd.Product: np.prod}.items():
            for shape in ((), (0,), (7, 3), (20001,)):
                xs = inputs(shape, dtype)
                want = fold(xs, axis=0).astype(dtype)
                same(hvd.allreduce(xs[RANK], op=op), want)
                if shape:
                    same(hvd.reducescatter(xs[RANK], op=op), np.array_split(want, SIZE)[RANK])
                same(xs[RANK], inputs(shape, dtype)[RANK])
    same(hvd.allreduce(RANK * 1j), np.array(1j))
    same(hvd.allreduce(np.uint8(200)), np.uint8(200))
    same(hvd.allreduce(np.array([RANK], ">f4"), prescale_factor=2, postscale_factor=3), np.float32([6]))


def views():
    xs = inputs((4, 6), "float32")
    want = xs[RANK].copy()
    want[:, 1:3] = sum(xs)[:, 1:3]
    hvd.allreduce_(xs[RANK][:, 1:3], op=hvd.Sum)
    same(xs[RANK], want)


def moves():
    same(hvd.allgather(np.full((RANK, 2), RANK)), np.array([[1, 1], [2, 2], [2, 2]]))
    same(hvd.broadcast(np.array([RANK == 2]), 2), np.array([True]))
    got, counts = hvd.alltoall(np.full(3, RANK), [0, 1, 2])
    same(got, np.repeat([0, 1, 2], RANK))
    same(counts, np.int32([RANK] * 3))
    assert hvd.allgather_object("é" * RANK) == ["", "é", "éé"]
    assert hvd.broadcast_object({"rank": RANK}, 1) == {"rank": 1}


def order():
    handles = [hvd.allreduce_async(np.full(n, float(n + RANK))) for n in (100000, 1, 300)]
    other = threading.Thread(target=hvd.barrier)
    other.start()
    other.join()
    assert all(map(hvd.poll, handles))
    assert [hvd.synchronize(h)[-1] for h in handles] == [100001, 2, 301]


def sets():
    for _ in range(8):  # more than there are connections for at once
        ends = hvd.add_process_set([0, 2])
        if ends.included():
            assert hvd.broadcast(RANK, 2, process_set=ends) == 2 and ends.rank() == RANK // 2
        else:
            refused(ValueError, "rank 1 is not in", lambda ends=ends: hvd.barrier(ends))
        assert hvd.remove_process_set(ends)


def uneven():
    assert [hvd.allreduce(1, op=hvd.Sum) for _ in range(RANK)] == [2, 1][:RANK]
    assert hvd.join() == 2


def mistakes():
    refused(
        hvd.MismatchError,
        r"rank 0 .* w float64\[2, 3\], rank 2 .* w float64\[3, 2\]",
        lambda: hvd.allreduce(np.ones((3, 2) if RANK == 2 else (2, 3)), name="w"),
    )
    refused(hvd.MismatchError, "rank 0 .* int64.*rank 1 .* float64", lambda: hvd.allgather([1.0 if RANK else 1]))
    refused(hvd.MismatchError, "rank 0 is at allreduce.*rank 1 at barrier", lambda: hvd.barrier() if RANK else hvd.allreduce(1))
    refused(TypeError, "op=hvd.Sum", lambda: hvd.allreduce(1, hvd.Sum))
    refused(ValueError, "root_rank=3", lambda: hvd.broadcast(1, 3))
    refused(ValueError, "add up to the 3 rows", lambda: hvd.alltoall(np.ones(3), [1, 1, 2]))
    refused(TypeError, "broadcast_object", lambda: hvd.broadcast({}, 0))
    refused(TypeError, "in place", lambda: hvd.allreduce_([1]))
    refused(TypeError, "not a scalar", lambda: hvd.report(loss=np.ones(2)))
    refused(RuntimeError, "state.f can't be sent", lambda: hvd.elastic.ObjectState(f=threading.Lock()))


def forked():
    if os.fork() == 0:
        refused(RuntimeError, "forked", hvd.barrier)
        raise SystemExit(7)  # its exit leaves the rank in its job
    assert os.waitstatus_to_exitcode(os.wait()[1]) == 7
    hvd.barrier()


def in_child():
    refused(RuntimeError, "spawned", hvd.barrier)


def spawned():
    """The child imports this file again, as a worker of a DataLoader does."""
    if RANK == 0:
        child = multiprocessing.get_context("spawn").Process(target=in_child)
        child.start()
        child.join()
        assert child.exitcode == 0
    hvd.barrier()


if __name__ == "__main__":
    for check in (reductions, views, moves, order, sets, uneven, mistakes, forked, spawned):
        check()
    print("checked")
