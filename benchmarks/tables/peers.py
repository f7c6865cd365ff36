"""Measures gorun's peers, and judges the answers of all by one rule. Each line of input is a request in JSON, and gets one in reply."""

from __future__ import annotations

import importlib.metadata
import json
import os
import sys
import time
from typing import Any

import numpy as np
import sets
from numpy.typing import NDArray

Task = dict[str, Any]
Scores = NDArray[Any]
NEAREST = 10


def now() -> NDArray[np.float64]:
    return np.array([time.perf_counter(), time.process_time()])


def estimator(peer: str, t: Task) -> Any:
    """A peer's learner, with the settings that gorun has."""
    if peer == "xgboost":
        from xgboost import XGBClassifier

        return XGBClassifier(
            n_estimators=t["trees"], max_depth=t["depth"], learning_rate=t["rate"], max_bin=t["bins"], n_jobs=t["threads"], enable_categorical=True
        )
    if peer == "lightgbm":
        from lightgbm import LGBMClassifier

        leaves = 2 ** t["depth"]
        return LGBMClassifier(
            n_estimators=t["trees"], max_depth=t["depth"], num_leaves=leaves, learning_rate=t["rate"], max_bin=t["bins"] - 1, n_jobs=t["threads"], verbose=-1
        )
    from sklearn.cluster import KMeans
    from sklearn.decomposition import PCA
    from sklearn.linear_model import LogisticRegression

    if t["kind"] == "linear":
        return LogisticRegression(C=1 / (t["l2"] * t["rows"]), max_iter=t["iterations"])
    if t["kind"] == "kmeans":
        return KMeans(t["k"], max_iter=t["iterations"], random_state=1)
    return PCA(t["k"], random_state=1)


def fit(peer: str, t: Task) -> Task:
    model = estimator(peer, t)
    began = now()
    x, y = sets.read(t["train"])
    read = now()
    model.fit(x, y)
    fitted = now()
    asked, _ = sets.read(t["test"], x)
    if t["kind"] == "trees":
        scores = model.predict_proba(asked)
    elif t["kind"] == "linear":
        scores = model.decision_function(asked)
    else:
        scores = model.transform(asked) * (-1 if t["kind"] == "kmeans" else 1)
    return {"read": list(read - began), "fit": list(fitted - read), "quality": judge(t, scores)}


def hnsw(t: Task) -> Task:
    import hnswlib

    began = now()
    x, _ = sets.read(t["train"])
    read = now()
    index = hnswlib.Index("l2", x.shape[1])
    index.init_index(len(x), M=t["links"], ef_construction=t["effort"])
    index.add_items(x, num_threads=t["threads"])
    fitted = now()
    asked, _ = sets.read(t["test"])
    searches = []
    for breadth in t["breadths"]:
        index.set_ef(breadth)
        before = now()
        found = index.knn_query(asked, NEAREST, num_threads=1)[0]
        searches.append({"breadth": breadth, "seconds": (now() - before)[0], "found": found.ravel().tolist()})
    return {"read": list(read - began), "fit": list(fitted - read), "searches": searches}


def nearest(t: Task) -> list[int]:
    """The true neighbours of each row of the test."""
    x, asked = (sets.read(t[part])[0].astype(np.float64) for part in ("train", "test"))
    distances = (x * x).sum(1) - 2 * asked @ x.T
    return list(np.argpartition(distances, NEAREST)[:, :NEAREST].ravel().tolist())


def judge(t: Task, scores: Scores) -> float:
    """The error of trees, a linear model's mean loss, the inertia a row of clusters, or the share of the variance that components explain."""
    x, y = sets.read(t["test"])
    scores = np.asarray(scores, np.float64).reshape(len(y), -1)
    if t["kind"] == "pca":
        return float(scores.var(0).sum() / x.var(0, dtype=np.float64).sum())
    if t["kind"] == "kmeans":
        cluster = scores.argmax(1)
        return float(sum(x[cluster == c].var(0, dtype=np.float64).sum() * (cluster == c).mean() for c in np.unique(cluster)))
    if scores.shape[1] == 1:  # the second class's logit
        scores = np.hstack([np.zeros_like(scores), scores])
    if t["kind"] == "trees":
        return float((scores.argmax(1) != y).mean())
    return float((np.logaddexp.reduce(scores, axis=1) - scores[np.arange(len(y)), y]).mean())


def version(package: str) -> str:
    module = {"scikit-learn": "sklearn", "spark": "pyspark"}.get(package, package)
    return str(getattr(importlib.import_module(module), "__version__", None) or importlib.metadata.version(package))


def answer(do: str, t: Task) -> Task:
    if do == "make":
        sets.make(**t)
        return {}
    if do == "judge":
        return {"quality": judge(t, np.fromfile(t["scores"], "<f4"))}
    if do == "nearest":
        return {"searches": [{"found": nearest(t)}]}
    if do == "pyarrow":
        began = now()
        sets.read(t["train"])
        result: Task = {"read": list(now() - began)}
    elif do == "spark":
        import mllib

        result, scores = mllib.fit(t)
        result["quality"] = judge(t, scores)
    else:
        result = hnsw(t) if do == "hnswlib" else fit(do, t)
    return {**result, "version": version(do)}


def main() -> None:
    sets.warm()
    with os.fdopen(os.dup(1), "w") as replies:
        os.dup2(2, 1)  # what libraries print is no reply
        for line in sys.stdin:
            print(json.dumps(answer(**json.loads(line))), file=replies, flush=True)


if __name__ == "__main__":
    main()
