#!/usr/bin/env bash
# Compares gorun serve with ONNX Runtime on BERT-base and MiniLM at 512 tokens and on ResNet-50 at 640 × 640 pixels.
# Prints one CSV line per model. ROUNDS is optional. Needs micromamba, and downloads the models (630 MB).
set -euo pipefail
cd "$(dirname "$0")/../.."
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
python=$(scripts/lib/torch peft)
packages=$(scripts/lib/pip "$python" onnx onnxruntime==1.32.0)
make -s build >&2
PYTHONPATH=$packages "$python" benchmarks/onnx/served.py bin/gorun "$scratch" "${ROUNDS:-9}"
