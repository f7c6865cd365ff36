"""Trains an MNIST classifier with DistributedDataParallel: gorun -np 2 python3 examples/python/mnist_ddp.py.

The same script also runs on gloo (--backend gloo), where training follows the same course.
"""

from __future__ import annotations

import argparse
import pathlib
import time

import torch
import torch.distributed as dist
from mnist_arrays import folder, load
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from torch.utils.data import DataLoader, DistributedSampler, TensorDataset

import gorun  # noqa: F401 - registers the backend, which torch before 2.5 does not discover automatically


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--backend", default="gorun")
    parser.add_argument("--data", type=pathlib.Path, help="directory with the four MNIST .gz files")
    parser.add_argument("--epochs", type=int, default=3)
    options = parser.parse_args()

    dist.init_process_group(options.backend)
    rank, size = dist.get_rank(), dist.get_world_size()
    torch.manual_seed(1)
    data = options.data or folder()
    train, test = (TensorDataset(*map(torch.from_numpy, load(data, name))) for name in ("train", "t10k"))
    model = DistributedDataParallel(nn.Sequential(nn.Linear(784, 128), nn.ReLU(), nn.Linear(128, 10)))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.9)
    sampler = DistributedSampler(train, size, rank, seed=1)
    for epoch in range(options.epochs):
        sampler.set_epoch(epoch)
        began, total = time.perf_counter(), torch.zeros(2)
        for images, labels in DataLoader(train, batch_size=64 // size, sampler=sampler):
            optimizer.zero_grad()
            loss = nn.functional.cross_entropy(model(images), labels.long())
            loss.backward()
            optimizer.step()
            total += torch.tensor([loss.item(), 1.0])
        dist.all_reduce(total)
        if rank == 0:
            print(f"epoch {epoch + 1}: loss {total[0] / total[1]:.4f}, {time.perf_counter() - began:.1f} s", flush=True)

    images, labels = test[rank::size]
    with torch.no_grad():
        right = (model.module(images).argmax(1) == labels).sum()
    dist.all_reduce(right)
    if rank == 0:
        print(f"test accuracy {100 * int(right) / len(test):.2f} %")
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
