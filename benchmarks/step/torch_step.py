#!/usr/bin/python3
"""The models of bin/step in torch, from the same weights and on the same samples.

It takes the same flags and prints the same line. With --ddp each rank, which RANK and
WORLD_SIZE tell, takes its part of the batch and torch's DistributedDataParallel sums over gloo.

glibc gives large tensors back to the system and asks for them anew at every step, which can
take longer than what is computed, unless MALLOC_MMAP_MAX_=0 and
MALLOC_TRIM_THRESHOLD_=4294967295 are in the environment.
"""

import argparse
import json
import struct
import time

import numpy
import torch
from torch import nn
from torch.distributed.algorithms.ddp_comm_hooks import default_hooks as hooks
from torch.nn import functional as F


def mix(z):
    """The finaliser of splitmix64."""
    z = z + numpy.uint64(0x9E3779B97F4A7C15)
    z = (z ^ (z >> numpy.uint64(30))) * numpy.uint64(0xBF58476D1CE4E5B9)
    z = (z ^ (z >> numpy.uint64(27))) * numpy.uint64(0x94D049BB133111EB)
    return z ^ (z >> numpy.uint64(31))


def unit(z):
    return (mix(z) >> numpy.uint64(40)).astype(numpy.float32) * numpy.float32(2**-24)


def images(shape, samples):
    size = int(numpy.prod(shape))
    element = numpy.arange(size, dtype=numpy.uint64)
    xs, ys = [], []
    for i in samples:
        label = int(mix(numpy.array([i], dtype=numpy.uint64))[0]) % 10
        noise = unit(numpy.uint64((1 << 40) + i * size) + element)
        pattern = unit(numpy.uint64((1 << 41) + label * size) + element)
        xs.append((noise + numpy.float32(0.5) * pattern - numpy.float32(0.75)).reshape(shape))
        ys.append(label)
    return torch.from_numpy(numpy.stack(xs)), torch.tensor(ys)


def text(length, samples):
    xs, ys = [], []
    for i in samples:
        at = numpy.arange(length + 1, dtype=numpy.uint64) + numpy.uint64(i * (length + 1))
        jump = mix(numpy.uint64(1 << 42) + at) % numpy.uint64(4) == 0
        fresh = mix(numpy.uint64(1 << 43) + at) % numpy.uint64(256)
        tokens, token = [], 0
        for k in range(length + 1):
            token = int(fresh[k]) if jump[k] else (5 * token + 17) % 256
            tokens.append(token)
        xs.append(tokens[:-1])
        ys.append(tokens[1:])
    return torch.tensor(xs), torch.tensor(ys)


class MLP(nn.Sequential):
    def __init__(self):
        super().__init__(nn.Linear(784, 512), nn.ReLU(), nn.Linear(512, 256), nn.ReLU(), nn.Linear(256, 10))


class LeNet(nn.Module):
    def __init__(self):
        super().__init__()
        self.conv1, self.conv2 = nn.Conv2d(1, 20, 5), nn.Conv2d(20, 50, 5)
        self.fc1, self.fc2 = nn.Linear(800, 500), nn.Linear(500, 10)

    def forward(self, x):
        x = F.max_pool2d(F.relu(self.conv1(x)), 2)
        x = F.max_pool2d(F.relu(self.conv2(x)), 2)
        return self.fc2(F.relu(self.fc1(x.flatten(1))))


class Block(nn.Module):
    def __init__(self, channels, out, stride):
        super().__init__()
        self.conv1, self.bn1 = nn.Conv2d(channels, out, 3, stride, 1, bias=False), nn.BatchNorm2d(out)
        self.conv2, self.bn2 = nn.Conv2d(out, out, 3, 1, 1, bias=False), nn.BatchNorm2d(out)
        self.downsample = None
        if stride > 1 or channels != out:
            self.downsample = nn.Sequential(nn.Conv2d(channels, out, 1, stride, bias=False), nn.BatchNorm2d(out))

    def forward(self, x):
        y = self.bn2(self.conv2(F.relu(self.bn1(self.conv1(x)))))
        return F.relu(y + (x if self.downsample is None else self.downsample(x)))


class ResNet18(nn.Module):
    """For images of 32 × 32: the first convolution is 3 × 3, and no pooling follows it."""

    def __init__(self):
        super().__init__()
        self.conv1, self.bn1 = nn.Conv2d(3, 64, 3, 1, 1, bias=False), nn.BatchNorm2d(64)
        channels = 64
        for i, out in enumerate((64, 128, 256, 512)):
            setattr(self, f"layer{i + 1}", nn.Sequential(Block(channels, out, 1 if i == 0 else 2), Block(out, out, 1)))
            channels = out
        self.fc = nn.Linear(512, 10)

    def forward(self, x):
        x = F.relu(self.bn1(self.conv1(x)))
        x = self.layer4(self.layer3(self.layer2(self.layer1(x))))
        return self.fc(x.mean((2, 3)))


class Attention(nn.Module):
    def __init__(self, width, heads):
        super().__init__()
        self.heads, self.qkv, self.out = heads, nn.Linear(width, 3 * width), nn.Linear(width, width)
        self.register_buffer("mask", torch.triu(torch.full((TOKENS, TOKENS), float("-inf")), 1))

    def forward(self, x):
        rows, places, width = x.shape
        q, k, v = self.qkv(x).view(rows, places, 3, self.heads, width // self.heads).permute(2, 0, 3, 1, 4)
        scores = q @ k.transpose(-2, -1) * (width // self.heads) ** -0.5 + self.mask
        return self.out((scores.softmax(-1) @ v).transpose(1, 2).reshape(rows, places, width))


class TransformerBlock(nn.Module):
    def __init__(self, width, heads, hidden):
        super().__init__()
        self.norm1, self.attention, self.norm2 = nn.LayerNorm(width), Attention(width, heads), nn.LayerNorm(width)
        self.linear1, self.linear2 = nn.Linear(width, hidden), nn.Linear(hidden, width)

    def forward(self, x):
        x = x + self.attention(self.norm1(x))
        return x + self.linear2(F.gelu(self.linear1(self.norm2(x))))


class Transformer(nn.Module):
    def __init__(self):
        super().__init__()
        self.token = nn.Embedding(256, 128)
        self.position = nn.ParameterDict({"weight": torch.zeros(TOKENS, 128)})
        self.blocks = nn.Sequential(*[TransformerBlock(128, 4, 512) for _ in range(2)])
        self.norm, self.head = nn.LayerNorm(128), nn.Linear(128, 256)

    def forward(self, x):
        return self.head(self.norm(self.blocks(self.token(x) + self.position["weight"])))


TOKENS = 64
MODELS = {
    "mlp": (MLP, lambda i: images((784,), i)),
    "lenet": (LeNet, lambda i: images((1, 28, 28), i)),
    "resnet18": (ResNet18, lambda i: images((3, 32, 32), i)),
    "transformer": (Transformer, lambda i: text(TOKENS, i)),
}


def load(model, path):
    """Weights of Linear layers lie in × out in the file."""
    with open(path, "rb") as f:
        size = struct.unpack("<Q", f.read(8))[0]
        header, data = json.loads(f.read(size)), f.read()
    linear = {name + ".weight" for name, m in model.named_modules() if isinstance(m, nn.Linear)}
    with torch.no_grad():
        for name, p in model.named_parameters():
            lo, hi = header[name]["data_offsets"]
            t = torch.frombuffer(bytearray(data[lo:hi]), dtype=torch.float32).view(header[name]["shape"])
            p.copy_(t.t() if name in linear else t)


def multiplies_well():
    """Debian's torch multiplies with whatever library provides BLAS: the reference one is some
    thirty times slower than OpenBLAS."""
    with open("/proc/self/maps") as maps:
        loaded = maps.read()
    return torch.backends.mkl.is_available() or "openblas" in loaded


def hook(wire):
    """What DistributedDataParallel sends gradients by."""
    return {"float32": hooks.allreduce_hook, "float16": hooks.fp16_compress_hook, "bfloat16": hooks.bf16_compress_hook}[wire]


def allocated(step):
    """The bytes that a step asks torch's allocator for."""
    with torch.profiler.profile(activities=[torch.profiler.ProfilerActivity.CPU], profile_memory=True) as profile:
        step()
    return sum(max(e.nbytes(), 0) for e in profile.profiler.kineto_results.events() if e.name() == "[memory]")


def line(r):
    return (
        "{model} · {ranks} ranks · batch {batch} · {ms_median:.2f} ms per step (p90 {ms_p90:.2f}) · {samples_per_s:.0f} samples/s"
        " · {alloc_bytes} bytes allocated per step · loss {loss_first:.4f} to {loss_last:.4f}"
    ).format(**r)


def main():
    flags = argparse.ArgumentParser()
    flags.add_argument("-model", choices=MODELS, default="mlp")
    flags.add_argument("-batch", type=int, default=64)
    flags.add_argument("-steps", type=int, default=50)
    flags.add_argument("-pool", type=int, default=8)
    flags.add_argument("-rate", type=float, default=0.01)
    flags.add_argument("-wire", choices=("float32", "float16", "bfloat16"), default="float32")
    flags.add_argument("-losses", help="file for the loss of each step")
    flags.add_argument("-json", action="store_true")
    flags.add_argument("-initial", help="safetensors file that bin/step -save-initial has written; torch's own initial weights without")
    flags.add_argument("-device", default="cpu", help="cpu or cuda")
    flags.add_argument("-tf32", action="store_true", help="let a GPU round what products and convolutions multiply")
    flags.add_argument("-bfloat16", action="store_true", help="autocast")
    flags.add_argument("--compile", action="store_true", help="torch.compile; needs a C++ compiler")
    flags.add_argument("--ddp", action="store_true")
    a = flags.parse_args()
    if a.device == "cpu" and not multiplies_well():
        raise SystemExit("torch_step.py: torch has no fast BLAS here: apt-get install libopenblas0-pthread")
    torch.set_num_threads(1)
    build, samples = MODELS[a.model]
    torch.manual_seed(1)
    model = build()
    if a.initial:
        load(model, a.initial)
    torch.backends.cuda.matmul.allow_tf32 = torch.backends.cudnn.allow_tf32 = a.tf32
    model.to(a.device)
    rank, size = 0, 1
    if a.ddp:
        torch.distributed.init_process_group("gloo")
        rank, size = torch.distributed.get_rank(), torch.distributed.get_world_size()
        model = nn.parallel.DistributedDataParallel(model)
        model.register_comm_hook(None, hook(a.wire))
    forward = torch.compile(model) if a.compile else model
    lo, hi = a.batch * rank // size, a.batch * (rank + 1) // size
    batches = [samples(range(k * a.batch + lo, k * a.batch + hi)) for k in range(min(a.pool, a.steps))]
    optimizer = torch.optim.SGD(model.parameters(), lr=a.rate, momentum=0.9)

    def train(step=0):
        x, y = (t.to(a.device) for t in batches[step % len(batches)])
        optimizer.zero_grad(set_to_none=False)
        with torch.autocast(a.device, torch.bfloat16, enabled=a.bfloat16):
            out = forward(x)
            loss = F.cross_entropy(out.view(-1, out.shape[-1]), y.view(-1))
        loss.backward()
        optimizer.step()
        if a.device != "cpu":
            torch.cuda.synchronize()
        return loss

    took, losses = [], []
    for step in range(a.steps):
        began = time.perf_counter()
        loss = train(step)
        took.append((time.perf_counter() - began) * 1e3)
        losses.append(loss.item())
    asked = allocated(train)
    if rank:
        return
    if a.losses:
        with open(a.losses, "w") as f:
            f.writelines(f"{v:.6f}\n" for v in losses)
    warm = sorted(took[min(len(took) // 4, 5) :])
    median = warm[len(warm) // 2]
    r = {
        "model": a.model,
        "build": "torch " + torch.__version__ + " compiled" * a.compile + " ddp" * a.ddp,
        "device": torch.cuda.get_device_name() if a.device != "cpu" else "cpu",
        "tf32": a.tf32,
        "bfloat16": a.bfloat16,
        "ranks": size,
        "batch": a.batch,
        "ms_median": round(median, 3),
        "ms_p90": round(warm[len(warm) * 9 // 10], 3),
        "samples_per_s": round(a.batch / median * 1e3, 1),
        "alloc_bytes": asked,
        "loss_first": losses[0],
        "loss_last": losses[-1],
    }
    print(json.dumps(r) if a.json else line(r))


if __name__ == "__main__":
    main()
