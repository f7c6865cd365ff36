#!/usr/bin/env bash
# Compares text generation in gorun, transformers and llama.cpp, interleaved on one CPU core. Prints one
# CSV line per measurement. PYTHON must have torch and transformers, LLAMA is the directory of llama-batched-bench,
# and ROUNDS and MODEL (a GPT-2 or SmolLM2) are optional. Build llama.cpp for this CPU: some packages, such as
# conda-forge's, lack AVX2 and are far slower.
set -euo pipefail
# These variables can restrict OpenBLAS, which the other engines use, to kernels for older CPUs.
unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE
export OMP_NUM_THREADS=1 OPENBLAS_NUM_THREADS=1 TRANSFORMERS_VERBOSITY=error HF_HUB_DISABLE_PROGRESS_BARS=1
cd "$(dirname "$0")/../.."
name=${MODEL:-openai-community/gpt2} python=${PYTHON:-python3} llama=${LLAMA:+$LLAMA/}llama-batched-bench
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
CGO_ENABLED=0 "${GO:-go}" build -buildvcs=false -o "$scratch/generate" ./benchmarks/generate
model=$("$scratch/generate" -model "$name" -where)
PYTHONPATH=$(scripts/lib/pip "$python" gguf==0.17.1) "$python" benchmarks/generate/peer.py gguf "$model" "$scratch"
sync "$scratch"/*.gguf

measure() { taskset -c 0 "$@" | sed "s|^|${name##*/},|"; }

# Runs that are compared with each other are adjacent, because a shared host's speed drifts.
round() {
	measure "$python" benchmarks/generate/peer.py transformers "$model"
	measure "$scratch/generate" -model "$model"
	measure "$python" benchmarks/generate/peer.py llama "$llama" "$scratch/float32.gguf"
	measure "$scratch/generate" -model "$model" -bfloat16
	measure "$python" benchmarks/generate/peer.py llama "$llama" "$scratch/bfloat16.gguf"
	measure "$scratch/generate" -model "$model" -int8
	measure "$python" benchmarks/generate/peer.py llama "$llama" "$scratch/q8_0.gguf"
}

echo model,engine,weights,streams,prompt_tokens_per_s,tokens_per_s
for _ in $(seq "${ROUNDS:-3}"); do
	round
done
