#!/usr/bin/env bash
# Trains examples/opticks with AdamW and with Muon on one rank, and prints the validation losses as CSV. Each run's
# learning rate decays to zero at its last step.
#
# Optional variables: SEEDS, ADAMW_RATE, ADAMW_STEPS, MUON_RATE and MUON_STEPS. The steps must be multiples of 5.
# Needs make build.
set -euo pipefail
cd "$(dirname "$0")/../.."
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
go build -o "$scratch/opticks" ./examples/opticks

train() { # OPTIMIZER RATE STEPS
	local seed metrics
	for seed in ${SEEDS:-1 2 3}; do
		metrics=$scratch/$1-$seed.jsonl
		bin/gorun -np 1 --metrics "$metrics" "$scratch/opticks" --write 0 --beta2 0.99 --seed "$seed" \
			--optimizer "$1" --rate "$2" --steps "$3" --validate $(($3 / 5)) >&2
		sed -n "s/.*\"step\":\([0-9]*\),.*\"val_loss\":\([0-9]*\.[0-9]\{0,4\}\).*/$1,$seed,\1,\2/p" "$metrics"
	done
}

echo run,seed,step,loss
train adamw "${ADAMW_RATE:-1e-2}" "${ADAMW_STEPS:-500}"
train muon "${MUON_RATE:-1e-2}" "${MUON_STEPS:-250}"
