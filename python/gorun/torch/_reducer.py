"""Reduce the gradients of an optimizer's parameters during the backward pass."""

from __future__ import annotations

import collections
import dataclasses
import itertools
import weakref
import zlib
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

import torch
from torch import Tensor

from gorun._rank import arrays, blocking, objects, operations
from gorun._rank.binding import MismatchError, UsageError
from gorun._rank.codes import ReduceOp
from gorun._rank.job import job
from gorun._rank.operations import Operation
from gorun._rank.sets import ProcessSet, global_process_set, team_of
from gorun._rank.team import Team
from gorun.torch import _bucket
from gorun.torch._bucket import Bucket
from gorun.torch._compression import Compressor
from gorun.torch._sparse import sparse_allreduce_async

_LAYOUT = "the layout of gradients"

# The newest reducer of each parameter, by parameter id. An older reducer may have been garbage collected on only some ranks.
_owners: weakref.WeakValueDictionary[int, Reducer] = weakref.WeakValueDictionary()


def _accumulated(p: Tensor, hook: Callable[..., None]) -> object:
    """Call ``hook`` whenever ``p.grad`` is written. The caller must keep the result alive."""
    if hasattr(p, "register_post_accumulate_grad_hook"):
        return p.register_post_accumulate_grad_hook(hook)
    with torch.enable_grad():  # before torch 2.1
        node = p.view_as(p).grad_fn.next_functions[0][0]
    node.register_hook(hook)
    return node


@dataclasses.dataclass
class Settings:
    """The arguments of ``DistributedOptimizer``."""

    names: dict[int, str]
    compression: Compressor
    passes: int
    op: ReduceOp
    predivide: float
    sparse_as_dense: bool
    process_set: ProcessSet
    sparse_only: bool  # the optimizer rejects dense gradients


class Reducer:
    """Reduces gradient buckets, in the same order on all ranks.

    The results are in ``grad`` when the step's last ``backward`` returns.
    """

    def __init__(self, params: Callable[[], list[Tensor]], settings: Settings) -> None:
        self.settings = settings
        self._params = params
        self._hooks: dict[int, object] = {}
        self._planned: Any = None  # the key for which the buckets were built
        self._buckets: list[Bucket] = []
        self._sparse: list[tuple[Tensor, str, int]] = []  # (parameter, name, number of sparse dimensions)
        self.reset()
        self._trained()

    def reset(self) -> None:
        """Start a new step."""
        self._generation = job.place.generation
        self._passes: collections.Counter[int] = collections.Counter()
        self._started: list[Future[Any]] = []
        self._ending = self._overlaps = self._reduced = False
        self._error: BaseException | None = None

    def _trained(self) -> list[Tensor]:
        """Return the parameters that currently require gradients, and install hooks on them."""
        params = [p for p in self._params() if p.requires_grad]
        own = weakref.ref(self)
        for p in params:
            if id(p) not in self._hooks:

                def hook(*_: object, key: int = id(p)) -> None:
                    if (reducer := own()) and _owners.get(key) is reducer:
                        reducer._guarded(lambda: reducer._ready(key))

                self._hooks[id(p)], _owners[id(p)] = _accumulated(p, hook), self
        return params

    def _guarded(self, do: Callable[[], None]) -> None:
        """Call ``do`` and save any exception for ``synchronize``, because autograd's callbacks lose its type."""
        if self._generation != job.place.generation:
            self.reset()
        if not self._error and self.settings.process_set.included():
            try:
                with torch.no_grad():
                    do()
            except BaseException as error:
                self._error = error
            self._generation = job.place.generation  # the first generation starts inside do()

    def _ready(self, key: int) -> None:
        if self._reduced:  # an extra pass or a skipped step; averaging an average again is harmless
            if self.settings.op == ReduceOp.Sum:
                raise UsageError("gradients were already summed, but backward was called again: increase backward_passes_per_step")
            self._reduced = False
        self._passes[key] += 1
        if self._passes[key] < self.settings.passes:
            return
        if not self._ending:
            self._ending = True
            torch.autograd.Variable._execution_engine.queue_callback(lambda: self._guarded(self._reduce))
            self._end_step()
            # On a single host, overlapping would compete with the backward pass for cores.
            self._overlaps = job.place.local_size < job.place.size and self._planned == self._key(self._trained())
        while self._overlaps and len(self._started) < len(self._buckets) - 1:
            bucket = self._buckets[len(self._started)]
            if any(self._passes[id(p)] < self.settings.passes for p in reversed(bucket.params)):
                break
            self._started.append(team_of(self.settings.process_set).start(self._sum(bucket)))

    def _end_step(self) -> None:
        """End the job's previous step. This is a collective of all ranks."""
        if self.settings.process_set is global_process_set:
            job.steps.end()

    def _key(self, params: list[Tensor]) -> Any:
        return job.place.generation, _bucket.key(params)

    def _sparse_axes(self, p: Tensor) -> int:
        if p.grad is None:
            return int(self.settings.sparse_only)
        return p.grad.sparse_dim() if p.grad.is_sparse and (self.settings.sparse_only or not self.settings.sparse_as_dense) else 0

    def _plan(self, params: list[Tensor]) -> None:
        """Build the buckets, after the ranks have agreed on which gradients are sparse on any rank."""
        s = self.settings
        names = {id(p): s.names.get(id(p), f"parameter {i}") for i, p in enumerate(params)}
        layout = [f"{names[id(p)]} {arrays.describe(p)}" for p in params]
        axes = torch.tensor([self._sparse_axes(p) for p in params], dtype=torch.int64, device="cpu")
        name = f"{_LAYOUT} {zlib.crc32(str(layout).encode()):08x}"
        try:
            total, ranks = blocking.allreduce(torch.stack([axes, axes.sign()]), name=name, op=ReduceOp.Sum, process_set=s.process_set).tolist()
        except MismatchError as error:
            if str(error).count(_LAYOUT) < 2:
                raise
            raise MismatchError(_difference(objects.allgather_object(layout, process_set=s.process_set))) from None
        self._sparse = [(p, names[id(p)], t // n) for p, t, n in zip(params, total, ranks) if n]
        kept = {bucket.key: bucket for bucket in self._buckets}
        parts = _bucket.divide([p for p, n in zip(params, ranks) if not n])
        self._buckets = [kept.get(_bucket.key(part)) or Bucket(part, names[id(part[0])]) for part in parts]
        self._planned = self._key(params)

    def _sum(self, bucket: Bucket) -> Operation:
        s = self.settings
        bucket.fill()
        small, ctx = s.compression.compress(bucket.flat)
        allreduce = operations.allreduce(small, bucket.name, s.op, 1 / s.predivide, s.predivide, in_place=True)

        def run(team: Team) -> None:
            total = s.compression.decompress(allreduce(team), ctx)
            if total is not bucket.flat:
                bucket.flat.copy_(total)

        return run

    def _reduce(self) -> None:
        if self._reduced:
            return
        team, params = team_of(self.settings.process_set), self._trained()
        self._end_step()
        with job.steps.communicating():
            self._sum_all(team, params)
        self._started, self._ending, self._reduced = [], False, True

    def _sum_all(self, team: Team, params: list[Tensor]) -> None:
        """Wait for the buckets in flight, and reduce the remaining gradients."""
        s = self.settings
        if self._planned != self._key(params):
            self._plan(params)
        for bucket, started in itertools.zip_longest(self._buckets, self._started):
            if started:
                started.result()
            else:
                team.run(self._sum(bucket))
            bucket.deliver()
        for p, name, axes in self._sparse:
            own = p.grad if p.grad is not None else torch.sparse_coo_tensor(torch.empty(axes, 0), p.new_empty(0, *p.shape[axes:]), p.shape)
            total = sparse_allreduce_async(own if own.is_sparse else own.to_sparse(axes), name, s.op, s.process_set)()
            p.grad = total if total._nnz() else None  # older optimizers fail on a gradient without entries

    def synchronize(self) -> None:
        """Reduce the gradients unless a backward pass already did, and raise any error."""
        self._guarded(self._reduce)
        self.check()

    def check(self) -> None:
        """Raise any error that occurred in a backward pass."""
        error = self._error if self._generation == job.place.generation else None
        if error:
            self.reset()
            raise error


def _difference(layouts: list[list[str]]) -> str:
    """Describe the first parameter in which a rank differs from rank 0."""
    rank = next(r for r, layout in enumerate(layouts) if layout != layouts[0])
    a, b = next(pair for pair in itertools.zip_longest(layouts[0], layouts[rank], fillvalue="nothing there") if pair[0] != pair[1])
    return f"ranks disagree: rank 0 trains {a}, rank {rank} {b}; start all ranks with the same model"
