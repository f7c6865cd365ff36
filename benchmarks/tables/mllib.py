"""Measures Spark's MLlib in local mode. Starting Java doesn't count, nor does a first run on a few rows, in which it compiles."""

from __future__ import annotations

import os
import time
from pathlib import Path
from typing import Any

import numpy as np
import sets
from numpy.typing import NDArray
from pyspark.ml.classification import GBTClassifier, LogisticRegression
from pyspark.ml.clustering import KMeans
from pyspark.ml.feature import PCA, VectorAssembler
from pyspark.ml.functions import vector_to_array
from pyspark.sql import DataFrame, SparkSession

WARM = 2000  # rows of the first run


def session(threads: int) -> SparkSession:
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    settings = {"spark.driver.memory": "4g", "spark.ui.enabled": "false", "spark.ui.showConsoleProgress": "false", "spark.log.level": "ERROR"}
    return SparkSession.builder.master(f"local[{threads}]").config(map=settings).getOrCreate()


def now(spark: SparkSession) -> NDArray[np.float64]:
    """The time, and the processor time of Python and Java together."""
    fields = Path(f"/proc/{spark.sparkContext._gateway.proc.pid}/stat").read_text().rpartition(")")[2].split()
    return np.array([time.perf_counter(), time.process_time() + (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")])


def read(spark: SparkSession, path: str) -> DataFrame:
    frame = spark.read.parquet(path)
    columns = [name for name in frame.columns if name != "target"]
    return VectorAssembler(inputCols=columns, outputCol="features").transform(frame).selectExpr("features", "double(target) as label")


def estimator(t: dict[str, Any]) -> Any:
    if t["kind"] == "trees":
        return GBTClassifier(maxIter=t["trees"], maxDepth=t["depth"], stepSize=t["rate"], maxBins=t["bins"], seed=1)
    if t["kind"] == "linear":
        return LogisticRegression(regParam=t["l2"], maxIter=t["iterations"], standardization=False)
    if t["kind"] == "kmeans":
        return KMeans(k=t["k"], maxIter=t["iterations"], seed=1)
    return PCA(k=t["k"], inputCol="features", outputCol="components")


def scores(spark: SparkSession, t: dict[str, Any], model: Any) -> NDArray[Any]:
    if t["kind"] == "trees":
        return np.array(model.transform(read(spark, t["test"])).select(vector_to_array("probability")).collect())
    x, _ = sets.read(t["test"])
    if t["kind"] == "linear":
        return np.asarray(x @ model.coefficients.toArray() + model.intercept)
    if t["kind"] == "kmeans":
        centres = np.array(model.clusterCenters())
        return np.asarray(x @ centres.T - (centres * centres).sum(1) / 2)
    return np.asarray(x @ model.pc.toArray())


def fit(t: dict[str, Any]) -> tuple[dict[str, Any], NDArray[Any]]:
    """What reading and fitting took, and the model's scores for the test."""
    spark = session(t["threads"])
    estimator({**t, "trees": 2, "iterations": 2}).fit(read(spark, t["train"]).limit(WARM))
    began = now(spark)
    rows = read(spark, t["train"]).cache()
    rows.count()
    cached = now(spark)
    model = estimator(t).fit(rows)
    fitted = now(spark)
    rows.unpersist(blocking=True)
    return {"read": list(cached - began), "fit": list(fitted - cached)}, scores(spark, t, model)
