"""An optimizer that averages gradients over the ranks."""

from __future__ import annotations

import enum
from collections.abc import Iterable, Sequence
from typing import Any

import keras

from gorun._rank.operations import reduction
from gorun.keras._backend import dense, reduce_gradients
from gorun.numpy import ProcessSet, ReduceOp, global_process_set


class Compression(enum.Enum):
    """The dtype to which gradients are cast for the all-reduce."""

    none = None
    fp16 = "float16"
    bf16 = "bfloat16"


def DistributedOptimizer(
    optimizer: Any,
    name: str | None = None,
    *,
    compression: Compression = Compression.none,
    op: ReduceOp = ReduceOp.Average,
    process_set: ProcessSet = global_process_set,
    backward_passes_per_step: int = 1,
    average_aggregated_gradients: bool = False,
    sparse_as_dense: bool = True,
) -> Any:
    """Make an optimizer average gradients across ranks before it clips and applies them, and return it.

    The optimizer keeps its class, so that a saved model loads without gorun. Horovod's ``name``,
    ``average_aggregated_gradients`` and ``sparse_as_dense`` have no effect.
    """
    if backward_passes_per_step != 1:
        raise ValueError(f"backward_passes_per_step: give the Keras optimizer gradient_accumulation_steps={backward_passes_per_step} instead")
    optimizer = keras.optimizers.get(optimizer)
    if "apply" in vars(optimizer):
        raise ValueError(f"the optimizer {optimizer.name} is already distributed: call DistributedOptimizer once")
    # Loss scaling must see averaged gradients, so that all ranks skip the same steps. Otherwise compile would add it outside our
    # wrapper.
    if keras.config.dtype_policy().name == "mixed_float16" and not isinstance(optimizer, keras.optimizers.LossScaleOptimizer):
        optimizer = keras.optimizers.LossScaleOptimizer(optimizer)
    _distribute(optimizer, compression, reduction(op), process_set)
    return optimizer


def _distribute(optimizer: Any, compression: Compression, op: ReduceOp, process_set: ProcessSet) -> None:
    def reduced(grads: Sequence[Any]) -> list[Any]:
        sent = [keras.ops.cast(dense(g), compression.value or g.dtype) for g in grads if g is not None]
        received = iter(reduce_gradients(sent, op, process_set) if sent else ())
        return [None if g is None else keras.ops.cast(next(received), g.dtype) for g in grads]

    def apply(grads: Sequence[Any], trainable_variables: Any = None) -> Any:
        return type(optimizer).apply(optimizer, reduced(grads), trainable_variables)

    def stateless_apply(optimizer_variables: Any, grads: Sequence[Any], trainable_variables: Any) -> Any:
        return type(optimizer).stateless_apply(optimizer, optimizer_variables, reduced(grads), trainable_variables)

    optimizer.apply = apply
    if isinstance(optimizer, keras.optimizers.LossScaleOptimizer):  # in other optimizers, stateless_apply calls apply
        optimizer.stateless_apply = stateless_apply


def load_model(
    filepath: Any,
    custom_optimizers: Iterable[type] | None = None,
    custom_objects: dict[str, Any] | None = None,
    compression: Compression = Compression.none,
) -> Any:
    """Load a saved model, and make its optimizer distributed."""
    objects = {**{kind.__name__: kind for kind in custom_optimizers or ()}, **(custom_objects or {})}
    model = keras.saving.load_model(filepath, custom_objects=objects)
    if getattr(model, "optimizer", None) is not None:
        _distribute(model.optimizer, compression, ReduceOp.Average, global_process_set)
    return model
