#!/usr/bin/python3
"""The model of a bundle behind FastAPI and torch, one process, torch's own number of threads.

/v1/models/typed:predict is as FastAPI's guide has it: a pydantic model, a function that runs in
the pool of threads. /v1/models/lean:predict leaves out both: the fastest that was found.
"""

import json
import struct
import sys

import numpy
import torch
import uvicorn
from fastapi import FastAPI, Request
from pydantic import BaseModel


def tensors(path):
    with open(path, "rb") as f:
        (size,) = struct.unpack("<Q", f.read(8))
        header = json.loads(f.read(size))
        data = f.read()
    for name, t in header.items():
        if name != "__metadata__":
            begin, end = t["data_offsets"]
            yield name, torch.from_numpy(numpy.frombuffer(data[begin:end], "<f4").reshape(t["shape"]).copy())


def perceptron(path):
    """Weights of a bundle are inputs × outputs, torch's the other way round."""
    t = dict(tensors(path))
    layers, width = [], 784
    count = len(t) // 2
    for i in range(1, count + 1):
        weight, bias = t[f"fc{i}.weight"], t[f"fc{i}.bias"].reshape(-1)
        weight = weight.T
        linear = torch.nn.Linear(width, len(bias))
        linear.load_state_dict({"weight": weight.contiguous(), "bias": bias})
        layers += [linear] if i == count else [linear, torch.nn.ReLU()]
        width = len(bias)
    return torch.nn.Sequential(*layers).eval()


model = perceptron(sys.argv[1])
app = FastAPI()


class Instances(BaseModel):
    instances: list[list[float]]


def predictions(rows):
    with torch.inference_mode():
        return {"predictions": model(torch.tensor(rows, dtype=torch.float32)).tolist()}


@app.post("/v1/models/typed:predict")
def typed(body: Instances):
    return predictions(body.instances)


@app.post("/v1/models/lean:predict")
async def lean(request: Request):
    return predictions(json.loads(await request.body())["instances"])


if __name__ == "__main__":
    with open("/proc/self/maps") as maps:
        if not any(name in line for line in maps for name in ("openblas", "libmkl")):
            raise SystemExit("peer.py: torch has no fast BLAS here: apt-get install libopenblas0-pthread")
    uvicorn.run(app, host="127.0.0.1", port=int(sys.argv[2]), log_level="warning")
