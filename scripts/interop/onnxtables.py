#!/usr/bin/env python3
"""Checks the cases in a folder: each JSON file has a model, its input and the output to expect, in base64."""

import base64
import json
import sys
from pathlib import Path

import numpy as np
import onnx
import onnxruntime


def check(path: Path) -> None:
    case = {name: base64.b64decode(value) for name, value in json.loads(path.read_text()).items()}
    onnx.checker.check_model(onnx.load_from_string(case["model"]), full_check=True)
    session = onnxruntime.InferenceSession(case["model"], providers=["CPUExecutionProvider"])
    rows = np.frombuffer(case["input"], "<f4").reshape(-1, session.get_inputs()[0].shape[1])
    want = np.frombuffer(case["output"], "<f4").reshape(len(rows), -1)
    for count in (1, len(rows)):  # ONNX Runtime has other code for a single row.
        (got,) = session.run(None, {"input": rows[:count]})
        np.testing.assert_allclose(got, want[:count], rtol=1e-6, atol=1e-5, err_msg=path.stem)


if __name__ == "__main__":
    paths = sorted(Path(sys.argv[1]).glob("*.json"))
    if not paths:
        sys.exit(f"no cases in {sys.argv[1]}")
    for each in paths:
        check(each)
    print(f"ONNX Runtime {onnxruntime.__version__} answers as gorun does by {len(paths)} models")
