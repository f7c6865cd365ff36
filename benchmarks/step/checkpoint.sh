#!/usr/bin/env bash
# Trains MODEL (default resnet18) on 2 ranks with a checkpoint every EVERY steps. Prints a checkpoint's cost: the
# time that ranks spend on it within a step, and the slowdown of the following steps while it is written. Needs
# make build bench, and python3.
set -euo pipefail
cd "$(dirname "$0")/../.."
model=${1:-resnet18} every=${EVERY:-15} steps=${STEPS:-90}
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
bin/gorun -np 2 --checkpoint "$scratch/saved" --checkpoint-every "$every" --metrics "$scratch/metrics" \
	bin/step -model "$model" -batch "${BATCH:-16}" -steps "$steps" >"$scratch/said" 2>&1 || { cat "$scratch/said" >&2; exit 1; }
python3 - "$scratch/metrics" "$every" "$model" <<'END'
import json, statistics, sys
file, every, model = sys.argv[1], int(sys.argv[2]), sys.argv[3]
steps = [json.loads(line) for line in open(file)]
took = [(b["t"] - a["t"]) * 1e3 for a, b in zip(steps, steps[1:])]  # took[i] is that of step i + 2
rounds = [range(at - 2, at - 2 + every) for at in range(every, len(steps) - every, every)]  # from one checkpoint to the next
calm = statistics.median(took[i] for r in rounds for i in r[every // 2:])
held = statistics.median(sum(steps[i + 1]["save_ms"] for i in r) for r in rounds)
slower = statistics.median(sum(took[i] - calm for i in r[:every // 2]) for r in rounds)
print(f"{model}: {calm:.1f} ms per step; a checkpoint holds ranks up for {held:.1f} ms and costs {slower:.1f} ms in all: "
      f"{held / 600:.3f} % and {slower / 600:.3f} % of a minute")
END
