#!/usr/bin/python3
"""Writes what torch computes for LSTM and GRU layers: outputs and all gradients, in double precision.

scripts/golden/recurrent.py > worker/model/testdata/recurrent.json
"""

import json
from typing import Any

import torch
from case import tensor
from torch.nn.utils.rnn import pack_padded_sequence, pad_packed_sequence

ROWS, WIDTH, HIDDEN = 3, 3, 2


def case(kind: str, places: int = 5, layers: int = 1, both: bool = False, last: bool = False, bias: bool = True, masked: bool = False) -> dict[str, Any]:
    """The loss is half the squared error. With masked, rows have different lengths and are padded with zeros."""
    rnn = getattr(torch.nn, kind)(WIDTH, HIDDEN, layers, bias=bias, batch_first=True, bidirectional=both).double()
    lengths = [2, places, 1] if masked else [places] * ROWS
    x = torch.randn(ROWS, places, WIDTH, dtype=torch.double)
    for row, length in enumerate(lengths):
        x[row, length:] = 0
    x.requires_grad_()
    packed, state = rnn(pack_padded_sequence(x, lengths, batch_first=True, enforce_sorted=False))
    y = pad_packed_sequence(packed, batch_first=True)[0]
    if last:
        hidden = state[0] if kind == "LSTM" else state
        y = torch.cat(list(hidden[-2 if both else -1 :]), 1)
    target = torch.randn_like(y)
    ((y - target).square().sum() / 2).backward()
    return {
        "kind": kind,
        "layer": {"Hidden": HIDDEN, "Layers": layers, "Bidirectional": both, "Last": last, "NoBias": not bias, "Masked": masked},
        "input": tensor(x),
        "target": tensor(target),
        "output": tensor(y),
        "params": [{"name": name, **tensor(p)} for name, p in rnn.named_parameters()],
        "gradients": {"input": tensor(x.grad)} | {name: tensor(p.grad) for name, p in rnn.named_parameters()},
    }


torch.manual_seed(1)
torch.set_num_threads(1)
cases = []
for kind in ("LSTM", "GRU"):
    cases += [
        case(kind),
        case(kind, places=1, last=True),
        case(kind, layers=2, bias=False, last=True),
        case(kind, layers=2, both=True, masked=True),
        case(kind, layers=2, both=True, masked=True, last=True),
    ]
print(json.dumps({"torch": torch.__version__, "cases": cases}))
