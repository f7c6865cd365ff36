#!/usr/bin/env python3
"""onnxexports.py FILE.tar.zst | FOLDER [MODEL ...]: exports models of torch, with random weights, and keeps them
with a few inputs and ONNX Runtime's answers, laid out as ONNX's own tests are.

FILE.tar.zst gets those of the tests. `go test ./serving/engine -run TestExports -exports FOLDER` runs others.
Needs zstd, Debian's python3-torch and python3-torchvision or today's torch, and pip install transformers onnxruntime.
"""

import argparse
import pathlib
import subprocess
import tempfile
import warnings

import numpy as np
import onnx.numpy_helper
import onnxruntime
import torch
from torch import nn
from torch.nn import functional as F


class Perceptron(nn.Sequential):
    inputs = [(12,)]

    def __init__(self):
        super().__init__(nn.Linear(12, 32), nn.BatchNorm1d(32), nn.LeakyReLU(), nn.Dropout(), nn.Linear(32, 5), nn.LogSoftmax(dim=-1))


class Convolutions(nn.Module):
    inputs = [(1, 16, 16)]

    def __init__(self, view=True):
        super().__init__()
        self.first, self.norm, self.second = nn.Conv2d(1, 4, 3), nn.BatchNorm2d(4), nn.Conv2d(4, 8, 3, padding=1)
        self.last, self.view = nn.Linear(8 * 3 * 3, 10), view

    def forward(self, x):
        x = F.max_pool2d(F.relu(self.norm(self.first(x))), 2)
        x = F.max_pool2d(F.relu(self.second(x)), 2)
        return self.last(x.view(x.size(0), -1) if self.view else torch.flatten(x, 1))


class UNet(nn.Module):
    inputs = [(3, 16, 16)]

    def __init__(self, up):
        super().__init__()
        self.down, self.middle = self.block(3, 4), self.block(4, 8)
        self.up = up
        self.last = nn.Sequential(self.block(12, 4), nn.Conv2d(4, 2, 1), nn.Sigmoid())

    @staticmethod
    def block(channels, to):
        return nn.Sequential(nn.Conv2d(channels, to, 3, padding=1), nn.BatchNorm2d(to), nn.ReLU())

    def forward(self, x):
        x = self.down(x)
        return self.last(torch.cat([x, self.up(self.middle(F.max_pool2d(x, 2)))], 1))


class Detector(nn.Module):
    """Boxes at each place of two grids, as YOLO's head has them."""

    inputs = [(3, 32, 32)]

    def __init__(self):
        super().__init__()
        self.parts = nn.ModuleList(nn.Sequential(nn.Conv2d(a, b, 3, 4 // a + 2, 1), nn.SiLU()) for a, b in ((3, 6), (6, 8)))
        self.heads = nn.ModuleList(nn.Conv2d(c, 14, 1) for c in (6, 8))
        self.register_buffer("anchors", torch.rand(2, 1, 2, 1, 1, 2))

    def forward(self, x):
        boxes = []
        for part, head, anchors in zip(self.parts, self.heads, self.anchors):
            x = part(x)
            rows, _, height, width = x.shape
            y = head(x).view(rows, 2, 7, height, width).permute(0, 1, 3, 4, 2).sigmoid()
            down, right = torch.meshgrid(torch.arange(height), torch.arange(width), indexing="ij")
            place, size, rest = y.split((2, 2, 3), 4)
            place = place * 2 + torch.stack((right, down), 2).float() - 0.5
            boxes.append(torch.cat((place, (size * 2) ** 2 * anchors, rest), 4).view(rows, -1, 7))
        return torch.cat(boxes, 1)


class Recurrent(nn.Module):
    inputs = [("ids", 9, 20)]

    def __init__(self, layer):
        super().__init__()
        self.words = nn.Embedding(20, 6)
        self.layer = layer(6, 5, num_layers=2, batch_first=True, bidirectional=True)
        self.last = nn.Linear(10, 4)

    def forward(self, x):
        return self.last(self.layer(self.words(x))[0][:, -1])


class Transformer(nn.Module):
    """One of transformers' models, by its name."""

    inputs = [("ids", 8, 30), ("mask", 8)]
    names = ["input_ids", "attention_mask"]

    def __init__(self, name, config, **settings):
        super().__init__()
        import transformers

        if torch.__version__ >= "2":
            settings["attn_implementation"] = "eager"
        self.model = getattr(transformers, name)(getattr(transformers, config)(**settings))

    def forward(self, *x):
        return self.model(**dict(zip(self.names, x)), return_dict=False)[0]


class Pictures(Transformer):
    inputs = [(3, 16, 16)]
    names = ["pixel_values"]


def vision(name):
    import torchvision

    model = getattr(torchvision.models, name)(weights=None)
    model.inputs = [(3, 64, 64)]
    return model


small = dict(hidden_size=8, num_hidden_layers=1, num_attention_heads=2, intermediate_size=16)
models = {
    "perceptron": Perceptron,
    "view": Convolutions,
    "flatten": lambda: Convolutions(view=False),
    "resnet18": lambda: vision("resnet18"),
    "mobilenet2": lambda: vision("mobilenet_v2"),
    "mobilenet3": lambda: vision("mobilenet_v3_small"),
    "unet": lambda: UNet(nn.ConvTranspose2d(8, 8, 2, stride=2)),
    "resized": lambda: UNet(nn.Upsample(scale_factor=2, mode="bilinear")),
    "detector": Detector,
    "lstm": lambda: Recurrent(nn.LSTM),
    "gru": lambda: Recurrent(nn.GRU),
    "bert": lambda: Transformer("BertForSequenceClassification", "BertConfig", vocab_size=30, max_position_embeddings=16, **small),
    "gpt2": lambda: Transformer("GPT2LMHeadModel", "GPT2Config", vocab_size=30, n_positions=16, n_embd=8, n_layer=1, n_head=2, use_cache=False),
    "vit": lambda: Pictures("ViTForImageClassification", "ViTConfig", image_size=16, patch_size=8, **small),
}


def numbers(random, spec, rows, more):
    """An input; more is how much longer than usual it is."""
    if spec[0] == "ids":
        return random.integers(0, spec[2], (rows, spec[1] + more))
    if spec[0] == "mask":
        return (np.arange(spec[1] + more) < spec[1] + more - np.arange(rows)[:, None] % 4).astype(np.int64)
    return random.standard_normal((rows, *(s + 4 * more if i else s for i, s in enumerate(spec)))).astype(np.float32)


def write(folder, kind, i, array):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{kind}_{i}.pb").write_bytes(onnx.numpy_helper.from_array(np.asarray(array)).SerializeToString())


def export(folder, name, operators, rows, lengths, new):
    torch.manual_seed(1)
    random = np.random.default_rng(1)
    model = models[name]().eval()
    for part in model.modules():
        if isinstance(part, (nn.BatchNorm1d, nn.BatchNorm2d)):
            part.running_mean.normal_(0, 0.1)
            part.running_var.uniform_(0.5, 1.5)
    names = [f"x{i}" for i in range(len(model.inputs))]
    axes = {}
    if rows == "any":
        axes = {
            n: {0: "rows", **({a: f"length{a}" for a in ([1] if isinstance(s[0], str) else [2, 3])} if lengths else {})} for n, s in zip(names, model.inputs)
        }
    count = 3 if rows == "any" else int(rows)
    given = [numbers(random, s, count, 0) for s in model.inputs]
    folder.mkdir(parents=True)
    file = str(folder / "model.onnx")
    settings = dict(opset_version=operators, input_names=names, output_names=["y"])
    if new:
        settings.update(dynamo=True, external_data=False, dynamic_shapes=tuple(axes[n] for n in names) if axes else None)
        if axes and isinstance(model, Transformer):
            settings["dynamic_shapes"] = (settings["dynamic_shapes"],)
    else:
        settings["dynamic_axes"] = {**axes, "y": {0: "rows"}} if axes else {}
        if torch.__version__ >= "2.5":
            settings["dynamo"] = False
    torch.onnx.export(model, tuple(map(torch.from_numpy, given)), file, **settings)
    session = onnxruntime.InferenceSession(file, providers=["CPUExecutionProvider"])
    cases = [given]
    if rows == "any":
        cases += [[numbers(random, s, r, more * lengths) for s in model.inputs] for r, more in ((1, 1), (5, 4))]
    for i, case in enumerate(cases):
        feed = {v.name: case[names.index(v.name)] for v in session.get_inputs()}
        for kind, arrays in ("input", feed.values()), ("output", session.run(None, feed)):
            for k, array in enumerate(arrays):
                write(folder / f"test_data_set_{i}", kind, k, array)


# The models of the tests by whether the newer exporter writes them: operator set, and whether lengths are open
# too.
tests = {
    False: {"view": (17, False), "vit": (17, False), "lstm": (13, True), "bert": (13, True), "gpt2": (13, True), "unet": (13, True), "detector": (13, True)},
    True: {"view": (18, False), "vit": (18, False), "lstm": (18, True), "bert": (18, True), "gpt2": (18, True)},
}


def pack(file, new):
    with tempfile.TemporaryDirectory() as work:
        for name, (operators, lengths) in tests[new].items():
            export(pathlib.Path(work, "exports", f"{name}-any-{operators}"), name, operators, "any", lengths, new)
        ordinary = ["--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner"]
        subprocess.run(["tar", "--zstd", *ordinary, "-cf", file, "-C", work, "exports"], check=True)


def main():
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("to", type=pathlib.Path)
    options.add_argument("models", nargs="*", metavar="MODEL", help=", ".join(models))
    options.add_argument("--sets", default="17", help="operator sets: 13,17")
    options.add_argument("--rows", default="any", help="first dimension of the inputs: 1,3,any")
    options.add_argument("--lengths", action="store_true", help="open lengths of texts and sizes of images too")
    options.add_argument("--new", action="store_true", help="torch's newer exporter (torch 2.5 and later), which needs onnxscript")
    o = options.parse_intermixed_args()
    warnings.filterwarnings("ignore")  # of traces, which the further cases check
    if o.to.suffix == ".zst":
        return pack(o.to, o.new)
    for name in o.models or models:
        for operators in map(int, o.sets.split(",")):
            for rows in o.rows.split(","):
                export(o.to / f"{name}-{rows}-{operators}", name, operators, rows, o.lengths, o.new)


if __name__ == "__main__":
    main()
