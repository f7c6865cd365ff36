"""Partition an epoch's samples among a changing set of ranks."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sized

import torch
from torch.utils.data import Sampler

from gorun._rank.job import job


class ElasticSampler(Sampler):  # type: ignore[misc]
    """Yields each sample once per epoch, in an order that doesn't depend on the number of ranks.

    Add it to the ``TorchState``, and call ``record_batch`` once per step. At the end of an epoch, a rank repeats one
    sample if it might otherwise have one batch fewer than the other ranks.
    """

    def __init__(self, dataset: Sized, shuffle: bool = True, seed: int = 0) -> None:
        self.dataset, self.shuffle, self.seed = dataset, shuffle, seed
        self.epoch = 0
        self.processed_num = 0  # samples processed by all ranks in this epoch
        self._start = 0  # where iteration begins
        self._batch = 1  # per-rank batch size, once known

    def set_epoch(self, epoch: int) -> None:
        """Start an epoch. Passing the current epoch keeps its progress."""
        if epoch != self.epoch or self.processed_num >= len(self.dataset):
            self.epoch, self.processed_num = epoch, 0
        self._start = self.processed_num

    def record_batch(self, batch_idx: int, batch_size: int) -> None:
        """Record that every rank has processed a batch. ``batch_size`` is the loader's, even for a shorter last batch."""
        self.processed_num += batch_size * job.place.size
        self._batch = max(self._batch, batch_size)

    def state_dict(self) -> dict[str, int]:
        return {"epoch": self.epoch, "processed_num": self.processed_num, "batch": self._batch, "ranks": job.place.size}

    def load_state_dict(self, state_dict: Mapping[str, int]) -> None:
        self.epoch, self.processed_num = state_dict["epoch"], state_dict["processed_num"]
        self._batch = state_dict["batch"] if state_dict.get("ranks") == job.place.size else 1
        self.reset()

    def reset(self) -> None:
        """Make iteration start after the recorded samples."""
        self._start = min(self.processed_num, len(self.dataset))

    def __len__(self) -> int:
        """Return the maximum number of samples that any rank gets."""
        return -((self._start - len(self.dataset)) // job.place.size)

    def __iter__(self) -> Iterator[int]:
        samples, place, most = len(self.dataset), job.place, len(self)
        random = torch.Generator().manual_seed(self.seed + self.epoch)
        order = torch.randperm(samples, generator=random, device="cpu") if self.shuffle else torch.arange(samples)
        own = order[self._start + place.rank :: place.size].tolist()
        yield from own
        if len(own) < most and len(own) % self._batch == 0:
            yield int(order[place.rank % samples])
