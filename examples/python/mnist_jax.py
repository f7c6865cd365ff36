"""Fault-tolerant MNIST training with JAX and Optax: gorun -np 2 --spares 1 examples/python/mnist_jax.py."""

from __future__ import annotations

import argparse
import pathlib
from typing import Any

import jax
import mnist_arrays
import numpy as np
import optax

import gorun.jax as hvd

BATCH = 120  # global batch size, across all ranks
optimizer = hvd.DistributedOptimizer(optax.sgd(0.1, momentum=0.9), op=hvd.Sum)


def predict(params: Any, images: Any) -> Any:
    return jax.nn.relu(images @ params["w1"] + params["b1"]) @ params["w2"] + params["b2"]


@jax.jit  # type: ignore[misc]
def step(params: Any, momentum: Any, images: Any, labels: Any) -> Any:
    def share(params: Any) -> Any:
        """Returns this rank's contribution to the global batch loss, and its local mean loss."""
        losses = optax.softmax_cross_entropy_with_integer_labels(predict(params, images), labels)
        return losses.sum() / BATCH, losses.mean()

    gradients, loss = jax.grad(share, has_aux=True)(params)
    updates, momentum = optimizer.update(gradients, momentum)
    return optax.apply_updates(params, updates), momentum, loss


@hvd.elastic.run
def train(state: hvd.elastic.JaxState, images: Any, labels: Any, epochs: int) -> None:
    while state.epoch < epochs:
        batches = np.random.default_rng(state.epoch).permutation(len(images)).reshape(-1, BATCH)
        for batch in batches[state.batch :]:
            own = batch[hvd.rank() :: hvd.size()]
            state.params, state.momentum, loss = step(state.params, state.momentum, images[own], labels[own])
            state.batch += 1
            hvd.report(loss=loss, samples=len(own), steps=epochs * len(batches))
            state.commit()
        state.epoch, state.batch = state.epoch + 1, 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data", type=pathlib.Path, help="directory with the four MNIST .gz files")
    parser.add_argument("--epochs", type=int, default=3)
    options = parser.parse_args()
    data = options.data or mnist_arrays.folder()

    hvd.init()
    random = np.random.default_rng(1)
    params = jax.device_put({"w1": random.normal(0, 0.05, (784, 128)), "b1": np.zeros(128), "w2": random.normal(0, 0.1, (128, 10)), "b2": np.zeros(10)})
    state = hvd.elastic.JaxState(params=params, momentum=optimizer.init(params), epoch=0, batch=0)
    train(state, *mnist_arrays.load(data, "train"), options.epochs)

    images, labels = mnist_arrays.load(data, "t10k")
    own = slice(hvd.rank(), None, hvd.size())
    right = hvd.allreduce((predict(state.params, images[own]).argmax(1) == labels[own]).sum(), op=hvd.Sum)
    if hvd.rank() == 0:
        print(f"test accuracy {100 * int(right) / len(labels):.2f} %")


if __name__ == "__main__":
    main()
