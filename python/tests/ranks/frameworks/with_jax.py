"""Checks gorun.jax on two ranks. Rank 1 is killed once."""

from __future__ import annotations

import os
import pathlib
import signal
from typing import Any

import jax
import jax.numpy as jnp
import numpy as np
import optax
from numpy.testing import assert_allclose, assert_array_equal, assert_raises_regex

import gorun.jax as hvd

BATCHES = np.random.default_rng(0).normal(size=(6, 4, 3)).astype("float32")
attempts = 0


def compiled(optimizer: Any) -> Any:
    def step(w: Any, moments: Any, x: Any) -> Any:
        updates, moments = optimizer.update(jax.grad(lambda w: ((x @ w - 1) ** 2).mean())(w), moments)
        return w + updates, moments

    return jax.jit(step, donate_argnums=0)


def recovery() -> None:
    adam = optax.adam(0.1)
    together, alone = compiled(hvd.DistributedOptimizer(adam)), compiled(adam)

    @hvd.elastic.run
    def train(state: hvd.elastic.JaxState) -> None:
        global attempts
        attempts += 1
        for x in BATCHES[state.batch :]:
            if (hvd.rank(), state.batch) == (1, 2) and not os.path.exists("killed"):
                pathlib.Path("killed").touch()
                os.kill(os.getpid(), signal.SIGKILL)
            state.w, state.moments = together(state.w, state.moments, x[hvd.rank() :: 2])
            state.batch += 1
            if state.batch % 2 == 0:  # so that another step follows the failed one
                state.commit()

    def undisturbed(step: Any, batches: Any) -> Any:
        w, moments = jnp.zeros(3), adam.init(jnp.zeros(3))
        for x in batches:
            w, moments = step(w, moments, x)
        return w

    w = hvd.broadcast_parameters(np.full(3, hvd.rank(), "float32"))
    state = hvd.elastic.JaxState(w=w, moments=adam.init(w), key=jax.random.key(hvd.rank()), batch=0)
    train(state)
    assert_array_equal(state.w, undisturbed(together, BATCHES[:, hvd.rank() :: 2]))
    assert_allclose(state.w, undisturbed(alone, BATCHES), atol=1e-5)
    assert_array_equal(jax.random.key_data(state.key), [0, 0])


def pytrees() -> None:
    def collectives(tree: Any) -> Any:
        return hvd.allreduce(tree, op=hvd.Sum), hvd.allgather(tree), hvd.broadcast(tree, 1)

    own = hvd.rank() + 1
    tree = {"half": np.full((1, 2), own, jnp.bfloat16), "rest": (own, None, np.full(1 << 20, own, "float32"))}
    for total, gathered, last in collectives(tree), jax.jit(collectives)(tree):
        assert (total["half"].dtype, total["half"].tolist(), total["rest"][:2]) == (jnp.bfloat16, [[3, 3]], (3, None)), total
        assert (gathered["half"].tolist(), gathered["rest"][0].tolist()) == ([[1, 1], [2, 2]], [1, 2]), gathered
        assert_array_equal(last["rest"][2], 2)
    assert_array_equal(hvd.allgather(np.full(own, own)), [1, 2, 2])
    assert_array_equal(jax.random.key_data(hvd.broadcast(jax.random.key(own))), [0, 1])


def order() -> None:
    """Collectives of constants with unused results run on each call, and before those that follow."""
    twice = jax.jit(lambda: jax.lax.fori_loop(0, 2, lambda _, x: (hvd.allreduce(1.0), x)[1], 0))
    for _ in range(3):
        if hvd.rank() == 0:
            twice()
        else:
            assert [hvd.allreduce(3.0), hvd.allreduce(5.0)] == [2, 3]
        assert hvd.allgather_object(hvd.rank()) == [0, 1]
    assert_raises_regex(TypeError, "call it outside jax.jit", jax.jit(hvd.barrier))


hvd.init()
recovery()
pytrees()
order()
print(f"passed after {attempts} attempts")
