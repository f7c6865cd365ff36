"""Elastic training for PyTorch models."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

import torch

from gorun._rank import objects
from gorun._rank.job import job
from gorun._rank.sets import global_process_set
from gorun.elastic import ObjectState, State, run
from gorun.torch._optimizer import Distributed
from gorun.torch._sampler import ElasticSampler

__all__ = ["ElasticSampler", "ObjectState", "State", "TorchState", "run"]

_RANDOM = "torch.random"  # key of the RNG state in a snapshot

# The state of each module, by module id. The hook itself holds no state, so that modules can be copied and pickled.
_watched: dict[int, TorchState] = {}


def _before_forward(module: torch.nn.Module, _: object) -> None:
    state = _watched.get(id(module))
    if state and module.training and torch.is_grad_enabled() and not job.forked:
        state._step_begins()


if hasattr(torch, "compiler"):
    _before_forward = torch.compiler.disable(_before_forward)


class TorchState(ObjectState):
    """State for models, optimizers, schedulers, samplers and counters that survives the loss of a rank.

    A snapshot is taken at the start of each step: at the first forward pass after all optimizers have stepped and a
    counter has changed. With ``every_step=False``, only ``commit`` takes a snapshot, as in Horovod.
    """

    def __init__(self, model: Any = None, optimizer: Any = None, *, every_step: bool = True, **kwargs: Any) -> None:
        self._every_step = every_step
        self._automatic = False  # a forward pass has been observed in this generation
        self._commits = 0
        self._position: list[Any] = []  # counters at the last snapshot
        self._applied: list[int] = []  # step count of each optimizer at the last snapshot
        self._common_seed: int | None = None  # the RNG seed, if all ranks share one
        self._random: torch.Tensor | None = None  # RNG state at the start of the last snapshot's step
        super().__init__(model=model, optimizer=optimizer, **kwargs)

    def commit(self) -> None:
        if not self._automatic:
            self._random = None
            return super().commit()
        # Recovery uses the next step's snapshot, because the loop counter may still refer to the completed step.
        self.save()
        self._commits += 1

    def check_host_updates(self) -> None:
        if not self._automatic:
            return self.commit()
        self._commits += 1

    def _members(self, kind: Any) -> list[Any]:
        return [value for name in self._names if isinstance(value := getattr(self, name), kind)]

    def _values(self) -> dict[str, Any]:
        return {**super()._values(), _RANDOM: (self._common_seed, self._random)}

    def _load(self, values: dict[str, Any], whose: str = "the saved state") -> None:
        self._common_seed, self._random = values.pop(_RANDOM, (None, None))
        super()._load(values, whose)

    def _recover(self) -> None:
        super()._recover()
        for optimizer in self._members(torch.optim.Optimizer):
            optimizer.zero_grad(set_to_none=True)  # discard the interrupted step's gradients

    def _share(self) -> None:
        super()._share()
        if len(set(objects.allgather_object(torch.initial_seed(), "the seed"))) == 1 and self._common_seed is None:
            self._common_seed = torch.initial_seed()

    @contextlib.contextmanager
    def _watch(self) -> Iterator[None]:
        optimizers = self._members(Distributed)
        seen = optimizers and all(o._reducer.settings.process_set is global_process_set for o in optimizers)
        with contextlib.ExitStack() as hooks:
            for module in self._members(torch.nn.Module) if seen and self._every_step and not self._extended() else ():
                if not isinstance(module, torch.jit.ScriptModule):
                    _watched[id(module)] = self
                    hooks.enter_context(module.register_forward_pre_hook(_before_forward))
            try:
                yield
            finally:
                _watched.clear()
                self._automatic = False

    def _step_begins(self) -> None:
        position = [self._commits, *self._members(int), *((s.epoch, s.processed_num) for s in self._members(ElasticSampler))]
        applied = [optimizer._applied for optimizer in self._members(Distributed)]
        alike = torch.initial_seed() == self._common_seed
        if not self._automatic:
            self._automatic = True
            if alike and self._random is not None:
                torch.set_rng_state(self._random)
        elif position == self._position or any(now == then for now, then in zip(applied, self._applied)):
            return
        self._position, self._applied = position, applied
        self._random = torch.get_rng_state() if alike else None
        assert self._held
        self._held.take(self._values())
        job.steps.end(self._held.table())
