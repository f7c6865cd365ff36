"""Elastic training for Keras programs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

import keras

from gorun import _callback, elastic
from gorun.keras._backend import eager, optimizer_variables
from gorun.keras.callbacks import Logs

__all__ = ["CommitStateCallback", "KerasState", "UpdateBatchStateCallback", "UpdateEpochStateCallback", "run"]

T = TypeVar("T")


def run(func: Callable[..., T]) -> Callable[..., T]:
    """Decorate a training function, whose first argument is a ``KerasState``, to survive changes in the set of ranks."""
    if keras.backend.backend() == "jax":
        import gorun.jax

        return gorun.jax.elastic.run(func)
    return elastic.run(_callback.unwrapped()(func))


class _Variables:
    """Adapts a list of variables so that a state can restore them in place."""

    def __init__(self, variables: list[Any]) -> None:
        self._variables = variables

    def state_dict(self) -> list[Any]:
        return [keras.ops.convert_to_numpy(variable) for variable in self._variables]

    def load_state_dict(self, values: list[Any]) -> None:
        if len(values) != len(self._variables):
            raise ValueError(f"{len(values)} variables, want {len(self._variables)}")
        for variable, value in zip(self._variables, values):
            variable.assign(value)


class KerasState(elastic.ObjectState):
    """State that holds the variables of a model and its optimizer. Other keyword arguments become attributes."""

    def __init__(self, model: Any, optimizer: Any = None, **kwargs: Any) -> None:
        self.model, self.optimizer = model, optimizer or getattr(model, "optimizer", None)
        if not model.built:
            raise ValueError(f"the model {model.name} has no weights yet: start it with keras.Input, or call it on a batch first")
        if self.optimizer is None:
            raise ValueError(f"the model {model.name} has no optimizer: compile it first, or give KerasState the optimizer")
        super().__init__(model_variables=_Variables(model.variables), optimizer_variables=_Variables(optimizer_variables(self.optimizer, model)), **kwargs)

    @eager
    def commit(self) -> None:
        """Save the state as the recovery point. All ranks must call this."""
        if keras.backend.backend() == "jax":  # during fit, JAX holds the values outside the variables
            self.model.jax_state_sync()
        super().commit()


class CommitStateCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Commits the state after every ``batches_per_commit`` batches, and between epochs."""

    def __init__(self, state: KerasState, batches_per_commit: int = 1) -> None:
        super().__init__()
        if batches_per_commit < 1:
            raise ValueError(f"batches_per_commit={batches_per_commit}: want at least 1")
        self._state, self._interval = state, batches_per_commit
        self._pending = 0

    def on_train_begin(self, logs: Logs = None) -> None:
        self._pending = 0  # surviving and new ranks must commit together

    def on_train_batch_begin(self, batch: int, logs: Logs = None) -> None:
        # By now all other callbacks have updated the state, whatever their order.
        if self._pending >= (self._interval if batch else 1):
            self._commit()
        self._pending += 1

    def on_train_end(self, logs: Logs = None) -> None:
        if self._pending:
            self._commit()

    def _commit(self) -> None:
        self._pending = 0
        self._state.commit()


class UpdateEpochStateCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Counts finished epochs in ``state.epoch``, for ``fit(initial_epoch=state.epoch)``."""

    def __init__(self, state: KerasState) -> None:
        super().__init__()
        self._state = state

    def on_epoch_end(self, epoch: int, logs: Logs = None) -> None:
        self._state.epoch += 1


class UpdateBatchStateCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Counts the finished batches of an epoch in ``state.batch``, so that a program can skip their data."""

    def __init__(self, state: KerasState) -> None:
        super().__init__()
        self._state = state
        self._skipped = 0

    def on_epoch_begin(self, epoch: int, logs: Logs = None) -> None:
        self._skipped = self._state.batch

    def on_train_batch_end(self, batch: int, logs: Logs = None) -> None:
        self._state.batch = self._skipped + batch + 1

    def on_epoch_end(self, epoch: int, logs: Logs = None) -> None:
        self._state.batch = 0
