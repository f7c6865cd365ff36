"""Horovod's callbacks for ``model.fit``. Every rank needs the same ones, in the same order."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Optional

import keras
import numpy as np

from gorun import numpy as host
from gorun.keras._backend import broadcast_variables, eager, optimizer_variables

__all__ = ["BroadcastGlobalVariablesCallback", "LearningRateScheduleCallback", "LearningRateWarmupCallback", "MetricAverageCallback", "ReportCallback"]

Logs = Optional[dict[str, Any]]


class BroadcastGlobalVariablesCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Broadcasts the weights and optimizer state from ``root_rank`` when training begins."""

    def __init__(self, root_rank: int = 0, device: str = "", process_set: host.ProcessSet = host.global_process_set) -> None:
        super().__init__()
        self._root, self._process_set = root_rank, process_set
        self._first_batch = True

    @eager
    def on_train_begin(self, logs: Logs = None) -> None:
        self._first_batch = True
        if all(host.allgather_object(self.model.built, process_set=self._process_set)):
            self._broadcast()

    def on_train_batch_end(self, batch: int, logs: Logs = None) -> None:
        if self._first_batch:  # the first batch may have created weights
            self._first_batch = False
            self._broadcast()

    def _broadcast(self) -> None:
        broadcast_variables(self.model.weights + optimizer_variables(self.model.optimizer, self.model), self._root, self._process_set)


class MetricAverageCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Averages each epoch's metrics over the ranks. Put it before callbacks that read them, such as ``EarlyStopping``."""

    def __init__(self, device: str = "") -> None:
        super().__init__()

    @eager
    def on_epoch_end(self, epoch: int, logs: Logs = None) -> None:
        logs = logs or {}
        for name in sorted(logs):
            value = np.asarray(keras.ops.convert_to_numpy(logs[name]) if keras.ops.is_tensor(logs[name]) else logs[name])
            if value.dtype.kind in "iuf":
                mean = host.allreduce(value.astype("float64"), name=name)
                logs[name] = mean if mean.ndim else float(mean)


class ReportCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Reports each batch for gorun's progress line and ``--metrics``. The loss is Keras's running mean over the epoch."""

    def __init__(self, batch_size: int = 0) -> None:
        super().__init__()
        self._batch_size = batch_size

    @eager
    def on_train_batch_end(self, batch: int, logs: Logs = None) -> None:
        host.report(loss=(logs or {}).get("loss"), samples=self._batch_size)


class LearningRateScheduleCallback(keras.callbacks.Callback):  # type: ignore[misc]
    """Sets the learning rate to ``initial_lr * multiplier(epoch)`` for ``start_epoch <= epoch < end_epoch``.

    If ``staircase`` is false, the rate changes with each batch, and ``multiplier`` receives fractional epochs.
    ``momentum_correction`` rescales SGD's velocity along with the rate (Goyal et al., 2017, section 3).
    """

    def __init__(
        self,
        initial_lr: float,
        multiplier: float | Callable[[float], float],
        start_epoch: int = 0,
        end_epoch: float | None = None,
        staircase: bool = True,
        momentum_correction: bool = True,
        steps_per_epoch: int | None = None,
    ) -> None:
        super().__init__()
        self._rate, self._multiplier = initial_lr, multiplier
        self._start, self._end = start_epoch, float("inf") if end_epoch is None else end_epoch
        self._smooth = callable(multiplier) and not staircase
        self._corrects, self._steps = momentum_correction, steps_per_epoch
        self._epoch = 0

    def on_epoch_begin(self, epoch: int, logs: Logs = None) -> None:
        self._epoch = epoch

    def on_train_batch_begin(self, batch: int, logs: Logs = None) -> None:
        if self._start <= self._epoch < self._end and (self._smooth or batch == 0):
            at = self._epoch + batch / self._batches() if self._smooth else self._epoch
            self._set(self._rate * (self._multiplier(at) if callable(self._multiplier) else self._multiplier))

    def on_epoch_end(self, epoch: int, logs: Logs = None) -> None:
        if logs is not None:
            logs["lr"] = self._get()

    def _batches(self) -> int:
        if batches := self._steps or self.params["steps"]:
            return int(batches)
        raise ValueError(f"{type(self).__name__} cannot determine the length of an epoch: pass steps_per_epoch")

    def _get(self) -> float:
        return float(keras.ops.convert_to_numpy(self.model.optimizer.learning_rate))

    def _set(self, rate: float) -> None:
        optimizer, before = getattr(self.model.optimizer, "inner_optimizer", self.model.optimizer), self._get()
        optimizer.learning_rate = rate
        if self._corrects and before and isinstance(optimizer, keras.optimizers.SGD) and optimizer.built and optimizer.momentum:
            for velocity in optimizer.momentums:
                velocity.assign(velocity * (rate / before))


class LearningRateWarmupCallback(LearningRateScheduleCallback):
    """Raises the learning rate linearly from ``initial_lr / size()`` to ``initial_lr`` (Goyal et al., 2017, section 2.2)."""

    def __init__(
        self, initial_lr: float, warmup_epochs: float = 5, momentum_correction: bool = True, steps_per_epoch: int | None = None, verbose: int = 0
    ) -> None:
        super().__init__(initial_lr, self._ramp, 0, warmup_epochs, False, momentum_correction, steps_per_epoch)
        self._verbose = verbose

    def _ramp(self, epoch: float) -> float:
        done = min((epoch + 1 / self._batches()) / self._end, 1)
        return done + (1 - done) / host.size()

    def on_epoch_end(self, epoch: int, logs: Logs = None) -> None:
        super().on_epoch_end(epoch, logs)
        if self._verbose and host.rank() == 0 and epoch < self._end <= epoch + 1:
            print(f"epoch {epoch + 1}: the learning rate has warmed up to {self._get():g}")
