#!/usr/bin/env python3
"""learned.py FILE [others | nodes]: trains models with scikit-learn, XGBoost and LightGBM on made-up data,
exports them, and keeps them with inputs and ONNX Runtime's answers, laid out as ONNX's own tests are.

The models of the tests are small. The others are of every kind that has an export, and nodes are models of
one operator each: `go test ./serving/engine -run TestLearnedModels -learned FILE` runs them too. Needs zstd and
pip install scikit-learn skl2onnx onnxmltools xgboost lightgbm onnxruntime."""

import functools
import io
import subprocess
import sys
import tarfile
import warnings

import numpy as np
import onnx
import onnxruntime
from lightgbm import LGBMClassifier, LGBMRegressor
from onnx import helper, numpy_helper
from onnxmltools.convert import convert_lightgbm, convert_xgboost
from onnxmltools.convert.common.data_types import FloatTensorType as Floats
from skl2onnx import to_onnx
from skl2onnx.common.data_types import FloatTensorType, Int64TensorType, StringTensorType
from sklearn import (
    calibration,
    cluster,
    compose,
    decomposition,
    discriminant_analysis,
    ensemble,
    gaussian_process,
    impute,
    linear_model,
    mixture,
    naive_bayes,
    neighbors,
    neural_network,
    preprocessing,
    svm,
    tree,
)
from sklearn.pipeline import make_pipeline
from xgboost import XGBClassifier, XGBRegressor

warnings.filterwarnings("ignore")
random = np.random.default_rng(1)
ROWS = 240

# Numbers have few digits, so that some are equal to thresholds.
x = random.normal(size=(ROWS, 5)).round(1).astype(np.float32)
two = (x[:, 0] + x[:, 1] * x[:, 2] > 0).astype(np.int64)
three = np.digitize(x[:, 0] - x[:, 3], [-0.7, 0.7]).astype(np.int64)
names = np.array(["low", "middle", "high"])[three]
amount = 2 * x[:, 0] - x[:, 1] ** 2 + 3
both = np.stack([amount, x[:, 2] + x[:, 3]], 1)
gaps = x.copy()
gaps[random.random(x.shape) < 0.15] = np.nan
counts = random.integers(0, 5, x.shape).astype(np.float32)
colour = random.choice(["red", "green", "blue"], (ROWS, 1)).astype(object)
size = random.integers(0, 4, (ROWS, 1)).astype(np.int64)
FEW = {"n_estimators": 5, "max_depth": 3, "random_state": 1}
MANY = {"n_estimators": 100, "random_state": 1}
SETS = {"": 17, "ai.onnx.ml": 3}


def scikit(model, target=None, data=x, sets=SETS, **options):
    model.fit(data, target)
    return to_onnx(model, data[:1], options=options or None, target_opset=sets), {"X": data}


def boosted(convert, model, target, data):
    return convert(model.fit(data, target), initial_types=[("x", Floats([None, 5]))], target_opset=15), {"x": data}


def columned(model, categories):
    """A pipeline of a table with columns of several types."""
    prepared = compose.ColumnTransformer(
        [
            ("numbers", preprocessing.StandardScaler(), [0, 1, 2, 3, 4]),
            ("categories", categories, [5]),
            ("sizes", preprocessing.OneHotEncoder(handle_unknown="ignore"), [6]),
        ]
    )
    model = make_pipeline(prepared, model).fit(np.concatenate([x.astype(object), colour, size], 1), two)
    types = [("x", FloatTensorType([None, 5])), ("colour", StringTensorType([None, 1])), ("size", Int64TensorType([None, 1]))]
    return to_onnx(model, initial_types=types, target_opset=SETS), {"x": x, "colour": colour, "size": size}


scaled = preprocessing.StandardScaler
small = {
    "logistic": (scikit, make_pipeline(scaled(), linear_model.LogisticRegression()), two),
    "logistic_names": (scikit, make_pipeline(scaled(), linear_model.LogisticRegression()), names),
    "linear": (scikit, make_pipeline(impute.SimpleImputer(), linear_model.LinearRegression()), both, gaps),
    "forest": (scikit, ensemble.RandomForestClassifier(**FEW), names),
    "forest_two": (scikit, ensemble.RandomForestClassifier(**FEW), two),
    "boosting": (scikit, ensemble.GradientBoostingClassifier(**FEW), three),
    "histogram_gaps": (scikit, ensemble.HistGradientBoostingClassifier(max_iter=5, max_depth=3), two, gaps),
    "vectors": (scikit, svm.SVC(probability=True, gamma=0.1, C=0.1, random_state=1), names),
    "neighbours": (scikit, neighbors.KNeighborsClassifier(3), two),
    "bayes": (scikit, naive_bayes.GaussianNB(), three),
    "perceptron": (scikit, neural_network.MLPClassifier((6,), max_iter=50, random_state=1), names),
    "components": (scikit, make_pipeline(decomposition.PCA(2), linear_model.LogisticRegression()), two),
    "means": (scikit, cluster.KMeans(3, n_init=1, random_state=1)),
    "columns": (columned, linear_model.LogisticRegression(), preprocessing.OneHotEncoder(handle_unknown="ignore")),
    "xgboost": (boosted, convert_xgboost, XGBClassifier(**FEW), two, gaps),
    "xgboost_three": (boosted, convert_xgboost, XGBClassifier(**FEW), three, x),
    "xgboost_amount": (boosted, convert_xgboost, XGBRegressor(**FEW), amount, gaps),
    "lightgbm": (boosted, convert_lightgbm, LGBMClassifier(**FEW, verbose=-1), two, gaps),
    "lightgbm_three": (boosted, convert_lightgbm, LGBMClassifier(**FEW, verbose=-1), three, x),
    "lightgbm_amount": (boosted, convert_lightgbm, LGBMRegressor(**FEW, verbose=-1), amount, gaps),
}
others = {
    "ridge": (scikit, linear_model.Ridge(), amount, x),
    "sgd": (scikit, linear_model.SGDClassifier(random_state=1), three, x),
    "sgd_two": (scikit, linear_model.SGDClassifier(random_state=1), two, x),
    "sgd_log": (scikit, linear_model.SGDClassifier(loss="log_loss", random_state=1), two, x),
    "perceptron": (scikit, linear_model.Perceptron(), two, x),
    "ridge_classes": (scikit, linear_model.RidgeClassifier(), two, x),
    "poisson": (scikit, linear_model.PoissonRegressor(), np.abs(amount), x),
    "svc_two": (scikit, svm.SVC(), two, x),
    "svc_two_probable": (scikit, svm.SVC(probability=True, random_state=1), two, x),
    "svc_three": (scikit, svm.SVC(), three, x),
    "svc_poly": (scikit, svm.SVC(kernel="poly"), three, x),
    "svc_sigmoid": (scikit, svm.SVC(kernel="sigmoid", probability=True, random_state=1), three, x),
    "svc_linear": (scikit, svm.SVC(kernel="linear"), two, x),
    "svr": (scikit, svm.SVR(), amount, x),
    "nu": (scikit, svm.NuSVC(nu=0.2), two, x),
    "one_class": (scikit, svm.OneClassSVM(), None, x),
    "linear_svc": (scikit, svm.LinearSVC(), two, x),
    "linear_svc_three": (scikit, svm.LinearSVC(), names, x),
    "linear_svr": (scikit, svm.LinearSVR(), amount, x),
    "tree": (scikit, tree.DecisionTreeClassifier(), names, x),
    "tree_amount": (scikit, tree.DecisionTreeRegressor(), amount, x),
    "tree_both": (scikit, tree.DecisionTreeRegressor(), both, x),
    "forest": (scikit, ensemble.RandomForestClassifier(**MANY), three, x),
    "forest_two": (scikit, ensemble.RandomForestClassifier(**MANY), two, x),
    "forest_amount": (scikit, ensemble.RandomForestRegressor(**MANY), amount, x),
    "extra": (scikit, ensemble.ExtraTreesClassifier(**MANY), names, x),
    "extra_amount": (scikit, ensemble.ExtraTreesRegressor(**MANY), both, x),
    "boosting_two": (scikit, ensemble.GradientBoostingClassifier(**MANY), two, x),
    "boosting_amount": (scikit, ensemble.GradientBoostingRegressor(**MANY), amount, x),
    "histogram": (scikit, ensemble.HistGradientBoostingClassifier(), three, gaps),
    "histogram_amount": (scikit, ensemble.HistGradientBoostingRegressor(), amount, gaps),
    "adaboost": (scikit, ensemble.AdaBoostClassifier(random_state=1), three, x),
    "adaboost_amount": (scikit, ensemble.AdaBoostRegressor(random_state=1), amount, x),
    "bagging": (scikit, ensemble.BaggingClassifier(random_state=1), two, x),
    "isolation": (scikit, ensemble.IsolationForest(random_state=1), None, x),
    "voting": (scikit, ensemble.VotingClassifier([("a", linear_model.LogisticRegression()), ("b", naive_bayes.GaussianNB())], voting="soft"), two, x),
    "stacking": (scikit, ensemble.StackingClassifier([("a", linear_model.LogisticRegression()), ("b", naive_bayes.GaussianNB())]), two, x),
    "calibrated": (scikit, calibration.CalibratedClassifierCV(linear_model.LogisticRegression()), two, x),
    "multinomial": (scikit, naive_bayes.MultinomialNB(), three, counts),
    "bernoulli": (scikit, naive_bayes.BernoulliNB(), three, counts),
    "complement": (scikit, naive_bayes.ComplementNB(), three, counts),
    "neighbours_weighted": (scikit, neighbors.KNeighborsClassifier(5, weights="distance"), names, x + random.normal(size=x.shape).astype(np.float32)),
    "neighbours_amount": (scikit, neighbors.KNeighborsRegressor(), amount, x),
    "centroid": (scikit, neighbors.NearestCentroid(), two, x),
    "perceptron_amount": (scikit, neural_network.MLPRegressor((6,), max_iter=50), amount, x),
    "perceptron_two": (scikit, neural_network.MLPClassifier((6,), activation="tanh", max_iter=50), two, x),
    "lda": (scikit, discriminant_analysis.LinearDiscriminantAnalysis(), three, x),
    "qda": (scikit, discriminant_analysis.QuadraticDiscriminantAnalysis(), three, x),
    "mixture": (scikit, mixture.GaussianMixture(2, random_state=1), None, x),
    "process": (scikit, gaussian_process.GaussianProcessRegressor(), amount, x),
    "minmax": (scikit, preprocessing.MinMaxScaler(), None, x),
    "maxabs": (scikit, preprocessing.MaxAbsScaler(), None, x),
    "robust": (scikit, preprocessing.RobustScaler(), None, x),
    "power": (scikit, preprocessing.PowerTransformer(), None, x),
    "l1": (scikit, preprocessing.Normalizer("l1"), None, x),
    "l2": (scikit, preprocessing.Normalizer("l2"), None, x),
    "max": (scikit, preprocessing.Normalizer("max"), None, x),
    "binarizer": (scikit, preprocessing.Binarizer(threshold=0.5), None, x),
    "bins": (scikit, preprocessing.KBinsDiscretizer(4), None, x),
    "polynomial": (scikit, preprocessing.PolynomialFeatures(2), None, x),
    "ordinal": (scikit, preprocessing.OrdinalEncoder(), None, colour),
    "one_hot_numbers": (scikit, preprocessing.OneHotEncoder(), None, size),
    "svd": (scikit, decomposition.TruncatedSVD(2), None, x),
    "ica": (scikit, decomposition.FastICA(2), None, x),
    "batch_means": (scikit, cluster.MiniBatchKMeans(3, n_init=1), None, x),
    "neighbours_filled": (scikit, make_pipeline(impute.KNNImputer(), linear_model.Ridge()), amount, gaps),
    "median": (scikit, impute.SimpleImputer(strategy="median", add_indicator=False), None, gaps),
    "newest": (functools.partial(scikit, sets=None), make_pipeline(scaled(), linear_model.LogisticRegression()), names),
    "newest_forest": (functools.partial(scikit, sets=None), ensemble.RandomForestClassifier(**FEW), names),
    "newest_neighbours": (
        functools.partial(scikit, sets=None),
        neighbors.KNeighborsClassifier(3),
        names,
        x + 0.01 * random.normal(size=x.shape).astype(np.float32),
    ),
    "newest_means": (functools.partial(scikit, sets=None), cluster.KMeans(3, n_init=1, random_state=1)),
    "newest_bayes": (functools.partial(scikit, sets=None), naive_bayes.GaussianNB(), three),
    "newest_vectors": (functools.partial(scikit, sets=None), svm.SVC(probability=True, random_state=1), names),
    "newest_filled": (functools.partial(scikit, sets=None), make_pipeline(impute.KNNImputer(), linear_model.Ridge()), amount, gaps),
    "newest_double": (functools.partial(scikit, sets=None), make_pipeline(scaled(), linear_model.LogisticRegression()), names, x.astype(np.float64)),
    "newest_double_forest": (functools.partial(scikit, sets=None), ensemble.RandomForestClassifier(**FEW), names, x.astype(np.float64)),
    "newest_whole": (functools.partial(scikit, sets=None), ensemble.RandomForestClassifier(**FEW), names, counts.astype(np.int64)),
    "logistic_table": (functools.partial(scikit, zipmap=False), linear_model.LogisticRegression(), three),
    "columns_strict": (columned, ensemble.RandomForestClassifier(**MANY), preprocessing.OneHotEncoder(sparse_output=False)),
    "columns_ordinal": (columned, linear_model.LogisticRegression(), preprocessing.OrdinalEncoder()),
    "many_xgboost": (boosted, convert_xgboost, XGBClassifier(**MANY), two, gaps),
    "many_xgboost_three": (boosted, convert_xgboost, XGBClassifier(**MANY), three, gaps),
    "many_xgboost_amount": (boosted, convert_xgboost, XGBRegressor(**MANY), amount, gaps),
    "many_xgboost_logistic": (boosted, convert_xgboost, XGBRegressor(**MANY, objective="reg:logistic"), two, gaps),
    "many_xgboost_poisson": (boosted, convert_xgboost, XGBRegressor(**MANY, objective="count:poisson"), np.abs(amount), gaps),
    "many_lightgbm": (boosted, convert_lightgbm, LGBMClassifier(**MANY, verbose=-1), two, gaps),
    "many_lightgbm_three": (boosted, convert_lightgbm, LGBMClassifier(**MANY, verbose=-1), three, gaps),
    "many_lightgbm_amount": (boosted, convert_lightgbm, LGBMRegressor(**MANY, verbose=-1), amount, gaps),
    "many_lightgbm_categories": (boosted, convert_lightgbm, LGBMClassifier(**MANY, verbose=-1, categorical_feature=[0], min_data_per_group=5), two, counts),
}


def node(operator, attributes, *inputs, outputs=1, version=3):
    """A model of one node."""
    inputs = {f"x{i}": np.asarray(value) for i, value in enumerate(inputs)}
    made = helper.make_node(operator, list(inputs), [f"y{i}" for i in range(outputs)], domain="ai.onnx.ml", **attributes)

    def declared(name, value):
        kind = onnx.TensorProto.STRING if value.dtype == object else helper.np_dtype_to_tensor_dtype(value.dtype)
        return helper.make_tensor_value_info(name, kind, [None, *value.shape[1:]])

    answers = [onnx.ValueInfoProto(name=name) for name in made.output]
    graph = helper.make_graph([made], operator, [declared(name, value) for name, value in inputs.items()], answers)
    sets = [helper.make_opsetid("", 17), helper.make_opsetid("ai.onnx.ml", version)]
    model = helper.make_model(graph, opset_imports=sets, ir_version=8)
    return onnx.shape_inference.infer_shapes(model), inputs


def trees(classes, weights, **more):
    """Two trees of three nodes, whose four leaves vote for some classes."""
    leaves = [(tree, leaf) for tree in (0, 1) for leaf in (1, 2)]
    votes = [(tree, leaf, c, w) for (tree, leaf), w in zip(leaves, weights) for c in classes]
    return more | {
        "nodes_treeids": [0, 0, 0, 1, 1, 1],
        "nodes_nodeids": [0, 1, 2] * 2,
        "nodes_featureids": [0, 0, 0, 1, 0, 0],
        "nodes_modes": ["BRANCH_LEQ", "LEAF", "LEAF", "BRANCH_LT", "LEAF", "LEAF"],
        "nodes_values": [0.0] * 6,
        "nodes_truenodeids": [1, 0, 0] * 2,
        "nodes_falsenodeids": [2, 0, 0] * 2,
        "class_treeids": [v[0] for v in votes],
        "class_nodeids": [v[1] for v in votes],
        "class_ids": [v[2] for v in votes],
        "class_weights": [float(v[3]) * (1 + v[2]) for v in votes],
    }


few_rows = np.array([[0, 0.5], [-1, 2], [3, -4], [np.nan, 0], [0, 0], [1e-7, -0.25]], np.float32)
whole_rows = np.array([[0, 5], [-1, 2], [3, -4]], np.int64)
words = np.array([["a", "b"], ["c", ""], ["x", "a"]], object)
TRANSFORMS = ["NONE", "LOGISTIC", "SOFTMAX", "SOFTMAX_ZERO", "PROBIT"]
nodes = {
    "scaler": (node, "Scaler", {"offset": [1.0, 2.0], "scale": [0.5, 3.0]}, few_rows),
    "scaler_one": (node, "Scaler", {"offset": [1.0], "scale": [0.5]}, whole_rows),
    "scaler_double": (node, "Scaler", {"offset": [1.0, 2.0], "scale": [0.5, 3.0]}, few_rows.astype(np.float64)),
    "normalizer_max": (node, "Normalizer", {"norm": "MAX"}, few_rows),
    "normalizer_l1": (node, "Normalizer", {"norm": "L1"}, few_rows),
    "normalizer_l2": (node, "Normalizer", {"norm": "L2"}, whole_rows),
    "imputer": (node, "Imputer", {"imputed_value_floats": [7.0, 8.0], "replaced_value_float": float("nan")}, few_rows),
    "imputer_zero": (node, "Imputer", {"imputed_value_floats": [7.0], "replaced_value_float": 0.0}, few_rows),
    "imputer_whole": (node, "Imputer", {"imputed_value_int64s": [7], "replaced_value_int64": -1}, whole_rows),
    "binarizer": (node, "Binarizer", {"threshold": 0.4}, few_rows),
    "vectorizer": (node, "FeatureVectorizer", {"inputdimensions": [2, 2]}, whole_rows, whole_rows),
    "encoder_1": (functools.partial(node, version=1), "LabelEncoder", {"classes_strings": ["a", "b", "c"]}, words),
    "encoder_words": (node, "LabelEncoder", {"keys_strings": ["a", "b"], "values_int64s": [3, 4], "default_int64": 9}, words),
    "encoder_floats": (node, "LabelEncoder", {"keys_floats": [0.0, float("nan")], "values_strings": ["zero", "none"]}, few_rows),
    "encoder_whole": (node, "LabelEncoder", {"keys_int64s": [5, 2], "values_floats": [0.5, 0.25]}, whole_rows),
    "mapper": (node, "CategoryMapper", {"cats_strings": ["a", "b"], "cats_int64s": [5, 2]}, words),
    "mapper_back": (node, "CategoryMapper", {"cats_strings": ["a", "b"], "cats_int64s": [5, 2]}, whole_rows),
    "one_hot": (node, "OneHotEncoder", {"cats_strings": ["a", "", "b"]}, words),
    "one_hot_whole": (node, "OneHotEncoder", {"cats_int64s": [2, 0, 3]}, whole_rows),
    "one_hot_floats": (node, "OneHotEncoder", {"cats_int64s": [2, 0, 3]}, few_rows[:3]),
}


def tensor(values, kind=np.float32):
    return numpy_helper.from_array(np.array(values, kind))


newest = functools.partial(node, version=5)
splits = {  # below −0.5, one of 0 and 3, and two leaves for others
    "nodes_featureids": [0, 0, 1],
    "nodes_splits": tensor([-0.5, 0, 0.25]),
    "nodes_modes": tensor([1, 6, 2], np.uint8),
    "nodes_truenodeids": [0, 1, 2],
    "nodes_trueleafs": [1, 1, 1],
    "nodes_falsenodeids": [1, 2, 3],
    "nodes_falseleafs": [0, 0, 1],
    "nodes_missing_value_tracks_true": [0, 1, 0],
    "membership_values": tensor([0, 3, np.nan]),
    "tree_roots": [0],
    "leaf_targetids": [0, 1, 0, 1],
    "leaf_weights": tensor([0.5, 0.25, -1, 2]),
    "n_targets": 2,
}
for transform in range(3):
    nodes[f"ensemble_{transform}"] = (newest, "TreeEnsemble", splits | {"post_transform": transform, "aggregate_function": 1}, few_rows)
nodes["encoder_tensors"] = (
    newest,
    "LabelEncoder",
    {
        "keys_tensor": tensor([5, 2], np.int64),
        "values_tensor": tensor([7, 8], np.int64),
        "default_tensor": tensor([-3], np.int64),
    },
    whole_rows,
)
nodes["encoder_missing"] = (newest, "LabelEncoder", {"keys_floats": [0.0, float("nan")], "values_strings": ["zero", "none"]}, few_rows)
for one_class in 0, 1:
    about = {"coefficients": [0.5, 0.25], "rho": [0.1], "kernel_params": [0.0, 0.0, 0.0], "one_class": one_class}
    nodes[f"vectors_linear_{one_class}"] = (node, "SVMRegressor", about, few_rows)
for t in TRANSFORMS:
    about = {"post_transform": t, "classlabels_ints": [5, 7]}
    of = functools.partial(node, outputs=2)
    nodes[f"linear_one_{t}"] = (of, "LinearClassifier", about | {"coefficients": [0.5, 0.25], "intercepts": [0.1]}, few_rows)
    nodes[f"linear_two_{t}"] = (of, "LinearClassifier", about | {"coefficients": [0.5, 0.25, 0.125, 1.0], "intercepts": [0.1, 0.2]}, few_rows)
    nodes[f"regressor_{t}"] = (node, "LinearRegressor", {"post_transform": t, "coefficients": [0.5, 0.25], "intercepts": [0.1], "targets": 1}, few_rows)
    nodes[f"regressor_two_{t}"] = (node, "LinearRegressor", {"post_transform": t, "coefficients": [0.5, 0.25] * 2, "targets": 2}, few_rows)
    for base in [], [0.25], [0.25, 0.125]:
        for classes in [0], [1], [0, 1]:
            for sign in 1, -1:
                about = trees(classes, [0.5, 0.125, 0.25 * sign, 0.0625], post_transform=t, classlabels_int64s=[5, 7])
                if base:
                    about["base_values"] = base
                nodes[f"trees_{t}_{len(base)}_{''.join(map(str, classes))}_{sign}"] = (of, "TreeEnsembleClassifier", about, few_rows)
    for base in [], [0.25, 0.125, 0.5]:
        about = trees([0, 2], [0.5, 0.125, -0.25, 0.0625], post_transform=t, classlabels_strings=["a", "b", "c"])
        if base:
            about["base_values"] = base
        nodes[f"trees_{t}_{len(base)}_three"] = (of, "TreeEnsembleClassifier", about, few_rows)
    for targets, join in (1, "SUM"), (2, "SUM"), (2, "AVERAGE"), (2, "MIN"), (1, "MAX"):
        about = trees(range(targets), [0.5, 0.125, -0.25, 0.0625], post_transform=t, n_targets=targets, aggregate_function=join)
        about = {name.replace("class_", "target_"): value for name, value in about.items()}
        nodes[f"trees_{t}_{targets}_{join}"] = (node, "TreeEnsembleRegressor", about | {"base_values": [0.25] * targets}, few_rows)


def plain(value):
    """An answer as a tensor: of a list of maps, their values."""
    if isinstance(value, list):
        value = np.array([list(row.values()) for row in value], dtype=np.float32)
    return value


def keep(archive, name, content):
    about = tarfile.TarInfo(name)
    about.size = len(content)
    archive.addfile(about, io.BytesIO(content))


def main():
    group = sys.argv[2] if len(sys.argv) > 2 else "small"
    onnxruntime.set_default_logger_severity(4)
    with tarfile.open(sys.argv[1] + ".tar", "w") as archive:
        for name, (export, *about) in {"small": small, "nodes": nodes, "others": others}[group].items():
            if group != "small" and not name.startswith(sys.argv[3] if len(sys.argv) > 3 else ""):
                continue
            try:
                model, inputs = export(*about)
                inputs = {i.name: v[: 24 if group == "small" else ROWS] for i, v in zip(model.graph.input, inputs.values())}
                answers = onnxruntime.InferenceSession(model.SerializeToString()).run(None, inputs)
            except Exception as why:
                if group == "small":
                    raise
                print(f"{name}: {type(why).__name__}: {str(why)[:200]}")
                continue
            keep(archive, f"learned/{name}/model.onnx", model.SerializeToString())
            for kind, tensors in ("input", inputs.values()), ("output", map(plain, answers)):
                for i, value in enumerate(tensors):
                    tensor = numpy_helper.from_array(np.asarray(value))
                    keep(archive, f"learned/{name}/test_data_set_0/{kind}_{i}.pb", tensor.SerializeToString())
    subprocess.run(["zstd", "-q", "-f", "--rm", "-19", sys.argv[1] + ".tar", "-o", sys.argv[1]], check=True)


main()
