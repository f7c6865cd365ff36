"""Trains an MNIST classifier with Keras 3 on the backend set by KERAS_BACKEND: gorun -np 2 examples/python/mnist_keras.py."""

from __future__ import annotations

import argparse
import pathlib

import keras
import mnist_arrays

import gorun.keras as hvd

BATCH = 64  # batch size per rank


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--data", type=pathlib.Path, help="directory with the four MNIST .gz files")
    parser.add_argument("--epochs", type=int, default=3)
    options = parser.parse_args()
    data = options.data or mnist_arrays.folder()

    hvd.init()
    keras.utils.set_random_seed(hvd.rank())
    images, labels = mnist_arrays.load(data, "train")
    share = len(images) // hvd.size()  # equal shares, because all ranks must take the same number of steps
    own = slice(hvd.rank() * share, (hvd.rank() + 1) * share)

    model = keras.Sequential([keras.Input((784,)), keras.layers.Dense(128, "relu"), keras.layers.Dropout(0.1), keras.layers.Dense(10, "softmax")])
    rate = 0.05 * hvd.size()
    model.compile(hvd.DistributedOptimizer(keras.optimizers.SGD(rate, momentum=0.9)), "sparse_categorical_crossentropy", metrics=["accuracy"])
    callbacks = [
        hvd.callbacks.BroadcastGlobalVariablesCallback(0),
        hvd.callbacks.MetricAverageCallback(),
        hvd.callbacks.LearningRateWarmupCallback(rate, warmup_epochs=1),
        hvd.callbacks.ReportCallback(BATCH),
    ]
    model.fit(images[own], labels[own], batch_size=BATCH, epochs=options.epochs, callbacks=callbacks, verbose=2 if hvd.rank() == 0 else 0)

    _, accuracy = model.evaluate(*mnist_arrays.load(data, "t10k"), batch_size=1000, verbose=0)
    if hvd.rank() == 0:
        print(f"test accuracy {100 * accuracy:.2f} %")


if __name__ == "__main__":
    main()
