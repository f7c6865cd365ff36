#!/usr/bin/env python3
"""onnxgradients.py FILE.tar.zst: exports tiny models of torch, with random weights, and keeps torch's gradients.

Each folder has model.onnx and torch.onnx. The initialisers of the second are a batch ("input" and "target"), the
"output", and the gradient of half the squared error under each parameter's name.
Needs zstd, and pip install torch torchvision transformers onnx onnxruntime.
"""

import pathlib
import subprocess
import sys
import tempfile
import warnings

import numpy as np
import onnx
import onnxexports
import torch
from torch import nn
from torchvision.models import efficientnet, mobilenetv2, mobilenetv3, resnet

ROWS = 3


def pictures(*blocks: nn.Module) -> nn.Module:
    """A classifier around blocks of 8 channels."""
    stem = [nn.Conv2d(3, 8, 3, 2, 1, bias=False), nn.BatchNorm2d(8), nn.ReLU(), nn.MaxPool2d(3, 2, 1)]
    model = nn.Sequential(*stem, *blocks, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(8, 3))
    model.inputs = [(3, 20, 20)]
    return model


def llama() -> nn.Module:
    sizes = dict(vocab_size=30, num_key_value_heads=1, use_cache=False, **onnxexports.small)
    return onnxexports.Transformer("LlamaForCausalLM", "LlamaConfig", **sizes)


shared = ("perceptron", "view", "unet", "resized", "lstm", "gru", "bert", "gpt2", "vit")
models = {name: onnxexports.models[name] for name in shared} | {
    "llama": llama,
    "resnet": lambda: pictures(resnet.BasicBlock(8, 8), resnet.Bottleneck(8, 2)),
    "mobilenet2": lambda: pictures(mobilenetv2.InvertedResidual(8, 8, 1, 2)),
    "mobilenet3": lambda: pictures(mobilenetv3.InvertedResidual(mobilenetv3.InvertedResidualConfig(8, 3, 16, 8, True, "HS", 1, 1, 1), nn.BatchNorm2d)),
    "efficientnet": lambda: pictures(efficientnet.MBConv(efficientnet.MBConvConfig(2, 3, 1, 8, 8, 1), 0.1, nn.BatchNorm2d)),
    "mixed": lambda: pictures(
        nn.GroupNorm(2, 8),
        nn.PReLU(8),
        nn.ReflectionPad2d(1),
        nn.AvgPool2d(2, ceil_mode=True, count_include_pad=False),
        nn.ELU(),
        nn.MaxPool2d(3, 2, ceil_mode=True),
    ),
}
# These are exported a second time, for batches of one row only.
single = ("view", "vit", "bert")


def export(folder: pathlib.Path, name: str, open_rows: bool) -> None:
    torch.manual_seed(1)
    random = np.random.default_rng(1)
    model = models[name]().eval()
    with torch.no_grad():
        for p in model.parameters():
            p.add_(0.1 * torch.randn_like(p))
        for part in model.modules():
            if isinstance(part, nn.Embedding):
                part.padding_idx = None  # whose row torch leaves out of the gradient, which no file says
            if isinstance(part, (nn.BatchNorm1d, nn.BatchNorm2d)):
                part.running_mean.normal_(0, 0.1)
                part.running_var.uniform_(0.5, 1.5)
    given = [torch.from_numpy(onnxexports.numbers(random, spec, ROWS, 0)) for spec in model.inputs]
    names = [f"x{i}" for i in range(len(given))]
    folder.mkdir(parents=True)
    torch.onnx.export(
        model,
        tuple(x if open_rows else x[:1] for x in given),
        str(folder / "model.onnx"),
        opset_version=17,
        input_names=names,
        output_names=["y"],
        dynamic_axes={n: {0: "rows"} for n in [*names, "y"]} if open_rows else {},
        do_constant_folding=False,  # which would transpose weights and rename them
        dynamo=False,
    )
    output = model(*given)
    target = output.detach() + torch.randn_like(output)
    ((output - target) ** 2 / 2).sum().backward()
    tensors = {"input": torch.cat([x.flatten(1).float() for x in given], 1), "target": target, "output": output.detach()}
    tensors |= {n: p.grad for n, p in model.named_parameters() if p.grad is not None}
    initialisers = [onnx.numpy_helper.from_array(x.numpy(), n) for n, x in tensors.items()]
    declared = [onnx.helper.make_tensor_value_info("output", onnx.TensorProto.FLOAT, output.shape)]
    graph = onnx.helper.make_graph([], name, [], declared, initialisers)
    onnx.save(onnx.helper.make_model(graph, ir_version=8, opset_imports=[onnx.helper.make_opsetid("", 17)]), folder / "torch.onnx")


def main() -> None:
    warnings.filterwarnings("ignore")  # of traces, whose outputs the tests compare
    with tempfile.TemporaryDirectory() as work:
        for name in models:
            export(pathlib.Path(work, "gradients", name), name, True)
        for name in single:
            export(pathlib.Path(work, "gradients", f"{name}-single"), name, False)
        ordinary = ["--sort=name", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner"]
        subprocess.run(["tar", "--zstd", *ordinary, "-cf", sys.argv[1], "-C", work, "gradients"], check=True)


if __name__ == "__main__":
    main()
