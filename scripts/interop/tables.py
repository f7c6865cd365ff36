#!/usr/bin/env python3
"""tables.py GORUN FOLDER: ONNX's own check and ONNX Runtime on the models of gorun learn.

ONNX Runtime gets numbers that are made here, by what preprocessing.json says, as a user without gorun
would make them. Its answers must be those of gorun predict. Then tablequality.py compares the models with
LightGBM's. Needs pip install onnx onnxruntime lightgbm scikit-learn.
"""

import csv
import datetime
import json
import math
import os
import pathlib
import random
import subprocess
import sys

import numpy as np
import onnx
import onnxruntime
import tablequality

Row = dict[str, str]

FEATURES = "distance,hour,carrier,night,day"
TABLE = ["train.csv", "--columns", FEATURES]
TREES = ["trees", "--trees", "20", "--depth", "4"]
# Each model by its name, with the arguments of gorun learn.
MODELS = {
    "trees-two": [*TREES, *TABLE, "--target", "late", "-np", "2"],
    "trees-many": [*TREES, *TABLE, "--target", "cause"],
    "trees-number": [*TREES, *TABLE, "--target", "minutes"],
    "trees-count": [*TREES, *TABLE, "--target", "calls", "--objective", "poisson", "--task", "numbers"],
    "trees-encoded": [*TREES, *TABLE, "--target", "late", "--encode", "target"],
    "trees-wide": [*TREES, "train.csv", "--columns", f"{FEATURES},flight", "--target", "air"],
    "trees-quantile": [*TREES, *TABLE, "--target", "minutes", "--objective", "quantile", "--quantile", "0.9"],
    "trees-sparse": [*TREES, "train.svm"],
    "linear-two": ["linear", *TABLE, "--target", "late"],
    "linear-many": ["linear", *TABLE, "--target", "cause", "--encode", "hash", "--encode-width", "4"],
    "linear-number": ["linear", *TABLE, "--target", "minutes"],
    "linear-sparse": ["linear", "train.svm", "--l1", "1e-3"],
    "kmeans": ["kmeans", *TABLE, "--k", "4"],
    "pca": ["pca", *TABLE, "--components", "3"],
    "neighbours": ["neighbours", "train.svm", "--k", "1", "--search-effort", "2000"],
}


def flights(rng: random.Random, count: int, carriers: list[str]) -> list[Row]:
    """Rows with numbers, categories, booleans and dates, of which a tenth is missing."""
    rows = []
    for i in range(count):
        distance, hour, carrier = rng.uniform(100, 3000), rng.randrange(24), rng.choice(carriers)
        minutes = distance / 100 + hour + 15 * (carrier in ("B6", "UA")) + rng.gauss(0, 3)
        day = datetime.date(2024, 1, 1) + datetime.timedelta(rng.randrange(365))
        row = {"distance": f"{distance:.2f}", "hour": str(hour), "carrier": carrier, "night": str(hour > 19), "day": str(day)}
        row["flight"] = f"{carrier}{i % 80}"  # more categories than bins
        row = {name: "" if rng.random() < 0.1 else cell for name, cell in row.items()}
        row["hour"] = row["hour"] or "NA"
        cause = ["crew", "none of these", "weather"][int(minutes / 12) % 3]
        targets = {"late": "yes" if minutes > 32 else "no", "cause": cause, "minutes": f"{minutes:.3f}", "calls": str(int(abs(minutes) / 8))}
        targets["air"] = f"{minutes + 7.5 * (i % 80):.3f}"
        rows.append({"id": f"f{i}"} | targets | row)
    return rows


def clicks(rng: random.Random, count: int) -> list[Row]:
    """Sparse rows, by the indices of a libsvm file."""
    return [{str(k): f"{rng.uniform(0.1, 2):.3f}" for k in sorted(rng.sample(range(1, 41), 6))} for _ in range(count)]


def write(path: pathlib.Path, rows: list[Row]) -> None:
    """Writes rows as CSV, or as libsvm with a label that their first columns decide."""
    with path.open("w", newline="") as file:
        if path.suffix == ".svm":
            file.writelines(f"{int(min(map(int, row)) < 5)} {' '.join(f'{k}:{v}' for k, v in row.items())}\n" for row in rows)
            return
        out = csv.DictWriter(file, sorted(rows[0], reverse=path.stem == "new"))
        out.writeheader()
        out.writerows(rows)


def numbers(rows: list[Row], preprocessing: pathlib.Path) -> np.ndarray:
    """The input of a model."""
    about = json.loads(preprocessing.read_text())
    table = about["table"]
    counted = table.get("numbered")
    names = [f"{counted.get('prefix', '')}{counted['from'] + i}" for i in range(counted["count"])] if counted else about["columns"]

    def number(name: str, cell: str) -> float:
        if (categories := table.get("categories", {}).get(name)) is not None:
            return categories.index(cell) if cell in categories else math.nan
        if cell in ("", "NA"):
            return math.nan
        kind = table.get("kinds", {}).get(name)
        if kind == "date":
            return (datetime.date.fromisoformat(cell) - datetime.date(1970, 1, 1)).days
        return float(cell == "True") if kind == "boolean" else float(cell)

    return np.array([[number(name, row.get(name, "0")) for name in names] for row in rows], np.float32)


def difference(version: pathlib.Path, rows: list[Row], answers: pathlib.Path) -> float:
    """How far ONNX Runtime is from the answers, as a part of the largest, or of 1. Another label is infinitely far."""
    onnx.checker.check_model(version / "model.onnx", full_check=True)
    session = onnxruntime.InferenceSession(version / "model.onnx", providers=["CPUExecutionProvider"])
    outputs = session.run(None, {"input": numbers(rows, version / "preprocessing.json")})
    theirs = [column for output in outputs for column in output.reshape(len(rows), -1).T]
    with answers.open(newline="") as file:
        ours = list(zip(*list(csv.reader(file))[1:], strict=True))
    if len(set(ours[0])) < 2:
        sys.exit(f"{version} has one answer for all rows, which shows nothing")
    far = []
    for got, want in zip(theirs, ours, strict=True):
        if got.dtype.kind == "f":
            far.append(np.abs(got - np.array(want, float)).max() / max(np.abs(got).max(), 1))
        else:
            far.append(0 if tuple(map(str, got)) == want else math.inf)
    return float(np.max(far))


def main() -> None:
    gorun, work = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).resolve()
    homes = {f"XDG_{kind}_HOME": str(work / kind.lower()) for kind in ("CACHE", "DATA", "STATE")}

    def run(*arguments: str) -> str:
        done = subprocess.run([gorun, *arguments], cwd=work, env=os.environ | homes, capture_output=True, text=True, timeout=300, check=False)
        if done.returncode != 0:
            sys.exit(f"gorun {' '.join(arguments)}: status {done.returncode}\n{done.stderr}")
        return done.stdout

    rng, carriers = random.Random(1), ["AA", "B6", "DL", "UA", "WN"]
    new = {".csv": flights(rng, 300, [*carriers, "ZZ"]), ".svm": clicks(rng, 300)}
    for suffix, rows in {".csv": flights(rng, 2000, carriers), ".svm": clicks(rng, 2000)}.items():
        write(work / f"train{suffix}", rows)
        write(work / f"new{suffix}", new[suffix])
    differences = {}
    for name, arguments in MODELS.items():
        suffix = ".svm" if "train.svm" in arguments else ".csv"
        run("learn", *arguments, "-o", name)
        run("predict", name, f"new{suffix}", "-o", f"{name}.csv")
        differences[name] = difference(work / name / "1", new[suffix], work / f"{name}.csv")
    wrong = {name: d for name, d in differences.items() if not d <= 1e-5}
    if wrong:
        sys.exit(f"of {len(differences)} models, ONNX Runtime answers these otherwise: {wrong}")
    print(f"{len(differences)} models: ONNX Runtime has the same labels, and numbers at most {max(differences.values()):.1g} from gorun predict's")
    if faults := tablequality.compare(run, work):
        sys.exit("\n".join(faults))


if __name__ == "__main__":
    main()
