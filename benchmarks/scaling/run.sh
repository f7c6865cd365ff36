#!/usr/bin/env bash
# Measures the weak scaling of examples/mnist and examples/resnet on four test hosts (scripts/hosts) with
# one rank each. Writes scaling-NAME.txt, .json and .svg to benchmarks/results, or to OUT. RATE is
# the speed of the hosts' links, as tc knows it. Needs root, bin/gorun (make build) and Debian's
# dataset-fashion-mnist.
set -euo pipefail
cd "$(dirname "$0")/../.."
out=${OUT:-benchmarks/results}
work=$(mktemp -d)
export HOSTS_DIR=$work/hosts HOSTS_NAMES=${HOSTS_NAMES:-gorun-scaling-} HOSTS_NET=${HOSTS_NET:-10.87.0}
trap 'scripts/hosts down; rm -rf "$work"' EXIT

# The hosts can't reach the internet, so build the programs and fetch their data here.
mkdir -p "$out"
CGO_ENABLED=0 go build -o bin/examples/ ./examples/mnist ./examples/resnet
bin/gorun -q -np 1 --max-steps 1 bin/examples/mnist
bin/gorun -q -np 1 --max-steps 1 bin/examples/resnet --batch 2
scripts/hosts up 4 "${RATE:-1gbit}"

measure() { # NAME FLAGS... PROGRAM ARGS...
	local files=$out/scaling-$1
	scripts/hosts run ctl bin/gorun bench scaling -np 1,2,4 -H h1:1,h2:1,h3:1,h4:1 --ssh "ssh -F $(scripts/hosts ssh-config)" \
		-x "XDG_CACHE_HOME=${XDG_CACHE_HOME:-$HOME/.cache}" --weak --json -o "$files.svg" "${@:2}" 2>&1 >"$files.json" |
		tee -a /dev/stderr | grep -v '^gorun: ' >"$files.txt"
}
measure mnist --algorithm ring,tree,parameter-server --steps 200 bin/examples/mnist --model cnn
measure resnet --steps 4 --warmup 1 bin/examples/resnet --batch 16
