#!/usr/bin/env bash
# Compares the step time of bin/step and torch_step.py, interleaved, with one thread per rank. Prints a table of
# medians for one rank and for RANKS ranks on this machine, where torch uses DistributedDataParallel over gloo.
# Arguments are the models (default: all four).
#
# Optional variables: ROUNDS, STEPS, BATCH (samples per rank and step), RANKS (1 skips the multi-rank runs), LINES
# (a file for the raw results), FLAGS (passed to all programs, such as -bfloat16), PYTHON (must have torch) and
# COMPILE=1 (adds torch.compile). The OpenBLAS build is included if make openblas was run. Needs make build bench.
set -euo pipefail
# These variables can restrict OpenBLAS, which torch uses, to kernels for older CPUs.
unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE
export OPENBLAS_NUM_THREADS=1 OMP_NUM_THREADS=1
# Keep glibc from returning torch's large tensors to the system in every step. gorun allocates its memory once.
keep=(env MALLOC_MMAP_MAX_=0 MALLOC_TRIM_THRESHOLD_=4294967295)
cd "$(dirname "$0")/../.."
python=${PYTHON:-/usr/bin/python3}
rounds=${ROUNDS:-3} batch=${BATCH:-64} steps=${STEPS:-} ranks=${RANKS:-2} lines=${LINES:-}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

gorun() { # PROGRAM RANKS FLAGS...
	local program=$1 n=$2
	shift 2
	if ((n == 1)); then
		GOMAXPROCS=1 "$program" "$@"
	else
		bin/gorun -np "$n" --threads 1 "$program" "$@" 2>&1 | sed 's/^gorun: {/{/'
	fi
}
torch() { # RANKS FLAGS...
	local n=$1
	shift
	if ((n == 1)); then
		"${keep[@]}" "$python" benchmarks/step/torch_step.py "$@"
	else
		local rank port
		port=$("$python" -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
		for ((rank = 0; rank < n; rank++)); do
			RANK=$rank WORLD_SIZE=$n MASTER_ADDR=127.0.0.1 MASTER_PORT=$port GLOO_SOCKET_IFNAME=lo "${keep[@]}" "$python" benchmarks/step/torch_step.py "$@" --ddp &
		done
		wait
	fi
}

for model in ${@:-mlp lenet transformer resnet18}; do
	case $model in resnet18) n=${steps:-5} ;; transformer) n=${steps:-20} ;; *) n=${steps:-100} ;; esac
	bin/step -model "$model" -save-initial "$scratch/$model" >/dev/null
	for _ in $(seq "$rounds"); do
		for size in 1 $( ((ranks == 1)) || echo "$ranks"); do
			flags=(-model "$model" -batch $((size * batch)) -steps "$n" -json ${FLAGS:-})
			for program in bin/step bin/openblas/step; do
				if [ -x "$program" ]; then gorun "$program" "$size" "${flags[@]}"; fi
			done
			torch "$size" "${flags[@]}" -initial "$scratch/$model"
			if [ -n "${COMPILE:-}" ]; then torch "$size" "${flags[@]}" -initial "$scratch/$model" --compile; fi
		done
	done
done 2>"$scratch/errors" | grep '^{' | tee "$scratch/lines" | "$python" -c '
import json, statistics, sys
times = {}
for line in sys.stdin:
    r = json.loads(line)
    build = r["build"]
    who = "compiled" if "compiled" in build else "torch" if build.startswith("torch") else "openblas" if "OpenBLAS" in build else "gorun"
    times.setdefault((r["model"], r["ranks"]), {}).setdefault(who, []).append(r["ms_median"])
names = {"gorun": "gorun", "openblas": "gorun with OpenBLAS", "torch": "torch", "compiled": "torch.compile"}
who = [w for w in names if any(w in t for t in times.values())]
pairs = [(a, b) for a in ("gorun", "openblas") for b in ("torch", "compiled") if a in who and b in who]
print("| model | ranks |" + "".join(f" {names[w]}, ms per step |" for w in who) + "".join(f" {names[a]} / {names[b]} |" for a, b in pairs) + " gorun, of single ranks | torch, of single ranks |")
print("|---" * (4 + len(who) + len(pairs)) + "|")
for (model, size), t in times.items():
    t = {w: statistics.median(v) for w, v in t.items()}
    alone = {w: statistics.median(v) for w, v in times[model, 1].items()}
    print(f"| {model} | {size} |" + "".join(f" {t[w]:.2f} |" for w in who) + "".join(f" {t[a] / t[b]:.2f} |" for a, b in pairs)
          + "".join(f" {100 * alone[w] / t[w]:.0f} % |" if size > 1 else " |" for w in ("gorun", "torch")))
' || { cat "$scratch/errors" >&2; exit 1; }
if [ -n "$lines" ]; then cat "$scratch/lines" >>"$lines"; fi
