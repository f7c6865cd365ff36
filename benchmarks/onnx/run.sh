#!/usr/bin/env bash
# Compares gorun's engine with ONNX Runtime on the same models, interleaved on THREADS cores (default: 1). Prints one
# CSV line per measurement. Arguments are ONNX files to measure, and ROUNDS is optional. Needs node and npm, which
# fetches ONNX Runtime.
set -euo pipefail
models=()
for file; do models+=("$(realpath "$file")"); done
cd "$(dirname "$0")/../.."
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
library=$(scripts/lib/onnxlibrary)
CGO_ENABLED=0 "${GO:-go}" build -buildvcs=false -tags onnxruntime -o "$scratch/onnx" ./benchmarks/onnx
threads=${THREADS:-1}
taskset -c "0-$((threads - 1))" "$scratch/onnx" -library "$library" -threads "$threads" -rounds "${ROUNDS:-10}" "${models[@]}"
