#!/usr/bin/env python3
"""Trajectories of torch's optimizers, for worker/optimizer's tests:

    scripts/golden/optimizers.py > worker/optimizer/testdata/torch.json

LAMB and LARS, which torch lacks, follow their papers' algorithms in float64. Parameters and
gradients come from a generator that the tests have too."""

import json

import torch

SHAPES = [("w", [5, 4]), ("b", [7]), ("s", [1])]
KEPT = [1, 2, 5, 20]


class Numbers:
    """Exact in float32, from -1 to 1."""

    def __init__(self, seed):
        self.x = seed

    def next(self):
        self.x = (self.x * 1103515245 + 12345) % 2**31
        return (self.x >> 8) / 2**22 - 1

    def tensor(self, shape):
        n = 1
        for d in shape:
            n *= d
        return torch.tensor([self.next() for _ in range(n)], dtype=torch.float64).reshape(shape)


class LAMB(torch.optim.Optimizer):
    """You et al. 2020, algorithm 2."""

    def __init__(self, groups, lr, betas=(0.9, 0.999), eps=1e-6, weight_decay=0.0):
        super().__init__(groups, dict(lr=lr, betas=betas, eps=eps, weight_decay=weight_decay, excluded=False))

    @torch.no_grad()
    def step(self):
        for group in self.param_groups:
            b1, b2 = group["betas"]
            for p in group["params"]:
                s = self.state[p]
                if not s:
                    s["t"], s["m"], s["v"] = 0, torch.zeros_like(p), torch.zeros_like(p)
                s["t"] += 1
                s["m"] = b1 * s["m"] + (1 - b1) * p.grad
                s["v"] = b2 * s["v"] + (1 - b2) * p.grad**2
                m, v = s["m"] / (1 - b1 ** s["t"]), s["v"] / (1 - b2 ** s["t"])
                r = m / (v.sqrt() + group["eps"])
                trust = 1.0
                if not group["excluded"]:
                    r = r + group["weight_decay"] * p
                    trust = p.norm() / r.norm()
                p.sub_(group["lr"] * trust * r)


class LARS(torch.optim.Optimizer):
    """You, Gitman and Ginsburg 2017, algorithm 1."""

    def __init__(self, groups, lr, momentum=0.9, trust=0.001, weight_decay=0.0):
        super().__init__(groups, dict(lr=lr, momentum=momentum, trust=trust, weight_decay=weight_decay, excluded=False))

    @torch.no_grad()
    def step(self):
        for group in self.param_groups:
            for p in group["params"]:
                s = self.state[p]
                if not s:
                    s["v"] = torch.zeros_like(p)
                decay, local = 0.0, 1.0
                if not group["excluded"]:
                    decay = group["weight_decay"]
                    local = group["trust"] * p.norm() / (p.grad.norm() + decay * p.norm())
                s["v"] = group["momentum"] * s["v"] + group["lr"] * local * (p.grad + decay * p)
                p.sub_(s["v"])


def grouped(params):
    """Without decay for what has fewer than two dimensions."""
    return [
        {"params": [p for p in params if p.dim() > 1]},
        {"params": [p for p in params if p.dim() <= 1], "weight_decay": 0.0, "excluded": True},
    ]


optim = torch.optim
CASES = {
    "sgd": lambda p: optim.SGD(p, lr=0.1),
    "sgd decay": lambda p: optim.SGD(p, lr=0.1, weight_decay=0.05),
    "momentum": lambda p: optim.SGD(p, lr=0.1, momentum=0.9, weight_decay=0.05),
    "dampening": lambda p: optim.SGD(p, lr=0.1, momentum=0.9, dampening=0.3),
    "nesterov": lambda p: optim.SGD(p, lr=0.1, momentum=0.8, weight_decay=0.05, nesterov=True),
    "adam": lambda p: optim.Adam(p, lr=0.01),
    "adam decay": lambda p: optim.Adam(p, lr=0.01, betas=(0.8, 0.95), eps=1e-3, weight_decay=0.1),
    "adamw": lambda p: optim.AdamW(p, lr=0.01),
    "adamw excluded": lambda p: optim.AdamW(grouped(p), lr=0.01, betas=(0.8, 0.95), eps=1e-3, weight_decay=0.3),
    "rmsprop": lambda p: optim.RMSprop(p, lr=0.01),
    "rmsprop decay": lambda p: optim.RMSprop(p, lr=0.01, alpha=0.9, eps=1e-3, weight_decay=0.1),
    "adagrad": lambda p: optim.Adagrad(p, lr=0.05),
    "adagrad decay": lambda p: optim.Adagrad(p, lr=0.05, lr_decay=0.1, weight_decay=0.1, initial_accumulator_value=0.5, eps=1e-4),
    "lamb": lambda p: LAMB(p, lr=0.02, weight_decay=0.1),
    "lamb excluded": lambda p: LAMB(grouped(p), lr=0.02, betas=(0.8, 0.95), weight_decay=0.1),
    "lars": lambda p: LARS(p, lr=1.0, trust=0.02, weight_decay=0.05),
    "lars excluded": lambda p: LARS(grouped(p), lr=0.1, weight_decay=0.05),
}
OURS = ("lamb", "lars")  # in float64, the rest in float32 as torch trains

out = {}
for name, make in CASES.items():
    kind = torch.float64 if name.startswith(OURS) else torch.float32
    numbers = Numbers(1)
    params = [torch.nn.Parameter(numbers.tensor(shape).to(kind)) for _, shape in SHAPES]
    optimizer = make(params)
    steps = {}
    for step in range(1, max(KEPT) + 1):
        for p in params:
            p.grad = numbers.tensor(list(p.shape)).to(kind)
        optimizer.step()
        if step in KEPT:
            steps[step] = [float(f"{x:.9g}") for p in params for x in p.detach().flatten().tolist()]
    out[name] = steps

print("{")
print(",\n".join(f'"{name}": {json.dumps(steps, separators=(",", ":"))}' for name, steps in out.items()))
print("}")
