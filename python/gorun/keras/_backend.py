"""Adapt the tensors of each Keras backend to the collectives."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any, TypeVar

import keras

from gorun import _callback
from gorun import numpy as host
from gorun._rank.blocking import skipped

F = TypeVar("F", bound=Callable[..., Any])


def eager(function: F) -> F:
    """Wrap a function to first wait for the collectives of training steps that are still running."""
    if keras.backend.backend() != "jax":
        return function
    from gorun.jax import _host

    return _host.eager(function)


def reduce_gradients(gradients: list[Any], op: host.ReduceOp, process_set: host.ProcessSet) -> list[Any]:
    """Reduce dense tensors from inside a training step, which may be compiled."""
    if keras.backend.backend() == "jax":
        from gorun.jax import allreduce

        return list(allreduce(gradients, op=op, name="gradients", process_set=process_set))

    def run(*arrays: Any) -> list[Any]:
        return [host.allreduce(x, name=f"gradients[{i}]", op=op, process_set=process_set) for i, x in enumerate(arrays)]

    if keras.backend.backend() != "tensorflow":
        return run(*gradients)
    import tensorflow as tf

    reduced = tf.numpy_function(_callback.recorded()(run), gradients, [g.dtype for g in gradients], stateful=True)
    return [tf.ensure_shape(x, g.shape) for x, g in zip(tf.nest.flatten(reduced), gradients)]


def dense(gradient: Any) -> Any:
    """Return a gradient as a dense tensor. TensorFlow produces sparse gradients for embeddings."""
    if keras.backend.backend() != "tensorflow":
        return gradient
    import tensorflow as tf

    return tf.convert_to_tensor(gradient)


def optimizer_variables(optimizer: Any, model: Any) -> list[Any]:
    """Return an optimizer's variables, creating them now instead of in the first step if necessary."""
    if optimizer is None:
        return []
    if not optimizer.built:
        optimizer.build(model.trainable_variables)
    return list(optimizer.variables)


@eager
def broadcast_variables(variables: Iterable[Any], root_rank: int = 0, process_set: host.ProcessSet = host.global_process_set) -> None:
    """Broadcast the values of ``variables`` from ``root_rank``, in place."""
    if not skipped():
        for i, variable in enumerate(variables):
            variable.assign(host.broadcast(keras.ops.convert_to_numpy(variable), root_rank, f"variables[{i}]", process_set))
