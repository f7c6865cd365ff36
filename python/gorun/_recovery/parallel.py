"""Bring DistributedDataParallel and FSDP2 back to the start of a step."""

from __future__ import annotations

import sys
import weakref
from collections.abc import Callable, Iterable
from typing import Any

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from gorun._patch import wrap
from gorun._recovery.setup import setup

_created: list[weakref.ref[Any]] = []  # the script's DDP models


def prepare() -> None:
    """Hook into the constructor of DDP. This is called before the script creates a model."""
    if name := _lister():
        wrap(DistributedDataParallel, name, _list_parameters)
        wrap(torch.nn.parallel.distributed, "_sync_module_states", _broadcast_weights)


def _lister() -> str | None:
    return next((name for name in ("_build_params_for_reducer", "_build_parameters_for_reducer") if hasattr(DistributedDataParallel, name)), None)


def _list_parameters(inner: Callable[..., Any], model: Any) -> Any:
    """List the parameters from last to first, which is about the order in which their gradients are computed.

    DDP rearranges its buckets after the first step, in the order that it has observed. A replacement has observed
    nothing, and the order of a sum must not change, so ``reset`` arranges the buckets in the order of this list.
    """
    _created.append(weakref.ref(model))
    parameters, sparse = inner(model)
    return (parameters, sparse) if model.find_unused_parameters else (parameters[::-1], sparse[::-1])


def _broadcast_weights(inner: Callable[..., None], *args: Any, **kwargs: Any) -> None:
    with setup.skipped():
        inner(*args, **kwargs)


def replicas() -> list[Any]:
    """Return the DDP models that the script has created."""
    return [model for reference in _created if (model := reference()) is not None]


def is_sharded(module: Any) -> bool:
    """Return whether ``fully_shard`` was applied to a module."""
    return isinstance(module, getattr(sys.modules.get("torch.distributed.fsdp"), "FSDPModule", ()))


def obstacle(modules: Iterable[Any]) -> str:
    """Return why these modules can't repeat an interrupted step, or an empty string if they can."""
    version = f"torch {torch.__version__}"
    if not hasattr(torch, "_foreach_copy_") or not hasattr(dist.Reducer, "_reset_state") or not _lister():
        return f"{version} is not supported (tested: 2.14 and 2.16)"
    for module in modules:
        if isinstance(module, DistributedDataParallel):
            if module.static_graph:
                return "DDP with static_graph=True is not supported"
            if any(state is not None and not isinstance(state, dist.ProcessGroup) for _, state in module._comm_hooks):
                return "the state of DDP's communication hook can't be copied"
        elif is_sharded(module) and not hasattr(module, "reset_iter_state"):
            return f"fully_shard in {version} is not supported (tested: 2.14 and 2.16)"
        elif type(module).__name__ in ("FullyShardedDataParallel", "DeepSpeedEngine"):
            return f"the state of a {type(module).__name__} can't be copied"
    return ""


def reset(modules: Iterable[Any]) -> None:
    """Discard what an interrupted step has left in the wrappers among ``modules``. All ranks must call this."""
    for module in modules:
        if isinstance(module, DistributedDataParallel) and hasattr(module, "reducer"):
            module.reducer._reset_state()
            module.reducer._push_all_rebuilt_params()
            module.reducer._rebuild_buckets()
        elif is_sharded(module) and module._get_fsdp_state()._is_root:
            module.reset_iter_state()
            _drop_unsharded_gradients(module._get_fsdp_state())


def _drop_unsharded_gradients(root: Any) -> None:
    """Discard gradients that were not yet reduced. ``reset_iter_state`` of torch 2.14 leaves them to be added to the next step's."""
    for p in (p for state in root._state_ctx.all_states for group in state._fsdp_param_groups for p in group.fsdp_params):
        if hasattr(p, "_unsharded_param"):
            p._unsharded_param.grad = None
        if p.unsharded_accumulated_grad is not None:
            p.unsharded_accumulated_grad = None
