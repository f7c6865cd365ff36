"""Every collective beside gloo's, on all ranks: gorun -np 3 python3 python/tests/collectives.py."""

import datetime
import os
import random
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))

import torch
import torch.distributed as dist

import gorun  # noqa: F401

TYPES = [torch.float32, torch.float64, torch.int32, torch.int64, torch.uint8, torch.int8]


def numbers(shape, dtype, salt=0):
    """Small whole numbers, which any order of summation sums alike. Each rank has others."""
    g = torch.Generator().manual_seed(1000 * salt + dist.get_rank())
    return torch.randint(0, 5, shape, generator=g).to(dtype)


class Collectives(unittest.TestCase):
    def setUp(self):
        self.rank, self.size = dist.get_rank(), dist.get_world_size()

    def same(self, got, want):
        self.assertEqual(got.dtype, want.dtype)
        self.assertTrue(torch.equal(got, want), f"rank {self.rank}: {got} instead of {want}")

    def both(self, make, run):
        """Runs the same by gorun and by gloo on equal tensors."""
        ours, theirs = make(), make()
        run(ours, None)
        run(theirs, GLOO)
        for a, b in zip(ours, theirs):
            self.same(a, b)

    def test_all_reduce(self):
        for dtype in TYPES:
            for op in (dist.ReduceOp.SUM, dist.ReduceOp.PRODUCT, dist.ReduceOp.MIN, dist.ReduceOp.MAX):
                for shape in ((), (1,), (3, 5), (70001,)):
                    self.both(lambda: [numbers(shape, dtype)], lambda t, g: dist.all_reduce(t[0], op, group=g))

    def test_average(self):
        t = torch.full((5,), float(self.rank))
        dist.all_reduce(t, dist.ReduceOp.AVG)
        self.same(t, torch.full((5,), (self.size - 1) / 2))

    def test_views(self):
        """Tensors that aren't contiguous, or are parts of others."""
        t, want = numbers((4, 6), torch.float32), numbers((4, 6), torch.float32)
        part = want[:, 1:3].contiguous()
        dist.all_reduce(part, group=GLOO)
        want[:, 1:3] = part
        dist.all_reduce(t[:, 1:3])
        self.same(t, want)

    def test_reduce(self):
        for root in range(self.size):
            t, want = numbers((9,), torch.float32), numbers((9,), torch.float32)
            dist.reduce(t, root)
            if self.rank == root:
                dist.all_reduce(want, group=GLOO)
            else:
                dist.all_reduce(want.clone(), group=GLOO)
            self.same(t, want)

    def test_broadcast(self):
        for root in range(self.size):
            for dtype in (*TYPES, torch.bool, torch.int16, torch.complex64):
                want = numbers((7, 3), dtype, root)
                all_ = [torch.zeros_like(want) for _ in range(self.size)]
                dist.all_gather(all_, want)
                t = want.clone()
                dist.broadcast(t, root)
                self.same(t, all_[root])

    def test_gather_and_scatter(self):
        for root in range(self.size):

            def gather(t, g):
                dist.gather(t[0], t[1:] if self.rank == root else None, root, group=g)

            def scatter(t, g):
                dist.scatter(t[0], t[1:] if self.rank == root else None, root, group=g)

            self.both(lambda: [numbers((2, 3), torch.float32, r) for r in range(self.size + 1)], gather)
            self.both(lambda: [numbers((2, 3), torch.float32, r) for r in range(self.size + 1)], scatter)

    def test_reduce_scatter(self):
        ins = [numbers((4,), torch.float32, r) for r in range(self.size)]
        out = torch.empty(4)
        dist.reduce_scatter(out, [x.clone() for x in ins])
        for x in ins:
            dist.all_reduce(x, group=GLOO)
        self.same(out, ins[self.rank])

    def test_all_to_all(self):
        """Rank r sends r + s numbers to rank s."""
        ins = [torch.full((self.rank + s,), 10.0 * self.rank + s) for s in range(self.size)]
        outs = [torch.empty(r + self.rank) for r in range(self.size)]
        dist.all_to_all(outs, ins)
        for r, out in enumerate(outs):
            self.same(out, torch.full((r + self.rank,), 10.0 * r + self.rank))
        out = torch.empty(2 * self.size, 3)
        dist.all_to_all_single(out, torch.arange(6.0 * self.size).view(2 * self.size, 3) + 100 * self.rank)
        part = torch.arange(6.0).view(2, 3) + 6 * self.rank
        self.same(out, torch.cat([part + 100 * r for r in range(self.size)]))

    def test_objects(self):
        got = [None] * self.size
        dist.all_gather_object(got, {"rank": self.rank, "text": "é" * self.rank})
        self.assertEqual(got, [{"rank": r, "text": "é" * r} for r in range(self.size)])
        one = [("from", self.rank)]
        dist.broadcast_object_list(one, self.size - 1)
        self.assertEqual(one, [("from", self.size - 1)])

    def test_many_at_once(self):
        """What is begun without waiting keeps its order, whatever its size."""
        lengths = random.Random(7).choices([1, 100, 30000, 300000], k=60)
        tensors = [numbers((n,), torch.float32, n) for n in lengths]
        want = [t.clone() for t in tensors]
        for work in [dist.all_reduce(t, async_op=True) for t in tensors]:
            work.wait()
        for t, w in zip(tensors, want):
            dist.all_reduce(w, group=GLOO)
            self.same(t, w)

    def test_groups(self):
        """Each rank is in a group with the next, and in one with the one before."""
        for r in range(self.size):
            pair = sorted({r, (r + 1) % self.size})
            group = dist.new_group(pair)
            if self.rank in pair:
                t = torch.tensor([1.0 * self.rank])
                dist.all_reduce(t, group=group)
                self.same(t, torch.tensor([1.0 * sum(pair)]))
                dist.barrier(group=group)

    def test_refused(self):
        for want, call in {
            "alike": lambda: dist.all_gather([torch.ones(2)] * self.size, torch.ones(3)),
        }.items():
            with self.subTest(want), self.assertRaisesRegex(Exception, want):
                call()

    def test_forked(self):
        """A forked child is told that it is no rank, and leaves the rank alone."""
        read, write = os.pipe()
        if os.fork() == 0:
            try:
                dist.all_reduce(torch.ones(1))
                said = "took part"
            except RuntimeError as e:
                said = str(e)
            os.write(write, said.encode())
            os._exit(0)
        os.close(write)
        self.assertIn("forked", os.read(read, 1000).decode())
        os.wait()
        dist.barrier()


if __name__ == "__main__":
    torch.set_num_threads(1)
    dist.init_process_group("gorun", timeout=datetime.timedelta(seconds=60))
    GLOO = dist.new_group(backend="gloo")
    ok = unittest.main(exit=False, verbosity=0 if dist.get_rank() else 1).result.wasSuccessful()
    sys.exit(0 if ok else 1)
