#!/usr/bin/env bash
# Compares gorun serve with FastAPI and torch, interleaved, and prints one CSV line per measurement. ROUNDS and
# SECONDS_EACH are optional. Needs bin/serve and bin/gorun (make build bench), and Debian's
# python3-{fastapi,uvicorn,uvloop,httptools,torch} and libopenblas0-pthread, which INSTALL=1 installs.
set -euo pipefail
# These variables can restrict OpenBLAS, which torch uses, to kernels for older CPUs.
unset OPENBLAS_CORETYPE OPENBLAS_L2_SIZE
cd "$(dirname "$0")/../.."
if [[ ${INSTALL:-} ]]; then
	apt-get install -yq --no-install-recommends python3-{fastapi,uvicorn,uvloop,httptools,torch} libopenblas0-pthread >&2
fi
rounds=${ROUNDS:-2} each=${SECONDS_EACH:-4}
scratch=$(mktemp -d)
pids=()
trap 'for p in "${pids[@]}"; do kill "$p" 2>/dev/null || true; done; wait; rm -rf "$scratch"' EXIT

bin/serve -save "$scratch/mlp" -hidden 128
bin/serve -save "$scratch/large" -hidden 2048,2048
bin/gorun serve --port 18080 --reload 50ms "$scratch/mlp" "$scratch/large" 2>"$scratch/log" & pids+=($!)
bin/gorun serve --port 18081 --max-batch 1 "$scratch/large" 2>>"$scratch/log" & pids+=($!)
"${PYTHON:-/usr/bin/python3}" benchmarks/serve/peer.py "$scratch/mlp/1/model.safetensors" 18082 & pids+=($!)

ours=http://127.0.0.1:18080/v1/models/mlp:predict
typed=http://127.0.0.1:18082/v1/models/typed:predict
lean=http://127.0.0.1:18082/v1/models/lean:predict
for url in $ours $typed $lean http://127.0.0.1:18081/v1/models/large:predict; do
	for try in $(seq 300); do
		if bin/serve -url "$url" -once >"$scratch/answer${url//[^a-z]/}" 2>/dev/null; then break; fi
		if ((try == 300)); then echo "$url does not answer" >&2; exit 1; fi
		sleep 0.1
	done
done
# All must answer alike, or they are not the same model.
python3 - "$scratch"/answer*{mlp,typed,lean}predict <<'PYTHON'
import json, sys
answers = [json.load(open(f))["predictions"][0] for f in sys.argv[1:]]
assert all(abs(a - b) < 1e-5 for other in answers for a, b in zip(answers[0], other)), answers
PYTHON

measure() { # NAME URL CLIENTS
	bin/serve -name "$1" -url "$2" -clients "$3" -warm 500ms -time "${each}s" -json
}
{
	for _ in $(seq "$rounds"); do
		for clients in 1 8 32 64; do
			measure gorun $ours $clients
			measure 'FastAPI, typed' $typed $clients
			measure 'FastAPI, lean' $lean $clients
		done
		measure '5.8M, batches' http://127.0.0.1:18080/v1/models/large:predict 64
		measure '5.8M, one by one' http://127.0.0.1:18081/v1/models/large:predict 64
	done
	bin/serve -name 'gorun, reloaded, drained' -url $ours -clients 32 -warm 500ms -reload "$scratch/mlp" -reloads 100 -drain "${pids[0]}" -json
} | python3 -c '
import json, sys
print("server,clients,requests_per_s,p50_ms,p99_ms,requests,failed,reloads")
for line in sys.stdin:
    r = json.loads(line)
    name = r["server"]
    print("\"%s\",%d,%.0f,%.2f,%.2f,%d,%d,%d" % (name, r["clients"], r["requests_per_s"], r["p50_ms"], r["p99_ms"], r["requests"], r["failed"], r.get("reloads", 0)), flush=True)
    if r["failed"]:
        print(name + ": " + r["why"], file=sys.stderr)
'
