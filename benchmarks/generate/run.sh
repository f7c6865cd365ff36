#!/usr/bin/env bash
# Has gorun, transformers and llama.cpp write text with GPT-2 in turns, on one processor, and prints a line
# of CSV a measurement. PYTHON has torch and transformers, LLAMA is the folder of llama-batched-bench, and
# ROUNDS may be set. Build llama.cpp for this processor: some packages of it have no AVX2, and are far slower.
set -euo pipefail
# A machine may hold OpenBLAS, which the others multiply with, to kernels of older processors.
unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE
export OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1 TRANSFORMERS_VERBOSITY=error HF_HUB_DISABLE_PROGRESS_BARS=1
cd "$(dirname "$0")/../.."
python=${PYTHON:-python3} llama=${LLAMA:+$LLAMA/}llama-batched-bench
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
CGO_ENABLED=0 "${GO:-go}" build -buildvcs=false -o "$scratch/generate" ./benchmarks/generate
model=$("$scratch/generate" -where)
PYTHONPATH=$(scripts/pip "$python" gguf==0.17.1) "$python" benchmarks/generate/peer.py gguf "$model" "$scratch"
sync "$scratch"/*.gguf

echo engine,weights,streams,prompt_tokens_per_s,tokens_per_s
for _ in $(seq "${ROUNDS:-2}"); do
	taskset -c 0 "$scratch/generate"
	taskset -c 0 "$python" benchmarks/generate/peer.py transformers "$model"
	taskset -c 0 "$scratch/generate" -bfloat16
	for weights in float32 bfloat16 q8_0; do
		taskset -c 0 "$python" benchmarks/generate/peer.py llama "$llama" "$scratch/$weights.gguf"
	done
done
