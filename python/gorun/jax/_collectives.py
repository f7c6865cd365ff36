"""Collectives on pytrees, inside and outside ``jax.jit``."""

from __future__ import annotations

from typing import Any

import jax

from gorun import numpy as host
from gorun._rank.blocking import skipped
from gorun.jax._host import each, tracing
from gorun.numpy import ProcessSet, ReduceOp, global_process_set


def allreduce(tree: Any, *, op: ReduceOp = ReduceOp.Average, name: str | None = None, process_set: ProcessSet = global_process_set) -> Any:
    """Return the average of each leaf across ranks, or the reduction specified by ``op``."""
    return each(lambda x, label: host.allreduce(x, name=label, op=op, process_set=process_set), tree, name)


def allgather(tree: Any, *, name: str | None = None, process_set: ProcessSet = global_process_set) -> Any:
    """Concatenate each leaf across ranks along its first axis. Inside ``jit``, that axis must be the same on all ranks."""
    compiled = tracing()

    def gather(x: Any, label: str) -> Any:
        # Ranks compare names, so putting the shape in the name turns a difference in rows into an ordinary mismatch error.
        return host.allgather(x, f"{label} (inside jit, shape {x.shape})".lstrip() if compiled else label, process_set)

    return each(gather, tree, name, lambda shape: (len(process_set.ranks) * (shape[0] if shape else 1), *shape[1:]))


def broadcast(tree: Any, root_rank: int = 0, *, name: str | None = None, process_set: ProcessSet = global_process_set) -> Any:
    """Return the pytree of ``root_rank``, which may contain PRNG keys."""
    plain = jax.tree_util.tree_map(lambda x: jax.random.key_data(x) if _is_key(x) else x, tree)
    received = each(lambda x, label: host.broadcast(x, root_rank, label, process_set), plain, name)
    return jax.tree_util.tree_map(lambda x, own: jax.random.wrap_key_data(x, impl=jax.random.key_impl(own)) if _is_key(own) else x, received, tree)


def _is_key(x: Any) -> bool:
    return isinstance(x, jax.Array) and jax.dtypes.issubdtype(x.dtype, jax.dtypes.prng_key)


def broadcast_parameters(params: Any, root_rank: int = 0) -> Any:
    """Return the initial parameters of ``root_rank``. A rank that joins late keeps its own until ``elastic.run``."""
    return params if skipped() else broadcast(params, root_rank)


def DistributedOptimizer(optimizer: Any, *, op: ReduceOp = ReduceOp.Average, process_set: ProcessSet = global_process_set) -> Any:
    """Wrap an Optax optimizer so that it first averages gradients across ranks. Its state is unchanged."""
    if not hasattr(optimizer, "update") or not hasattr(optimizer, "_replace"):
        raise TypeError(f"DistributedOptimizer of a {type(optimizer).__name__}: want an Optax optimizer, or call hvd.allreduce on the gradients")

    def update(updates: Any, *args: Any, **kwargs: Any) -> Any:
        return optimizer.update(allreduce(updates, op=op, name="gradients", process_set=process_set), *args, **kwargs)

    return optimizer._replace(update=update)
