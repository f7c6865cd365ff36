"""Checks gorun.keras on two ranks. Rank 1 is killed once."""

from __future__ import annotations

import os
import pathlib
import signal
from typing import Any

import keras
import numpy as np
from numpy.testing import assert_allclose, assert_array_equal, assert_raises_regex

import gorun.keras as hvd

X = np.random.default_rng(0).integers(5, size=16)
Y = np.random.default_rng(1).normal(size=(16, 1)).astype("float32")
attempts = 0


def network(optimizer: Any, start: float, one_hot: bool = False) -> Any:
    fill = keras.initializers.Constant(start + 0.5)
    table = (
        [keras.Input((5,)), keras.layers.Dense(1, use_bias=False, kernel_initializer=fill)]
        if one_hot
        else [keras.Input((), dtype="int32"), keras.layers.Embedding(5, 1, fill)]
    )
    model = keras.Sequential([*table, keras.layers.Dense(1, kernel_initializer=fill)])
    model.compile(optimizer, "mse")
    return model


def sgd() -> Any:
    return keras.optimizers.SGD(0.1, momentum=0.9, global_clipnorm=0.5)


def weights(model: Any) -> Any:
    return np.concatenate([w.ravel() for w in model.get_weights()])


def fit(model: Any, *callbacks: Any, skip: int = 0, epochs: int = 1) -> Any:
    own = slice(4 * skip + hvd.rank(), None, 2)
    return model.fit(X[own], Y[own], batch_size=2, epochs=epochs, shuffle=False, verbose=0, callbacks=list(callbacks)).history


@hvd.elastic.run
def train(state: hvd.elastic.KerasState) -> None:
    def kill(batch: int, logs: Any) -> None:
        if (hvd.rank(), state.epoch, batch) == (1, 1, 2) and not os.path.exists("killed"):
            pathlib.Path("killed").touch()
            os.kill(os.getpid(), signal.SIGKILL)

    global attempts
    attempts += 1
    callbacks = hvd.elastic.CommitStateCallback(state), hvd.elastic.UpdateBatchStateCallback(state), hvd.elastic.UpdateEpochStateCallback(state)
    while state.epoch < 2:
        fit(state.model, *callbacks, keras.callbacks.LambdaCallback(on_train_batch_begin=kill), skip=state.batch)


def same_as_one_rank(recovered: Any) -> None:
    # The reference has dense gradients, because Keras takes the norm of a sparse gradient without first adding up repeated rows.
    alone = network(sgd(), 0, one_hot=True)
    want = alone.fit(np.eye(5, dtype="float32")[X], Y, batch_size=4, epochs=2, shuffle=False, verbose=0).history

    path = f"{hvd.rank()}.keras"
    network(hvd.DistributedOptimizer(sgd()), hvd.rank()).save(path)
    model = hvd.load_model(path)
    got = fit(model, hvd.callbacks.BroadcastGlobalVariablesCallback(0), hvd.callbacks.MetricAverageCallback(), hvd.callbacks.ReportCallback(2), epochs=2)
    assert_allclose(got["loss"], want["loss"], atol=1e-5)
    assert_allclose(weights(model), weights(alone), atol=1e-5)
    assert_array_equal(weights(recovered), weights(model))
    assert_raises_regex(ValueError, "already distributed", hvd.DistributedOptimizer, model.optimizer)


def learning_rates(model: Any) -> None:
    rates = []
    note = keras.callbacks.LambdaCallback(on_train_batch_end=lambda batch, logs: rates.append(float(note.model.optimizer.learning_rate.numpy())))
    fit(model, hvd.callbacks.LearningRateWarmupCallback(0.08, 1), hvd.callbacks.LearningRateScheduleCallback(0.08, 0.25, start_epoch=2), note, epochs=3)
    assert_allclose(rates, [0.05, 0.06, 0.07] + 5 * [0.08] + 4 * [0.02], rtol=1e-6)


def overflow_on_one_rank() -> None:
    keras.config.set_dtype_policy("mixed_float16")
    model = network(hvd.DistributedOptimizer("sgd", compression=hvd.Compression.fp16), 0)
    before = weights(model)
    model.train_on_batch(X[:2], np.full((2, 1), 1e4 if hvd.rank() else 0.3, "float32"))
    assert_array_equal(weights(model), before)
    model.train_on_batch(X[:2], np.full((2, 1), 0.4 if hvd.rank() else 0.3, "float32"))
    assert (weights(model) != before).any()
    assert_array_equal(*hvd.allgather_object(weights(model)))


hvd.init()
state = hvd.elastic.KerasState(network(hvd.DistributedOptimizer(sgd()), hvd.rank()), epoch=0, batch=0)
train(state)
same_as_one_rank(state.model)
learning_rates(state.model)
overflow_on_one_rank()
print(f"passed after {attempts} attempts")
