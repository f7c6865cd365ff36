#!/usr/bin/env python3
"""Prints worker/model/testdata/ignored.json: how torch trains two small networks whose loss ignores some targets."""

import json

import torch
from torch import Tensor, nn

CLASSES, PLACES = 7, 4
# How many targets count in each row of each batch. The last batch is for validation.
TOKENS = [[1, 4, 0, 2, 3], [4, 4, 4, 4, 4], [0, 0, 0, 0, 0], [0, 0, 1, 0, 0], [4, 4, 4, 4, 3], [2, 0, 4, 1, 1], [1, 4, 0, 4, 2]]
ROWS = [[1, 1, 0, 1, 0], [1, 1, 1, 1, 1], [0, 0, 0, 0, 0], [0, 0, 1, 0, 0], [1, 0, 1, 1, 1], [0, 1, 1, 0, 1], [1, 0, 0, 1, 1]]


def flat(tensors: list[Tensor]) -> list[list[float]]:
    return [[float(f"{x:.8g}") for x in t.flatten().tolist()] for t in tensors]


def mean_loss(logits: Tensor, targets: Tensor) -> Tensor:
    return nn.functional.cross_entropy(logits.reshape(-1, CLASSES), targets.flatten(), ignore_index=-100)


def trained(net: nn.Module, counts: list[list[int]], places: int) -> dict[str, object]:
    inputs = torch.randint(CLASSES, (len(counts), 5, PLACES))
    targets = inputs[..., :places].clone()
    targets[torch.arange(places) >= torch.tensor(counts)[..., None]] = -100
    x = inputs if places > 1 else inputs.float().reshape(-1, 5, 1, 2, 2)
    params = list(net.parameters())
    initial = flat([p.data for p in params])
    sgd = torch.optim.SGD(params, lr=0.3, momentum=0.5)
    losses, norms = [], []
    for batch in range(len(counts) - 1):
        sgd.zero_grad()
        loss = mean_loss(net(x[batch]), targets[batch])
        torch.autograd.backward(loss)
        norms.append(nn.utils.clip_grad_norm_(params, 1.5).item())
        losses.append(loss.nan_to_num().item())  # without targets the loss is NaN and the gradients are 0
        sgd.step()
    logits = net.eval()(x[-1])
    right = logits.argmax(-1).flatten() == targets[-1].flatten()
    return {
        "inputs": flat(list(inputs)),
        "targets": flat(list(targets)),
        "initial": initial,
        "final": flat([p.data for p in params]),
        "losses": losses,
        "norms": norms,
        "validation": [mean_loss(logits, targets[-1]).item(), right.sum().item() / (targets[-1] >= 0).sum().item()],
    }


torch.manual_seed(1)
tokens = nn.Sequential(nn.Embedding(CLASSES, 4), nn.Linear(4, 4), nn.Tanh(), nn.Linear(4, CLASSES))
rows = nn.Sequential(nn.BatchNorm2d(1), nn.Flatten(), nn.Linear(4, CLASSES))
print(json.dumps({"tokens": trained(tokens, TOKENS, PLACES), "rows": trained(rows, ROWS, 1)}, separators=(",", ":")))
