"""What the cases check with."""

from __future__ import annotations

import functools
import pathlib
import sys
import unittest
from datetime import timedelta
from typing import Any, Sequence

import torch
import torch.distributed as dist
from torch import Tensor

FOLDER = pathlib.Path(sys.argv[1])
TIMEOUT = timedelta(seconds=120)


def place() -> tuple[int, int]:
    return dist.get_rank(), dist.get_world_size()


@functools.cache
def group_of(backend: str, size: int = 0) -> Any:
    """Returns a group of the first ranks, or of all."""
    return dist.new_group(list(range(size)) or None, TIMEOUT, backend)


def numbers(shape: Sequence[int], dtype: torch.dtype = torch.float32, salt: int = 0, rank: int | None = None) -> Tensor:
    """Small whole numbers, which any order of summation sums alike. Each rank has others."""
    generator = torch.Generator().manual_seed(1000 * salt + (dist.get_rank() if rank is None else rank))
    t = torch.randint(0, 5, shape, generator=generator).to(dtype)
    return t * (1 + 2j) if dtype.is_complex else t


def everyones(shape: Sequence[int], dtype: torch.dtype = torch.float32, salt: int = 0) -> Tensor:
    """All ranks' ``numbers``, without communication."""
    return torch.stack([numbers(shape, dtype, salt, rank) for rank in range(dist.get_world_size())])


def same(got: Tensor, want: Tensor) -> None:
    assert got.dtype == want.dtype and torch.equal(got, want), f"{got}, want {want}"


def raises(pattern: str, kind: type[BaseException] = RuntimeError) -> Any:
    return unittest.TestCase().assertRaisesRegex(kind, pattern)


def needs_torch(version: str) -> None:
    if torch.__version__ < version:
        raise unittest.SkipTest(f"needs torch {version}")
