"""Optimizers that reduce gradients across ranks."""

from __future__ import annotations

import collections
import contextlib
import functools
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch import Tensor
from torch.optim import Optimizer

from gorun._rank import blocking, operations
from gorun._rank.codes import ReduceOp
from gorun._rank.job import job
from gorun._rank.sets import ProcessSet, global_process_set
from gorun._rank.snapshot import Snapshot
from gorun.torch._compression import Compression, Compressor
from gorun.torch._reducer import Reducer, Settings


class Distributed:
    """The methods that ``DistributedOptimizer`` adds to an optimizer."""

    _reducer: Reducer
    _skips = False
    _applied = 0  # number of steps applied

    def synchronize(self) -> None:
        """Wait until ``grad`` holds the gradients reduced across all ranks."""
        self._reducer.synchronize()

    @contextlib.contextmanager
    def skip_synchronize(self) -> Iterator[None]:
        """Make ``step`` apply the gradients without synchronizing them."""
        self._skips = True
        try:
            yield
        finally:
            self._skips = False

    def set_backward_passes_per_step(self, passes: int) -> None:
        """Set the number of backward passes over which gradients accumulate before they are reduced."""
        self._reducer.settings.passes = _checked(passes)

    def zero_grad(self, *args: Any, **kwargs: Any) -> None:
        self._reducer.check()
        self._reducer.reset()
        super().zero_grad(*args, **kwargs)  # type: ignore[misc]

    def _step(self, step: Callable[..., Any], closure: Callable[[], Any] | None) -> Any:
        def synchronized() -> Any:
            loss = closure and closure()
            self.synchronize()
            return loss

        if self._skips or closure:
            self._reducer.check()
        else:
            self.synchronize()
        began = time.perf_counter_ns()
        result = step(synchronized) if closure else step()
        self._reducer.reset()
        self._applied += 1
        if self._reducer.settings.process_set is global_process_set:  # other ranks may step at other times
            job.steps.coming.optimizer_ns += time.perf_counter_ns() - began
            job.steps.applied()
        return result


def _checked(passes: int) -> int:
    if not isinstance(passes, int) or passes < 1:
        raise ValueError(f"backward_passes_per_step={passes!r}: want an integer of at least 1")
    return passes


def _names(named: Iterable[tuple[str, Tensor]] | None, params: list[Tensor]) -> dict[int, str]:
    if named is None:
        return {}
    pairs = list(named)
    if not all(isinstance(pair, tuple) and len(pair) == 2 for pair in pairs):
        raise ValueError("named_parameters has no names: pass model.named_parameters()")
    if twice := [name for name, n in collections.Counter(name for name, _ in pairs).items() if n > 1]:
        raise ValueError(f"named_parameters has {', '.join(twice)} twice: give the parameters of each model a prefix")
    names = {id(p): name for name, p in pairs}
    if missing := [list(p.shape) for p in params if id(p) not in names]:
        raise ValueError(f"named_parameters lacks {len(missing)} of the optimizer's parameters, the first of shape {missing[0]}: name all, or none")
    return names


def DistributedOptimizer(
    optimizer: Optimizer,
    named_parameters: Iterable[tuple[str, Tensor]] | None = None,
    compression: Compressor = Compression.none,
    backward_passes_per_step: int = 1,
    op: ReduceOp = ReduceOp.Average,
    gradient_predivide_factor: float = 1.0,
    num_groups: int = 0,
    groups: object = None,
    sparse_as_dense: bool = False,
    process_set: ProcessSet = global_process_set,
) -> Any:
    """Make an optimizer average its gradients across ranks, and return it.

    The optimizer is modified in place, so existing schedulers keep working. ``num_groups`` and ``groups`` have no
    effect: gradients are always reduced in the same buckets.
    """
    if not isinstance(optimizer, Optimizer):
        raise TypeError(f"DistributedOptimizer of a {type(optimizer).__name__}: want a torch.optim optimizer")
    if isinstance(optimizer, Distributed):
        raise ValueError("this optimizer is already distributed: wrap it once")
    if operations.reduction(op) not in (ReduceOp.Average, ReduceOp.Sum):
        raise ValueError(f"DistributedOptimizer with op={op.name}: want hvd.Average or Sum")
    if not gradient_predivide_factor > 0:
        raise ValueError(f"gradient_predivide_factor={gradient_predivide_factor}: want a positive number")

    def params() -> list[Tensor]:
        return [p for group in optimizer.param_groups for p in group["params"]]

    names, passes = _names(named_parameters, params()), _checked(backward_passes_per_step)
    sparse_only = isinstance(optimizer, torch.optim.SparseAdam)
    vars(optimizer)["_reducer"] = Reducer(
        params, Settings(names, compression, passes, op, gradient_predivide_factor, sparse_as_dense, process_set, sparse_only)
    )
    inner = optimizer.step
    vars(optimizer).pop("step", None)  # a scheduler's wrapper, which inner calls

    @functools.wraps(inner)  # keeps the attributes that torch set on it
    def step(self: Distributed, closure: Callable[[], Any] | None = None, **kwargs: Any) -> Any:
        return self._step(functools.partial(inner, **kwargs), closure)

    optimizer.__class__ = type(type(optimizer).__name__, (Distributed, type(optimizer)), {"step": step})
    job.steps.optimized |= process_set is global_process_set
    return optimizer


def broadcast_optimizer_state(optimizer: Optimizer, root_rank: int = 0, model: torch.nn.Module | None = None) -> None:
    """Broadcast the optimizer state and hyperparameters from ``root_rank``."""
    if blocking.skipped():
        return
    snapshot, root = Snapshot(), job.place.rank == root_rank
    if root:
        snapshot.take({"optimizer": optimizer.state_dict()})
    snapshot = snapshot.broadcast(root_rank)
    if not root:
        optimizer.load_state_dict(snapshot.values()["optimizer"])
