"""The training state of a rank: its models, optimizers and other stateful objects."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from typing import Any

import numpy
import torch
from torch import Tensor
from torch.nn import Module
from torch.nn.parallel import DistributedDataParallel
from torch.optim import Optimizer

from gorun._rank import blocking
from gorun._rank.binding import UsageError
from gorun._rank.job import job
from gorun._recovery import parallel, values
from gorun._recovery.packed import Packer, Tensors, dtensor_class, is_dense


def _unique(items: Iterable[Any]) -> list[Any]:
    return list({id(item): item for item in items}.values())


def _unwrapped(value: Any) -> Any:
    """Return the model inside DDP and ``torch.compile``. Return other values as they are."""
    if isinstance(value, DistributedDataParallel):
        return _unwrapped(value.module)
    return _unwrapped(value._orig_mod) if isinstance(value, Module) and hasattr(value, "_orig_mod") else value


def _local(t: Tensor) -> Tensor:
    return t.to_local() if isinstance(t, dtensor_class()) else t


class _Weights:
    """A list of parameters."""

    def __init__(self, parameters: list[Tensor]) -> None:
        self._parameters = parameters

    def state_dict(self) -> Tensors:
        return Tensors(self._parameters)

    def load_state_dict(self, saved: list[Tensor]) -> None:
        if [p.shape for p in self._parameters] != [t.shape for t in saved]:
            raise ValueError("the parameters have other shapes")
        for p, value in zip(self._parameters, saved):
            _local(p).copy_(_local(value))


class _Optimizer:
    """An optimizer, with the tensors of its state in one list."""

    def __init__(self, optimizer: Optimizer) -> None:
        self._optimizer = optimizer

    def state_dict(self) -> tuple[dict[str, Any], Any]:
        saved = self._optimizer.state_dict()
        states = saved.get("state", {})
        tensors = [value for state in states.values() for value in state.values()]
        if not tensors or not all(map(is_dense, tensors)):
            return saved, None
        return {**saved, "state": {index: tuple(state) for index, state in states.items()}}, Tensors(tensors)

    def load_state_dict(self, saved: tuple[dict[str, Any], Any]) -> None:
        rest, tensors = saved
        if tensors:
            remaining = iter(tensors)
            rest["state"] = {index: {name: next(remaining) for name in names} for index, names in rest["state"].items()}
        self._optimizer.load_state_dict(rest)


class _Modules:
    """What modules have besides the values of their parameters. It may differ between ranks."""

    def __init__(self, modules: list[Module], parameters: list[Tensor]) -> None:
        self._modules, self._parameters = modules, parameters
        self._buffered = [m for m in modules if m._buffers]
        self._replicas = [m for m in modules if isinstance(m, DistributedDataParallel)]
        self._metrics = [m for m in modules if isinstance(m, getattr(sys.modules.get("torchmetrics"), "Metric", ()))]
        self._extended = [m for m in modules if type(m).get_extra_state is not Module.get_extra_state]

    def state_dict(self) -> dict[str, Any]:
        return {
            "training": [m.training for m in self._modules],
            "buffers": [m._buffers for m in self._buffered],
            "trained": [p.requires_grad for p in self._parameters],
            "has_gradient": [p.grad is not None for p in self._parameters],
            "syncs": [(m.require_forward_param_sync, m.require_backward_grad_sync) for m in self._replicas],
            "metrics": [{**m.metric_state, "_update_count": m.update_count} for m in self._metrics],
            "extra": [m.get_extra_state() for m in self._extended],
        }

    def load_state_dict(self, saved: dict[str, Any]) -> None:
        for m, training in zip(self._modules, saved["training"]):
            m.training = training
        for m, buffers in zip(self._buffered, saved["buffers"]):
            for name, value in buffers.items():
                own = m._buffers.get(name)
                if own is None or value is None or (own.shape, own.dtype) != (value.shape, value.dtype) or own.is_inference():
                    m._buffers[name] = value
                elif not torch.equal(own, value):  # a constant may be an expanded view, which can't be written
                    own.copy_(value)
        for p, trained, has_gradient in zip(self._parameters, saved["trained"], saved["has_gradient"]):
            p.requires_grad_(trained)
            p.grad = torch.zeros_like(p) if has_gradient else None
        for m, syncs in zip(self._replicas, saved["syncs"]):
            m.require_forward_param_sync, m.require_backward_grad_sync = syncs
        for m, metric in zip(self._metrics, saved["metrics"]):
            m.reset()
            vars(m).update(metric)
        for m, extra in zip(self._extended, saved["extra"]):
            m.set_extra_state(extra)


class _Scaler:
    """A gradient scaler, which remembers the stage of a step that each optimizer is in."""

    def __init__(self, scaler: Any) -> None:
        self._scaler, self.state_dict = scaler, scaler.state_dict

    def load_state_dict(self, saved: dict[str, Any]) -> None:
        self._scaler.load_state_dict(saved)
        getattr(self._scaler, "_per_optimizer_states", {}).clear()


class _Accelerator:
    """accelerate's count of accumulated batches."""

    def __init__(self, accelerator: Any) -> None:
        self._accelerator = accelerator

    def state_dict(self) -> tuple[int, bool]:
        return self._accelerator.step, self._accelerator.sync_gradients

    def load_state_dict(self, saved: tuple[int, bool]) -> None:
        self._accelerator.step, self._accelerator.sync_gradients = saved


class _Contents:
    """A container or an array, which is restored in place."""

    def __init__(self, value: Any) -> None:
        self._value = value

    def state_dict(self) -> Any:
        return self._value

    def load_state_dict(self, saved: Any) -> None:
        values.overwrite(self._value, saved)


def is_accelerator(value: Any) -> bool:
    return isinstance(value, getattr(sys.modules.get("accelerate"), "Accelerator", ()))


def is_scaler(value: Any) -> bool:
    return isinstance(value, getattr(torch.amp, "GradScaler", ()))


class State:
    """Divides the given objects into what DDP keeps the same on all ranks, and what is private to this rank.

    Objects with ``state_dict`` and ``load_state_dict`` may be added to ``replicated`` and ``private``.
    """

    def __init__(self, given: Mapping[str, Any]) -> None:
        given = dict(given)
        self._accelerators = [value for value in given.values() if is_accelerator(value)]
        given.update({f"the scaler of accelerator {i}": a.scaler for i, a in enumerate(self._accelerators) if a.scaler})
        named = {id(_unwrapped(value)): (name, _unwrapped(value)) for name, value in reversed(given.items()) if value is not None}
        roots = _unique([*(value for value in given.values() if isinstance(value, Module)), *parallel.replicas()])
        self.modules = _unique(module for root in roots for module in root.modules())
        for module in filter(parallel.is_sharded, self.modules):
            module.reshard()  # an evaluation leaves the unsharded parameters registered
        self.optimizers = _unique(getattr(value, "optimizer", value) for value in given.values() if isinstance(value, Optimizer))
        trained = [p for optimizer in self.optimizers for group in optimizer.param_groups for p in group["params"]]
        parameters = _unique([*(p for root in roots for p in root.parameters()), *trained])
        self.meshes = _unique(p.device_mesh for p in parameters if isinstance(p, dtensor_class()))

        same = {id(p) for m in parallel.replicas() if m.process_group.size() == torch.distributed.get_world_size() for p in m._module_parameters}
        # PEFT never changes the base model. Elsewhere a parameter without gradients may be a moving average.
        constant = {id(p) for m in self.modules if "peft_config" in vars(m) for p in m.parameters() if not p.requires_grad}
        self._constant = [p for p in parameters if id(p) in constant and id(p) in same]
        changing = [p for p in parameters if id(p) not in constant]
        self.replicated: dict[str, Any] = {"the weights": _Weights([p for p in changing if id(p) in same])}
        self.private: dict[str, Any] = {"the weights": _Weights([p for p in changing if id(p) not in same]), "the modules": _Modules(self.modules, changing)}
        for i, optimizer in enumerate(self.optimizers):
            is_same = all(id(p) in same for group in optimizer.param_groups for p in group["params"])
            (self.replicated if is_same else self.private)[f"optimizer {i + 1} ({type(optimizer).__name__})"] = _Optimizer(optimizer)
        for name, value in named.values():
            if (stateful := _stateful(name, value)) is not None:
                self.private[name] = stateful

    def check(self) -> None:
        """Raise UsageError if something can't be copied."""
        packer = Packer(self.meshes)
        for name, stateful in [*self.replicated.items(), *self.private.items()]:
            try:
                with torch.no_grad():
                    packer.pack(stateful.state_dict())
            except Exception as error:  # raised by other people's code
                raise UsageError(f"{name} can't be copied: {' '.join(str(error).split())}") from None

    def reset(self) -> None:
        """Discard what an interrupted step has left behind. All ranks must call this."""
        parallel.reset(self.modules)
        for accelerator in self._accelerators:
            accelerator.gradient_state.dataloader_references = [None]

    def share_constants(self, root: int) -> None:
        """Copy the parameters that no snapshot has from ``root``, in case a replacement initialized some at random."""
        for p in self._constant:
            blocking.broadcast_(p.data, root, "a frozen parameter")

    def fingerprint(self) -> list[float]:
        """Return a sample of the parameters that no snapshot has."""
        return [p.data.flatten()[0].item() for p in self._constant if p.numel()]


def save(objects: Mapping[str, Any]) -> dict[str, Any]:
    """Return the state of each object. Tensors are not copied."""
    with torch.no_grad():
        return {name: stateful.state_dict() for name, stateful in objects.items()}


def load(objects: Mapping[str, Any], saved: Mapping[str, Any]) -> None:
    """Undo the changes since ``save``."""
    if differing := sorted(objects.keys() ^ saved.keys()):
        raise UsageError(f"only one of this script and the saved state has {differing[0]}: resume with the script that saved it")
    for name, stateful in objects.items():
        try:
            with torch.no_grad():
                stateful.load_state_dict(saved[name])
        except (RuntimeError, ValueError) as error:
            raise UsageError(f"{name} of rank {job.place.rank} can't be restored: {' '.join(str(error).split())}: resume with the same model") from None


def _stateful(name: str, value: Any) -> Any:
    """Return an object that saves and loads ``value``, or None if ``State`` covers it otherwise."""
    if isinstance(value, Module):
        return values.attributes(value, name) if any(map(values.is_users_class, type(value).__mro__)) else None
    if isinstance(value, Optimizer):
        return None
    if is_scaler(value):
        return _Scaler(value)
    if is_accelerator(value):
        return _Accelerator(value)
    if hasattr(value, "state_dict") and hasattr(value, "load_state_dict"):
        return value
    if isinstance(value, (list, dict, set, Tensor, numpy.ndarray)):
        return _Contents(value)
    if values.is_users_class(type(value)) and hasattr(value, "__dict__"):
        return values.attributes(value, name)
    raise UsageError(f"{name} can't be copied: give it state_dict and load_state_dict methods, or leave it out")
