#!/usr/bin/env python3
"""Prints internal/formats/forest/testdata/xgboost.json: trees that XGBoost grew, rows, and its scores and SHAP values."""

import json
import math
from typing import Any

import numpy as np
import xgboost

CATEGORIES = [0, 0, 0, 9, 0]
CLASSES = 3
ROWS = 12


def short(x: float) -> float | None:
    """The fewest digits that give the same float32, or None for a missing value."""
    return None if math.isnan(x) else float(str(np.float32(x)))


def nodes(tree: dict[str, Any]) -> list[dict[str, object]]:
    """XGBoost's nodes as those of internal/formats/forest."""
    sets = {
        node: tree["categories"][start : start + size]
        for node, start, size in zip(tree["categories_nodes"], tree["categories_segments"], tree["categories_sizes"], strict=True)
    }
    out: list[dict[str, object]] = []
    for i, (left, right) in enumerate(zip(tree["left_children"], tree["right_children"], strict=True)):
        condition, missing_left = tree["split_conditions"][i], bool(tree["default_left"][i])
        node: dict[str, object] = {"Feature": tree["split_indices"][i], "Cover": tree["sum_hessian"][i]}
        if left < 0:
            node |= {"Feature": -1, "Value": condition}
        elif i in sets:  # XGBoost sends a set's members to the right.
            node |= {"Set": sorted(sets[i]), "Left": right, "Right": left, "MissingLeft": not missing_left}
        else:  # It goes left below the condition, not at it.
            below = np.nextafter(np.float32(condition), np.float32(-np.inf))
            node |= {"Threshold": short(float(below)), "Left": left, "Right": right, "MissingLeft": missing_left}
        out.append(node)
    return out


def golden() -> dict[str, object]:
    random = np.random.default_rng(1)
    x = random.normal(size=(600, len(CATEGORIES))).round(1).astype(np.float32)
    x[:, 3] = random.integers(CATEGORIES[3], size=len(x))
    y = np.digitize(x[:, 0] * x[:, 1] + x[:, 2] + x[:, 3] % 3 + random.normal(size=len(x)) / 2, [0.3, 1.7])
    x[random.random(x.shape) < 0.15] = np.nan
    types = ["c" if count else "q" for count in CATEGORIES]
    options = {"objective": "multi:softprob", "num_class": CLASSES, "max_depth": 4, "base_score": 0.5, "nthread": 1}
    booster = xgboost.train(options, xgboost.DMatrix(x, y, feature_types=types, enable_categorical=True), 2)
    model = json.loads(booster.save_raw("json"))["learner"]["gradient_booster"]["model"]
    trees = [{"Nodes": nodes(t), "Output": k} for t, k in zip(model["trees"], model["tree_info"], strict=True)]
    asked = xgboost.DMatrix(x[:ROWS], feature_types=types, enable_categorical=True)
    return {
        "XGBoost": xgboost.__version__,
        "Forest": {"Trees": trees, "Base": [0.5] * CLASSES, "Columns": len(CATEGORIES), "Categories": CATEGORIES},
        "Rows": [short(v) for v in x[:ROWS].flat],
        "Scores": [short(v) for v in booster.predict(asked, output_margin=True).flat],
        "Values": [short(v) for v in booster.predict(asked, pred_contribs=True).flat],
    }


if __name__ == "__main__":
    print(json.dumps(golden(), separators=(",", ":")))
