#!/usr/bin/env bash
# Runs bin/step on one rank, alternately with one thread and with THREADS threads (default: 2), and prints one CSV line
# per run. Arguments are the models (default: all four), and ROUNDS is optional. Needs make bench.
set -euo pipefail
cd "$(dirname "$0")/../.."
(($#)) || set -- mlp lenet transformer resnet18
echo model,threads,ms_median
for model; do
	case $model in resnet18) steps=4 ;; transformer) steps=12 ;; lenet) steps=20 ;; *) steps=200 ;; esac
	for _ in $(seq "${ROUNDS:-3}"); do
		for threads in 1 "${THREADS:-2}"; do
			GORUN_THREADS=$threads bin/step -model "$model" -steps "$steps" -json | sed -E "s/.*\"ms_median\":([0-9.]+).*/$model,$threads,\1/"
		done
	done
done
