"""onnxcheck.py VERSION...: checks model.onnx and model.safetensors of a bundle's versions."""

import json
import struct
import sys

import onnx
import onnx.numpy_helper
import torch


def weights(path):
    """The tensors of a file, as https://github.com/huggingface/safetensors lays them out."""
    with open(path, "rb") as file:
        text = file.read()
    (size,) = struct.unpack("<Q", text[:8])
    types = {"F32": torch.float32, "I64": torch.int64}
    tensors = {}
    for name, about in json.loads(text[8 : 8 + size]).items():
        if name == "__metadata__":
            continue
        begin, end = about["data_offsets"]
        data = bytearray(text[8 + size + begin : 8 + size + end])
        tensors[name] = torch.frombuffer(data, dtype=types[about["dtype"]]).reshape(about["shape"])
    return tensors


for version in sys.argv[1:]:
    path = f"{version}/model.onnx"
    onnx.checker.check_model(path, full_check=True)
    model = onnx.load(path)
    tensors = weights(f"{version}/model.safetensors")
    alike = 0
    for constant in model.graph.initializer:
        if constant.name in tensors:
            same = torch.from_numpy(onnx.numpy_helper.to_array(constant).copy())
            if not torch.equal(same.flatten(), tensors[constant.name].flatten()):
                sys.exit(f"{version}: {constant.name} has other numbers in model.safetensors")
            alike += 1
    if not alike:
        sys.exit(f"{version}: no weight of the model is in model.safetensors")
    print(f"{version.split('/')[-2]}: {len(model.graph.node)} nodes are right, {alike} of {len(tensors)} tensors are the model's weights")
