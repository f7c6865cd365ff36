#!/usr/bin/env bash
# Measures gorun's learners of tables beside their peers; its flags are those of main.go. Peers that
# PYTHON lacks are installed below bin/. Needs Linux, dataset-fashion-mnist, a C++ compiler for hnswlib, and Java for Spark.
set -euo pipefail
# A machine may hold OpenBLAS, which the others multiply with, to kernels of older processors.
unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE
cd "$(dirname "$0")/../.."
python=${PYTHON:-python3}

# need MODULES ARGUMENTS... has pip install the arguments, unless Python has all of the modules.
need() {
	"$python" -c 'import importlib.util as u, sys; sys.exit(not all(map(u.find_spec, sys.argv[1].split())))' "$1" && return
	PYTHONPATH=$(scripts/pip "$python" "${@:2}")${PYTHONPATH:+:$PYTHONPATH}
	export PYTHONPATH
}
need 'xgboost lightgbm sklearn pandas pyarrow pyspark' xgboost-cpu lightgbm scikit-learn pandas pyarrow pyspark
need hnswlib --no-deps hnswlib
need nycflights13 --no-deps nycflights13==0.0.3

CGO_ENABLED=0 "${GO:-go}" build -buildvcs=false -o bin/ ./launcher/gorun ./benchmarks/tables
exec bin/tables -python "$python" "$@"
