#!/usr/bin/env python3
"""onnxtrained.py FOLDER: ONNX's own check and ONNX Runtime on files that gorun has trained.

    go test ./worker/imported -keep FOLDER
    go test ./serving/export -keep FOLDER
    go test ./worker/graph -run TestConformance -keep FOLDER

write them, each beside a case: its inputs, and the outputs of the model that was trained.
Needs pip install onnx onnxruntime.
"""

import pathlib
import sys

import numpy as np
import onnx
import onnxruntime


def difference(file: pathlib.Path) -> float:
    """How far ONNX Runtime is from the case, as a part of its largest output, or of 1."""
    onnx.checker.check_model(file, full_check=True)
    case = {t.name: onnx.numpy_helper.to_array(t) for t in onnx.load_model_from_string(file.with_suffix(".case").read_bytes()).graph.initializer}
    session = onnxruntime.InferenceSession(file, providers=["CPUExecutionProvider"])
    names = [output.name for output in session.get_outputs()]
    wanted = [case.pop("want")] if "want" in case else [case.pop(f"want:{name}") for name in names]
    if session.get_inputs()[0].shape[0] == 1:
        count = len(next(iter(case.values())))
        rows = [session.run(None, {name: x[i : i + 1] for name, x in case.items()}) for i in range(count)]
        answers = [np.concatenate([part.ravel() for part in parts]) for parts in zip(*rows)]
    else:
        answers = session.run(None, case)
    errors = [np.abs(got.ravel() - want.ravel()).max() / max(np.abs(want).max(), 1) for got, want in zip(answers, wanted)]
    return float(np.max(errors))


def main() -> None:
    differences = {file.stem: difference(file) for file in sorted(pathlib.Path(sys.argv[1]).glob("*.onnx"))}
    wrong = {name: d for name, d in differences.items() if not d <= 1e-5}
    if wrong or not differences:
        sys.exit(f"of {len(differences)} files, ONNX Runtime answers these otherwise: {wrong}")
    print(f"{len(differences)} files: ONNX Runtime is at most {max(differences.values()):.1g} from the trained models")


if __name__ == "__main__":
    main()
