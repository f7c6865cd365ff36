"""The models and metrics of gorun learn beside LightGBM's and scikit-learn's. scripts/interop/tables.py runs it."""

import json
import pathlib
from collections.abc import Callable
from dataclasses import dataclass

import lightgbm
import numpy as np
from sklearn import linear_model, metrics

Run = Callable[..., str]  # runs gorun with these arguments, and returns its standard output

ROWS, HELD, GROUP = 30000, 10000, 20


@dataclass
class Data:
    """Columns, of which those named c… hold categories, and a target. The first ROWS rows are for training."""

    columns: dict[str, np.ndarray]
    y: np.ndarray
    objective: str = "regression"  # by LightGBM's name

    def write(self, work: pathlib.Path) -> None:
        columns = self.columns | {"y": self.y} | ({"q": np.arange(len(self.y)) // GROUP} if self.objective == "lambdarank" else {})
        cells = np.column_stack(list(columns.values()))
        for name, part in ("a.csv", cells[:ROWS]), ("b.csv", cells[ROWS:]):
            np.savetxt(work / name, part, "%.9g", ",", header=",".join(columns), comments="")

    def flags(self) -> list[str]:
        categories = [f"--categories={name}" for name in self.columns if name.startswith("c")]
        return ["a.csv", "--validate", "b.csv", "--target", "y", "--json", *categories, *(["--group", "q"] if self.objective == "lambdarank" else [])]

    def lightgbm(self, **settings: object) -> np.ndarray:
        """Returns LightGBM's predictions for the held-out rows, by default with its default settings."""
        x = np.column_stack(list(self.columns.values()))
        categories = [i for i, name in enumerate(self.columns) if name.startswith("c")]
        groups = [GROUP] * (ROWS // GROUP) if self.objective == "lambdarank" else None
        classes = int(self.y.max()) + 1 if self.objective == "multiclass" else 1
        usual = {"objective": self.objective, "num_class": classes, "verbose": -1, "num_threads": 1}
        model = lightgbm.train(usual | settings, lightgbm.Dataset(x[:ROWS], self.y[:ROWS], group=groups, categorical_feature=categories))
        return np.asarray(model.predict(x[ROWS:]))

    def loss(self, predicted: np.ndarray) -> float:
        """Returns the RMSE, the log loss or 1 - NDCG@10 of the held-out rows."""
        y = self.y[ROWS:]
        if self.objective == "regression":
            return float(metrics.root_mean_squared_error(y, predicted))
        if self.objective == "lambdarank":
            return 1 - float(metrics.ndcg_score((2**y - 1).reshape(-1, GROUP), predicted.reshape(-1, GROUP), k=10))
        return float(metrics.log_loss(y, predicted / predicted.sum(axis=1, keepdims=True) if predicted.ndim == 2 else predicted))


def tables() -> dict[str, Data]:
    rng, n = np.random.default_rng(1), ROWS + HELD
    x, z, noise = rng.random(n), rng.normal(size=n), rng.normal(size=n)

    def column(count: int, skew: float = 0) -> tuple[np.ndarray, np.ndarray]:
        """Returns a category for each row, by Zipf's law, and that category's effect."""
        shares = 1 / np.arange(1, count + 1) ** skew
        c = rng.choice(count, n, p=shares / shares.sum())
        return c, rng.normal(size=count)[c]

    (c, e), (other, f), (many, g), (skewed, h) = column(1000), column(1000), column(5000), column(5000, 1)
    classes = np.argmax(2 * rng.normal(size=(2000, 4))[many % 2000] + np.outer(z, [1, 0, 0, -1]) + rng.gumbel(size=(n, 4)), axis=1)
    grades = np.digitize(e + z / 2 + noise / 2, [0, 0.8, 1.6, 2.4])
    return {
        "1,000 categories": Data({"c": c, "x": x}, 10 * e + noise),
        "5,000 categories": Data({"c": many, "x": x}, 10 * g + noise),
        "5,000 skewed categories": Data({"c": skewed, "x": x}, 10 * h + noise),
        "two such columns": Data({"c": c, "c2": other, "x": x}, 10 * e + 10 * f + noise),
        "beside a stronger number": Data({"c": c, "z": z}, 2 * e + 20 * np.tanh(z) + noise),
        "beside a correlated number": Data({"c": c, "z": z + e}, 10 * e + 5 * np.tanh(z + e) + noise),
        "times a positive number": Data({"c": c, "x": x}, 10 * e * x + noise),
        "times a centred number": Data({"c": c, "x": x}, 10 * e * (2 * x - 1) + noise),
        "two classes": Data({"c": many, "z": z}, 1 * (2 * g + z + rng.logistic(size=n) > 0), "binary"),
        "a rare class, skewed": Data({"c": skewed, "z": z}, 1 * (2 * h + z + rng.logistic(size=n) > 5), "binary"),
        "four classes": Data({"c": many % 2000, "z": z}, classes, "multiclass"),
        "ranking": Data({"c": c, "z": z}, grades, "lambdarank"),
        "noise": Data({"c": c, "z": z}, z + noise),
        "skewed noise, two classes": Data({"c": skewed, "z": z}, 1 * (z + rng.logistic(size=n) > 0), "binary"),
        "an ID": Data({"c": np.arange(n), "z": z}, z + noise),
    }


def predictions(run: Run, work: pathlib.Path, data: Data, model: str) -> np.ndarray:
    run("predict", model, "b.csv", "-o", f"{model}.csv")
    answers = np.loadtxt(work / f"{model}.csv", delimiter=",", skiprows=1)
    return answers[:, 1:] if data.objective in ("binary", "multiclass") else answers


def compare(run: Run, work: pathlib.Path) -> list[str]:
    """Prints the losses of both libraries, and returns what is wrong."""
    wrong, models = [], 0

    def learn(kind: str, data: Data, *flags: str) -> tuple[dict[str, float], np.ndarray]:
        nonlocal models
        models += 1
        result = json.loads(run("learn", kind, *data.flags(), *flags, "-o", f"quality{models}"))
        return result["metrics"], predictions(run, work, data, f"quality{models}")

    def same(what: str, got: float, want: float, tolerance: float = 1e-5) -> None:
        if not abs(got - want) <= tolerance:
            wrong.append(f"{what} is {got}, want {want}")

    def no_worse(what: str, ours: float, theirs: float) -> None:
        print(f"{what:28} gorun {ours:.3f}  LightGBM {theirs:.3f}")
        if not ours <= 1.02 * theirs:
            wrong.append(f"{what}: a loss of {ours}, and LightGBM has {theirs}")

    def check_metrics(what: str, data: Data, reported: dict[str, float], predicted: np.ndarray) -> None:
        scores = predicted[:, 1] if data.objective == "binary" else predicted
        same(f"{what}: AUC", reported["val_auc"], metrics.roc_auc_score(data.y[ROWS:], scores, multi_class="ovr"))
        same(f"{what}: log loss", reported["val_log_loss"], data.loss(predicted))

    every = tables()
    for name, data in every.items():
        data.write(work)
        reported, predicted = learn("trees", data)
        no_worse(name, data.loss(predicted), data.loss(data.lightgbm()))
        if predicted.ndim == 2:
            check_metrics(name, data, reported, predicted)

    z, noise = every["noise"].columns["z"], every["noise"].y - every["noise"].columns["z"]
    data = Data({"z": z}, 3 * z + np.exp(z / 2) * noise)
    data.write(work)
    for level in 0.1, 0.9:
        reported, predicted = learn("trees", data, "--objective", "quantile", "--quantile", str(level))
        ours, theirs = (metrics.mean_pinball_loss(data.y[ROWS:], p, alpha=level) for p in (predicted, data.lightgbm(objective="quantile", alpha=level)))
        no_worse(f"quantile {level}", ours, theirs)
        same(f"quantile {level}: loss", reported["val_loss"], ours)

    for objective, edges in ("binary", [2.5]), ("multiclass", [1.5, 2.5]):
        data = Data({"z": z}, np.digitize(z + noise, edges), objective)
        data.write(work)
        for flag, weights in ("balanced", "balanced"), ("1=7", {1: 7}):
            reported, predicted = learn("linear", data, "--class-weights", flag, "--tolerance", "1e-6")
            model = linear_model.LogisticRegression(C=1e12, class_weight=weights, tol=1e-8).fit(z[:ROWS, None], data.y[:ROWS])
            same(f"{objective}, weights {flag}: distance", np.abs(predicted - model.predict_proba(z[ROWS:, None])).max(), 0, 1e-3)
            check_metrics(f"{objective}, weights {flag}", data, reported, predicted)
    return wrong
