"""Measure the steps of a torch.distributed program, and report them to the launcher if the job has a step limit."""

from __future__ import annotations

import multiprocessing
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import torch
from torch import Tensor
from torch.optim import Optimizer

from gorun._backend.library import Group, Kind
from gorun._backend.work import Work
from gorun._patch import wrap
from gorun._rank.binding import Stopped
from gorun._rank.job import job

_LEAVE_SECONDS = 30  # time allowed for telling the launcher that the limit was reached


def _hook_optimizers(before: Callable[[Optimizer], None], after: Callable[[Optimizer], None]) -> None:
    """Call ``before`` and ``after`` around every ``step`` of every optimizer."""
    module = sys.modules[Optimizer.__module__]
    if hasattr(module, "register_optimizer_step_pre_hook"):
        module.register_optimizer_step_pre_hook(lambda optimizer, *_: before(optimizer))
        module.register_optimizer_step_post_hook(lambda optimizer, *_: after(optimizer))
        return

    def step(inner: Callable[..., Any], optimizer: Optimizer, *args: Any, **kwargs: Any) -> Any:
        before(optimizer)
        result = inner(optimizer, *args, **kwargs)
        after(optimizer)
        return result

    def hook(inner: Callable[..., None], optimizer: Optimizer) -> None:
        if not getattr(type(optimizer).step, "hooked", False):
            wrap(type(optimizer), "step", step)
        inner(optimizer)

    wrap(Optimizer, "_hook_for_profile", hook)  # torch 1 wraps each class's step here, once


def _tensors(value: Any) -> Iterator[Tensor]:
    if isinstance(value, Tensor):
        yield value
    elif isinstance(value, (Mapping, list, tuple)):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from _tensors(item)


class Counter:
    """Completes a job step, together with all ranks, after each step of the lead optimizer.

    The lead is the first optimizer to step. Another optimizer takes over if it steps twice while the lead does not.
    Optimizers are identified by their first parameter, so a recreated optimizer counts as the same one.
    """

    def __init__(self, ends_steps: bool) -> None:
        self.ends_steps = ends_steps  # if false, the steps are only measured
        self._trainer: tuple[int, int] | None = None  # the process and thread that created the first group
        self._stepping: Optimizer | None = None  # the outermost optimizer whose step is running
        self._began = 0  # when that step began; 0 if a closure has run the model since
        self._lead: Tensor | None = None
        self._others: set[Tensor] = set()  # the optimizers that have stepped since the lead
        self._model = 0  # the id of the DistributedDataParallel whose inputs are counted
        self._knows_samples = True
        self._has_joined = False  # this rank is out of data and shadows the other ranks in torch's Join
        self._active: Any = None  # the Work with which Join counts the ranks that still have data
        self._join_size = 0

    def watch_torch(self) -> None:
        """Install the hooks. They do nothing until the backend has a group."""
        from torch.distributed.algorithms.join import Join

        _hook_optimizers(self._before_step, self._after_step)
        wrap(torch.nn.parallel.DistributedDataParallel, "forward", self._forward)
        wrap(Join, "notify_join_context", self._notify_join)
        wrap(Join, "__exit__", self._exit_join)
        wrap(Work, "ends_within", self._timed)

    def watch_group(self, group: Group) -> None:
        """Count the time that a group's operations block the training thread as communication time."""
        # A child process of a rank inherits its environment, but is not a rank of the job.
        if not self._trainer and not multiprocessing.parent_process() and os.environ.get("TORCHELASTIC_RUN_ID") == os.environ.get("GORUN_TORCH_RUN_ID"):
            self._trainer = os.getpid(), threading.get_ident()
        wrap(group, "do", self._do)
        wrap(group, "exchange", self._timed)

    def _counts(self) -> bool:
        # A program that imports the Horovod API reports its steps through that API.
        return self._trainer == (os.getpid(), threading.get_ident()) and "gorun._rank.names" not in sys.modules

    def _timed(self, inner: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        if not self._counts():
            return inner(*args, **kwargs)
        with job.steps.communicating():
            return inner(*args, **kwargs)

    def _do(self, inner: Callable[..., None], kind: Kind, type: int, op: int, root: int, dst: int, dst_bytes: int, src: int = 0, src_bytes: int = 0) -> None:
        # An all-reduce costs as much as a reduce-scatter and an all-gather together.
        equivalent = {Kind.ALL_REDUCE: dst_bytes, Kind.REDUCE_SCATTER: src_bytes // 2, Kind.ALL_GATHER: dst_bytes // 2}
        job.steps.coming.reduced_bytes += equivalent.get(kind, 0)
        self._timed(inner, kind, type, op, root, dst, dst_bytes, src, src_bytes)

    def _forward(self, inner: Callable[..., Any], model: Any, /, *args: Any, **kwargs: Any) -> Any:
        if self._counts() and model.training and torch.is_grad_enabled():
            self._began = 0
            self._model = self._model or id(model)
            sizes = {t.shape[model.dim] for t in _tensors((args, kwargs)) if t.dim() > model.dim and not t.is_nested}
            self._knows_samples &= self._model == id(model) and len(sizes) == 1
            job.steps.coming.samples += max(sizes, default=0)
        return inner(model, *args, **kwargs)

    def _notify_join(self, inner: Callable[..., Any], joinable: Any) -> Any:
        work = inner(joinable)
        if work is not None:
            self._active, self._join_size = work, joinable.join_process_group.size()
        return work

    def _exit_join(self, inner: Callable[..., Any], *args: Any) -> Any:
        self._has_joined = True
        try:
            return inner(*args)
        finally:
            self._has_joined, self._active = False, None

    def _all_have_data(self) -> bool:
        """Return whether all ranks are taking this step. Completing a step is a collective, so it needs all of them."""
        return not self._has_joined and (self._active is None or int(self._active.get_future().wait()[0]) == self._join_size)

    def _before_step(self, optimizer: Optimizer) -> None:
        if self._counts() and self._stepping in (None, optimizer):
            self._stepping = optimizer
            self._began = self._clock()

    def _after_step(self, optimizer: Optimizer) -> None:
        if optimizer is not self._stepping or not self._counts():
            return
        self._stepping = None
        if self._began:
            job.steps.coming.optimizer_ns += self._clock() - self._began
        if not self._all_have_data():
            job.steps.coming.samples = 0
            return
        first = next((p for group in optimizer.param_groups for p in group["params"]), None)
        if self._lead is None or first is self._lead or first in self._others:
            self._lead, self._others = first, set()
            self._end_step()
        else:
            self._others.add(first)

    def _clock(self) -> int:
        """Return a time in nanoseconds that excludes communication time."""
        return time.perf_counter_ns() - job.steps.coming.comm_ns

    def _end_step(self) -> None:
        if not self._knows_samples:
            job.steps.coming.samples = 0
        if not self.ends_steps:
            return
        job.init_in_gang()
        job.steps.applied()
        try:
            job.steps.end()
        except Stopped:
            self._trainer = None
            job.leave_gang(_LEAVE_SECONDS)
            raise SystemExit(0) from None


counter = Counter(ends_steps=True) if "GORUN_JOB" in os.environ and os.environ.get("GORUN_MAX_STEPS", "0") != "0" else None


def start() -> Counter:
    """Return the counter. If the job has no step limit, create one that only measures."""
    global counter
    if not counter:
        counter = Counter(ends_steps=False)
        counter.watch_torch()
    return counter
