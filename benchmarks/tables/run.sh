#!/usr/bin/env bash
# Compares gorun's tabular learners with other libraries. The flags are those of main.go. Libraries that PYTHON
# lacks are installed into the tool cache. Needs Linux, dataset-fashion-mnist, a C++ compiler for hnswlib, and
# Java for Spark.
set -euo pipefail
# These variables can restrict OpenBLAS, which the other libraries use, to kernels for older CPUs.
unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE
cd "$(dirname "$0")/../.."
python=${PYTHON:-python3}

# need MODULES ARGUMENTS... runs pip install with the arguments, unless Python already has the modules.
need() {
	"$python" -c 'import importlib.util as u, sys; sys.exit(not all(map(u.find_spec, sys.argv[1].split())))' "$1" && return
	PYTHONPATH=$(scripts/lib/pip "$python" "${@:2}")${PYTHONPATH:+:$PYTHONPATH}
	export PYTHONPATH
}
need 'xgboost lightgbm sklearn pandas pyarrow pyspark' xgboost-cpu lightgbm scikit-learn pandas pyarrow pyspark
need hnswlib --no-deps hnswlib
need nycflights13 --no-deps nycflights13==0.0.3

CGO_ENABLED=0 "${GO:-go}" build -buildvcs=false -o bin/ ./launcher/gorun ./benchmarks/tables
exec bin/tables -python "$python" "$@"
