#!/usr/bin/env python3
"""onnxnodes.py FILE: writes models of one ONNX operator each, with random inputs and ONNX Runtime's outputs.

FILE is a .tar.zst in the layout of ONNX's node tests; serving/engine/testdata/nodes.tar.zst is the one that
the tests read. Needs zstd and pip install onnx onnxruntime."""

from __future__ import annotations

import collections
import io
import itertools
import subprocess
import sys
import tarfile
from typing import Any

import numpy as np
import onnx
import onnxruntime
from onnx import TensorProto, helper, numpy_helper

rng = np.random.default_rng(1)
files: dict[str, bytes] = {}
counts: collections.Counter[str] = collections.Counter()


def normal(*shape: int) -> np.ndarray:
    return np.asarray(rng.normal(size=shape), np.float32)


def uniform(low: float, high: float, *shape: int) -> np.ndarray:
    return np.asarray(rng.uniform(low, high, shape), np.float32)


def integers(low: int, high: int, *shape: int, dtype: type = np.int64) -> np.ndarray:
    return np.asarray(rng.integers(low, high, shape), dtype)


def booleans(*shape: int) -> np.ndarray:
    return rng.random(shape) < 0.5


def ints(*values: int) -> np.ndarray:
    return np.array(values, np.int64)


def floats(*values: float) -> np.ndarray:
    return np.array(values, np.float32)


def declare(name: str, value: np.ndarray) -> onnx.ValueInfoProto:
    return helper.make_tensor_value_info(name, helper.np_dtype_to_tensor_dtype(value.dtype), value.shape)


def case(operator: str, *operands: Any, outputs: int = 1, opset: int = 17, **attributes: Any) -> None:
    """Adds a test of one node. An operand that is None is an optional input that is left out."""
    names = ["" if x is None else f"x{i}" for i, x in enumerate(operands)]
    inputs = {name: np.asarray(x) for name, x in zip(names, operands) if name}
    node = helper.make_node(operator, names, [f"y{i}" for i in range(outputs)], **attributes)
    graph = helper.make_graph([node], operator, [declare(*x) for x in inputs.items()], [onnx.ValueInfoProto(name=y) for y in node.output])
    model = helper.make_model(graph, opset_imports=[helper.make_opsetid("", opset)], ir_version=10)
    results = onnxruntime.InferenceSession(model.SerializeToString()).run(None, inputs)
    for output, result in zip(model.graph.output, results):
        output.CopyFrom(declare(output.name, result))
    counts[operator] += 1
    folder = f"nodes/{operator}_{counts[operator]}"
    files[f"{folder}/model.onnx"] = model.SerializeToString()
    for kind, tensors in ("input", inputs.values()), ("output", results):
        for i, tensor in enumerate(tensors):
            files[f"{folder}/test_data_set_0/{kind}_{i}.pb"] = numpy_helper.from_array(tensor).SerializeToString()


def unary() -> None:
    anywhere = "Abs Asinh Atan Ceil Celu Cos Cosh Elu Erf Exp Floor HardSigmoid HardSwish Identity LeakyRelu Neg Relu Round Selu Shrink Sigmoid"
    for operator in (anywhere + " Sign Sin Sinh Softplus Softsign Tanh ThresholdedRelu").split():
        case(operator, 2 * normal(2, 3, 7))
    for operator in "Acos", "Asin", "Atanh", "Tan":
        case(operator, uniform(-0.9, 0.9, 3, 7))
    for operator in "Acosh", "Log", "Reciprocal", "Sqrt":
        case(operator, uniform(1.1, 9, 3, 7))
    for operator in "Celu", "Elu", "HardSigmoid", "LeakyRelu", "Selu", "ThresholdedRelu":
        case(operator, 2 * normal(3, 7), alpha=0.4)
    for approximate in "none", "tanh":
        case("Gelu", normal(3, 7), approximate=approximate, opset=20)
    case("Mish", normal(3, 7), opset=18)
    case("Swish", normal(3, 7), opset=24)
    case("Shrink", normal(3, 7), bias=0.25, lambd=0.75)
    case("Round", floats(-2.5, -1.5, -0.5, 0.5, 1.5, 2.5).astype(np.float64))
    case("Dropout", normal(3, 7), outputs=2)
    for low, high in itertools.product([None, np.float32(-0.5)], [None, np.float32(0.75)]):
        case("Clip", normal(3, 7), low, high)
    special = floats(0, np.inf, -np.inf, np.nan, 7)
    case("IsNaN", special)
    case("IsInf", special)
    case("IsInf", special, detect_negative=0)
    for to in TensorProto.FLOAT16, TensorProto.DOUBLE, TensorProto.INT8, TensorProto.INT32, TensorProto.INT64, TensorProto.BOOL:
        case("Cast", 20 * normal(3, 7), to=to)
    for dtype in np.float16, np.float64, np.uint8, np.int64:
        case("Cast", uniform(0, 200, 3, 7).astype(dtype), to=TensorProto.FLOAT)
    case("CastLike", normal(3, 7), np.zeros((3, 7)))


def binary() -> None:
    for operator, shape in itertools.product(["Add", "Sub", "Mul", "Div", "Max", "Min", "PRelu"], [(2, 3, 5), (5,), (3, 1)]):
        case(operator, normal(2, 3, 5), uniform(0.5, 2, *shape))
    for operator, dtype in itertools.product(["Add", "Sub", "Mul", "Div", "Max", "Min", "Mod"], [np.int32, np.int64]):
        case(operator, integers(-40, 40, 3, 5, dtype=dtype), np.array([-7, -2, 1, 3, 9], dtype))
    for operator in "Sum", "Mean", "Max", "Min":
        case(operator, normal(3, 5), normal(3, 5), normal(3, 5))
    case("Mod", 5 * normal(3, 5), uniform(1, 2, 5), fmod=1)
    case("Pow", uniform(0.5, 2, 3, 5), normal(5))
    case("Pow", normal(3, 5), integers(1, 4, 5))
    for operator in "Equal", "Greater", "GreaterOrEqual", "Less", "LessOrEqual":
        case(operator, integers(0, 3, 4, 5), integers(0, 3, 5))
        case(operator, integers(0, 3, 4, 5, dtype=np.float32), integers(0, 3, 4, 5, dtype=np.float32))
    for operator in "And", "Or", "Xor":
        case(operator, booleans(3, 1, 5), booleans(3, 4, 1))
    for operator in "BitwiseAnd", "BitwiseOr", "BitwiseXor":
        case(operator, integers(-999, 999, 3, 5), integers(-999, 999, 5), opset=18)
    for direction in "LEFT", "RIGHT":
        case("BitShift", integers(0, 256, 3, 5, dtype=np.uint8), integers(0, 8, 5, dtype=np.uint8), direction=direction)
    case("BitwiseNot", integers(-999, 999, 3, 5), opset=18)
    case("Not", booleans(3, 5))
    case("Where", booleans(3, 5), normal(3, 5), normal(5))


def reductions() -> None:
    for name in "L1", "L2", "LogSum", "LogSumExp", "Max", "Mean", "Min", "Prod", "Sum", "SumSquare":
        case("Reduce" + name, uniform(0.5, 2, 2, 3, 4), opset=18)
        case("Reduce" + name, uniform(0.5, 2, 2, 3, 4), ints(-1), keepdims=0, opset=18)
        case("Reduce" + name, uniform(0.5, 2, 2, 3, 4), axes=[0, 2], opset=11)
    for operator, axis, last in itertools.product(["ArgMax", "ArgMin"], [0, -1], [0, 1]):
        case(operator, integers(0, 3, 4, 6, dtype=np.float32), axis=axis, select_last_index=last, keepdims=last)
    for operator, axis, opset in itertools.product(["Softmax", "LogSoftmax", "Hardmax"], [0, 1, -1], [11, 13]):
        case(operator, normal(2, 3, 4), axis=axis, opset=opset)
    for exclusive, reverse in itertools.product([0, 1], repeat=2):
        case("CumSum", normal(3, 5), np.int64(1), exclusive=exclusive, reverse=reverse)
    for largest in 0, 1:
        case("TopK", normal(3, 7), ints(3), largest=largest, outputs=2)
        case("Unique", integers(0, 5, 12, dtype=np.float32), sorted=largest, outputs=4)
    case("NonZero", booleans(3, 5))
    for reduction in "none", "sum", "mean":
        case("SoftmaxCrossEntropyLoss", normal(6, 4), integers(0, 4, 6), uniform(0.5, 2, 4), reduction=reduction, ignore_index=1)
        case("NegativeLogLikelihoodLoss", normal(3, 4, 2), integers(0, 4, 3, 2), reduction=reduction)


def shapes() -> None:
    x = normal(2, 3, 4)
    for axis in 0, 1, -1:
        case("Flatten", x, axis=axis)
        case("Concat", x, normal(2, 3, 4), axis=axis)
        case("Unsqueeze", x, ints(axis))
        case("Gather", x, integers(-2, 2, 2, 3), axis=axis)
        case("GatherElements", x, integers(-2, 2, 2, 3, 4), axis=axis)
        case("Compress", x, np.array([False, True]), axis=axis)
        case("OneHot", integers(-5, 5, 2, 3), np.int64(5), floats(-1, 3), axis=axis)
    for shape in ints(4, -1), ints(0, 2, 6), ints(24):
        case("Reshape", x, shape)
    case("Transpose", x)
    case("Transpose", x, perm=[0, 2, 1])
    case("Squeeze", normal(2, 1, 3, 1), ints(1, -1))
    case("Expand", normal(3, 1), ints(2, 1, 4))
    case("Tile", x, ints(1, 2, 3))
    case("Slice", x, ints(1, -3), ints(99, -1), ints(1, 2))
    case("Slice", x, ints(-1), ints(-99), ints(2), ints(-2))
    case("Split", x, ints(1, 3), axis=2, outputs=2)
    case("Split", normal(2, 7), axis=1, num_outputs=3, outputs=3, opset=18)
    case("Shape", x, start=1)
    case("Size", x)
    case("ConstantOfShape", ints(2, 3), value=numpy_helper.from_array(floats(1.5)))
    case("Range", np.int64(11), np.int64(2), np.int64(-4))
    case("Range", np.float32(0.5), np.float32(3), np.float32(0.75))
    case("EyeLike", normal(3, 5), k=1)
    for upper, k in itertools.product([0, 1], [-1, 1]):
        case("Trilu", x, np.int64(k), upper=upper)
    for mode in "constant", "edge", "reflect":
        case("Pad", x, ints(0, 1, 2, 0, 2, 1), np.float32(0.5), mode=mode)
    for mode in "DCR", "CRD":
        case("DepthToSpace", normal(2, 8, 2, 3), blocksize=2, mode=mode)
    case("SpaceToDepth", normal(2, 2, 4, 6), blocksize=2)
    case("ReverseSequence", x, ints(3, 2), batch_axis=0, time_axis=1)
    case("GatherND", x, integers(0, 2, 5, 2))
    case("GatherND", x, integers(0, 3, 2, 1), batch_dims=1)
    case("Scatter", normal(2, 5), ints(4, 0, 1, 3).reshape(2, 2), normal(2, 2), axis=1, opset=10)
    for reduction in "none", "add", "mul":
        case("ScatterElements", normal(2, 5), ints(-1, 0, 1, 3).reshape(2, 2), normal(2, 2), axis=1, reduction=reduction)
        case("ScatterND", x, ints(1, 2, 0, 1).reshape(2, 2), normal(2, 4), reduction=reduction)


def products() -> None:
    for a, b in ((3, 4), (4, 5)), ((2, 3, 4), (2, 4, 5)), ((2, 1, 3, 4), (3, 4, 2)), ((3, 4), (4,)):
        case("MatMul", normal(*a), normal(*b))
    for a, b in itertools.product([0, 1], repeat=2):
        case("Gemm", normal(*[(3, 4), (4, 3)][a]), normal(*[(4, 5), (5, 4)][b]), normal(5), transA=a, transB=b, alpha=0.5, beta=2.0)
    case("Einsum", normal(2, 3, 4), normal(2, 5, 4), equation="bik,bjk->bij")
    case("Einsum", normal(2, 3, 3), equation="...ii->...i")
    case("Det", normal(2, 3, 3))
    for causal in 0, 1:
        case("Attention", normal(2, 4, 3, 8), normal(2, 2, 3, 8), normal(2, 2, 3, 8), is_causal=causal, opset=23)
        case("RotaryEmbedding", normal(2, 2, 3, 8), normal(6, 4), normal(6, 4), integers(0, 6, 2, 3), interleaved=causal, opset=23)


def norms() -> None:
    x = normal(2, 4, 3, 3)
    case("BatchNormalization", x, normal(4), normal(4), normal(4), uniform(0.5, 2, 4), epsilon=0.01)
    case("InstanceNormalization", x, normal(4), normal(4))
    case("GroupNormalization", x, normal(4), normal(4), num_groups=2, opset=21)
    case("LayerNormalization", x, normal(3), normal(3), outputs=3)
    case("LayerNormalization", x, normal(4, 3, 3), axis=1)
    case("RMSNormalization", x, normal(3), opset=23)
    case("MeanVarianceNormalization", x)
    case("LRN", x, size=3, alpha=0.1)
    for p in 1, 2:
        case("LpNormalization", x, axis=1, p=p)


def images() -> None:
    x = normal(2, 4, 7, 6)
    windows: list[dict[str, Any]] = [{}, {"strides": [2, 2], "pads": [1, 0, 1, 1]}, {"strides": [2, 2], "auto_pad": "SAME_LOWER"}]
    for window in windows:
        case("Conv", x, normal(3, 4, 3, 2), normal(3), **window)
        case("ConvTranspose", x, normal(4, 3, 3, 2), normal(3), **window)
        for operator in "MaxPool", "AveragePool", "LpPool":
            case(operator, x, kernel_shape=[3, 2], **window)
    case("Conv", x, normal(6, 2, 2, 2), group=2, dilations=[2, 2])
    case("Conv", normal(2, 3, 9), normal(4, 3, 3))
    case("ConvTranspose", x, normal(4, 2, 2, 2), strides=[2, 3], output_padding=[1, 1])
    case("MaxPool", x, kernel_shape=[2, 2], strides=[2, 2], ceil_mode=1, outputs=2)
    case("MaxPool", x, kernel_shape=[2, 2], dilations=[2, 2])
    case("AveragePool", x, kernel_shape=[3, 3], pads=[1, 1, 1, 1], count_include_pad=1)
    case("GlobalAveragePool", x)
    case("GlobalMaxPool", x)
    small = normal(1, 2, 4, 5)
    for mode, coordinates in itertools.product(["nearest", "linear", "cubic"], ["half_pixel", "align_corners", "asymmetric"]):
        case("Resize", small, None, floats(1, 1, 2, 2), mode=mode, coordinate_transformation_mode=coordinates)
        case("Resize", small, None, None, ints(1, 2, 3, 4), mode=mode, coordinate_transformation_mode=coordinates)
    case("Upsample", small, floats(1, 1, 2, 3), opset=9)
    for mode, padding in itertools.product(["nearest", "bilinear", "bicubic"], ["zeros", "border", "reflection"]):
        case("GridSample", small, uniform(-1.2, 1.2, 1, 3, 3, 2), mode=mode, padding_mode=padding)
    corners = uniform(0, 2, 1, 12, 2)
    case("NonMaxSuppression", np.concatenate([corners, corners + 2], 2), uniform(0, 1, 1, 2, 12), ints(4), floats(0.4), floats(0.2))


def quantized() -> None:
    scale, zero = np.float32(0.05), np.uint8(120)
    a, b = integers(0, 256, 3, 4, dtype=np.uint8), integers(0, 256, 4, 5, dtype=np.uint8)
    x, w = integers(0, 256, 1, 2, 4, 4, dtype=np.uint8), integers(0, 256, 3, 2, 2, 2, dtype=np.uint8)
    case("QuantizeLinear", 4 * normal(3, 4), scale, zero)
    case("QuantizeLinear", normal(3, 4), uniform(0.01, 0.1, 4), integers(-9, 9, 4, dtype=np.int8))
    case("DequantizeLinear", a, scale, zero)
    case("DynamicQuantizeLinear", normal(3, 4), outputs=3)
    case("MatMulInteger", a, b, zero, zero)
    case("ConvInteger", x, w, zero, zero)
    case("QLinearMatMul", a, scale, zero, b, scale, zero, np.float32(0.7), zero)
    case("QLinearConv", x, scale, zero, w, scale, zero, np.float32(0.7), zero)


def recurrent() -> None:
    for (operator, gates), direction in itertools.product([("RNN", 1), ("GRU", 3), ("LSTM", 4)], ["forward", "reverse", "bidirectional"]):
        ways, hidden = 1 + (direction == "bidirectional"), 3
        weights = normal(ways, gates * hidden, 5) / 2, normal(ways, gates * hidden, hidden) / 2, normal(ways, 2 * gates * hidden) / 2
        case(operator, normal(4, 2, 5), *weights, hidden_size=hidden, direction=direction, outputs=3 if operator == "LSTM" else 2)


def control() -> None:
    row, flag, node = normal(3), np.array(True), helper.make_node
    branches = {
        name: helper.make_graph([node("Constant", [], [name], value=numpy_helper.from_array(normal(3)))], name, [], [declare(name, row)])
        for name in ("then_branch", "else_branch")
    }
    for condition in True, False:
        case("If", np.array(condition), **branches)
    nodes = [node("Mul", ["state", "item"], ["next"]), node("Neg", ["next"], ["out"])]
    body = helper.make_graph(nodes, "body", [declare("state", row), declare("item", row)], [declare("next", row), declare("out", row)])
    case("Scan", row, normal(4, 3), body=body, num_scan_inputs=1, outputs=2)
    nodes = [node("Identity", ["go"], ["again"]), node("Tanh", ["state"], ["next"]), node("Neg", ["next"], ["out"])]
    inputs = [declare("turn", np.array(0, np.int64)), declare("go", flag), declare("state", row)]
    body = helper.make_graph(nodes, "body", inputs, [declare("again", flag), declare("next", row), declare("out", row)])
    case("Loop", np.int64(3), flag, row, body=body, outputs=2)


def main() -> None:
    onnxruntime.set_default_logger_severity(4)
    for family in unary, binary, reductions, shapes, products, norms, images, quantized, recurrent, control:
        family()
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    subprocess.run(["zstd", "-q", "-f", "-19", "-o", sys.argv[1]], input=packed.getvalue(), check=True)
    print(f"{counts.total()} tests of {len(counts)} operators")


main()
