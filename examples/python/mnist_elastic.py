"""Trains an MNIST classifier with the Horovod API: gorun -np 2 --spares 1 examples/python/mnist_elastic.py.

If you kill a rank or resize the job, training resumes at the interrupted step.
"""

from __future__ import annotations

import argparse
import pathlib

import torch
from mnist_arrays import folder, load
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import gorun.torch as hvd


@hvd.elastic.run
def train(state: hvd.elastic.TorchState, epochs: int, test: TensorDataset) -> None:
    """Runs again after every membership change, so everything that depends on the ranks is created here."""
    batch = max(1, 64 // hvd.size())
    loader = DataLoader(state.sampler.dataset, batch, sampler=state.sampler)
    while state.epoch < epochs:
        for number, (images, labels) in enumerate(loader):
            state.optimizer.zero_grad()
            loss = nn.functional.cross_entropy(state.model(images), labels.long())
            loss.backward()
            state.optimizer.step()
            state.sampler.record_batch(number, batch)
            hvd.report(loss=loss, samples=len(images))
        images, labels = test[hvd.rank() :: hvd.size()]
        with torch.no_grad():
            right = hvd.allreduce((state.model(images).argmax(1) == labels).sum(), op=hvd.Sum)
        state.epoch += 1
        state.sampler.set_epoch(state.epoch)
        if hvd.rank() == 0:
            print(f"epoch {state.epoch}: test accuracy {100 * int(right) / len(test):.2f} %")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--data", type=pathlib.Path, help="directory with the four MNIST .gz files")
    parser.add_argument("--epochs", type=int, default=3)
    options = parser.parse_args()

    hvd.init()
    torch.manual_seed(1)
    data = options.data or folder()
    samples, test = (TensorDataset(*map(torch.from_numpy, load(data, name))) for name in ("train", "t10k"))
    model = nn.Sequential(nn.Linear(784, 128), nn.ReLU(), nn.Linear(128, 10))
    optimizer = hvd.DistributedOptimizer(torch.optim.SGD(model.parameters(), lr=0.05, momentum=0.9), model.named_parameters())
    train(hvd.elastic.TorchState(model, optimizer, sampler=hvd.elastic.ElasticSampler(samples), epoch=0), options.epochs, test)


if __name__ == "__main__":
    main()
