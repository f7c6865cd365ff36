"""All-reduce of torch tensors by the backends gorun and gloo: gorun -np 2 python3 benchmarks/python/allreduce.py."""

from __future__ import annotations

import functools

import torch
import torch.distributed as dist
from turns import compare, flags, groups


def main() -> None:
    parser = flags(__doc__)
    parser.add_argument("bytes", type=int, nargs="*", default=[4, 1 << 10, 64 << 10, 1 << 20, 16 << 20, 64 << 20])
    options = parser.parse_args()
    backends = groups("bytes", options.pin)
    for size in options.bytes:
        t = torch.zeros(size // 4)
        compare(size, {name: functools.partial(dist.all_reduce, t, group=group) for name, group in backends.items()}, options.rounds, 0.06)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
