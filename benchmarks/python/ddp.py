"""Steps of DistributedDataParallel by the backends gorun and gloo: gorun -np 2 python3 benchmarks/python/ddp.py.

The lines "no sums" are the same step with a hook that communicates nothing: the bound for any backend.
"""

from __future__ import annotations

from typing import Any, Callable

import torch
import torch.distributed as dist
from torch import Tensor, nn
from torch.distributed.algorithms.ddp_comm_hooks.debugging_hooks import noop_hook
from turns import compare, flags, groups


def perceptron() -> tuple[nn.Module, Tensor]:
    """2.1 MB of parameters, 32 samples a rank."""
    return nn.Sequential(nn.Linear(784, 512), nn.ReLU(), nn.Linear(512, 256), nn.ReLU(), nn.Linear(256, 10)), torch.randn(32, 784)


def convolution(inputs: int, outputs: int, size: int, stride: int = 1) -> nn.Module:
    return nn.Sequential(nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False), nn.BatchNorm2d(outputs))


class Residual(nn.Module):  # type: ignore[misc]
    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__()
        self.long = nn.Sequential(convolution(inputs, outputs, 3, outputs // inputs), nn.ReLU(), convolution(outputs, outputs, 3))
        self.short = nn.Identity() if inputs == outputs else convolution(inputs, outputs, 1, 2)

    def forward(self, x: Tensor) -> Tensor:
        return (self.long(x) + self.short(x)).relu()


def resnet18() -> tuple[nn.Module, Tensor]:
    """11.2 M parameters, 4 images of 32 × 32 a rank."""
    widths = [64, 64, 64, 128, 128, 256, 256, 512, 512]
    blocks = map(Residual, widths, widths[1:])
    return nn.Sequential(convolution(3, 64, 3), nn.ReLU(), *blocks, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(512, 10)), torch.randn(4, 3, 32, 32)


class GPT(nn.Module):  # type: ignore[misc]
    def __init__(self, length: int, width: int) -> None:
        super().__init__()
        self.tokens, self.positions = nn.Embedding(256, width), nn.Parameter(torch.zeros(length, width))
        self.blocks = nn.ModuleList(nn.TransformerEncoderLayer(width, 6, 4 * width, 0.0, "gelu", batch_first=True, norm_first=True) for _ in range(6))
        self.head = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, 256))
        self.mask = torch.full((length, length), float("-inf")).triu(1)

    def forward(self, x: Tensor) -> Tensor:
        x = self.tokens(x) + self.positions
        for block in self.blocks:
            x = block(x, self.mask)
        return self.head(x).flatten(0, 1)


def gpt() -> tuple[nn.Module, Tensor]:
    """10.9 M parameters, 128 tokens a rank."""
    return GPT(128, 384), torch.randint(256, (1, 128))


MODELS = {"perceptron": perceptron, "resnet18": resnet18, "gpt": gpt}


def stepper(name: str, group: Any) -> Callable[[], object]:
    """Returns a training step of a new model. Without a group it sums nothing."""
    torch.manual_seed(dist.get_rank())
    network, x = MODELS[name]()
    model = nn.parallel.DistributedDataParallel(network, process_group=group)
    if group is None:
        model.register_comm_hook(None, noop_hook)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.001)

    def step() -> None:
        optimizer.zero_grad(set_to_none=True)
        y = model(x)
        nn.functional.cross_entropy(y, torch.randint(10, [len(y)])).backward()
        optimizer.step()

    return step


def main() -> None:
    parser = flags(__doc__)
    parser.add_argument("--models", nargs="+", choices=MODELS, default=list(MODELS))
    options = parser.parse_args()
    backends = {**groups("model", options.pin), "no sums": None}
    for model in options.models:
        compare(model, {name: stepper(model, group) for name, group in backends.items()}, options.rounds, 0.15)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
