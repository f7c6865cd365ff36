#!/usr/bin/python3
"""What bin/gpu measures, done by torch with NVIDIA's libraries. It prints the same lines."""

import json
import sys

import torch

size = int(sys.argv[1]) if len(sys.argv) > 1 else 4096
rounds = 10


def time(do):
    do()
    began, ended = torch.cuda.Event(enable_timing=True), torch.cuda.Event(enable_timing=True)
    began.record()
    for _ in range(rounds):
        do()
    ended.record()
    torch.cuda.synchronize()
    return began.elapsed_time(ended) / rounds


def show(what, ms, **rate):
    print(json.dumps({"what": what, "device": torch.cuda.get_device_name(), "by": "torch " + torch.__version__, "ms": ms, **rate}))


n = size
while n >= size // 8:
    for kind in ("float32", "tf32", "bfloat16"):  # the last are stored in 16 bits: torch rounds no others to them
        torch.backends.cuda.matmul.allow_tf32 = kind == "tf32"
        a, b, c = (torch.ones(n, n, device="cuda", dtype=torch.bfloat16 if kind == "bfloat16" else torch.float32) for _ in range(3))
        ms = time(lambda: torch.matmul(a, b, out=c))
        show(f"product {n} {kind}", ms, gflops=2 * n**3 / ms / 1e6)
    n //= 2

numbers = 16 * size * size
host = torch.ones(numbers, pin_memory=True)
there, other = torch.empty(numbers, device="cuda"), torch.empty(numbers, device="cuda")
for what, moved, do in (
    ("copy to the device", 4, lambda: there.copy_(host, non_blocking=True)),
    ("copy on the device", 8, lambda: other.copy_(there)),
    ("copy to the host", 4, lambda: host.copy_(other, non_blocking=True)),
):
    ms = time(do)
    show(what, ms, gb_per_s=moved * numbers / ms / 1e6)
