#!/usr/bin/env bash
# Runs a command as one rank on each of four test hosts, after scripts/hosts up 4 1gbit:
#
#   benchmarks/python/hosts.sh python3 benchmarks/python/allreduce.py 1024
set -euo pipefail
export WORLD_SIZE=4 MASTER_ADDR=h1 MASTER_PORT=29500 GLOO_SOCKET_IFNAME=eth0 OMP_NUM_THREADS=1
trap 'jobs -pr | xargs -r kill' EXIT
ranks=()
for rank in 0 1 2 3; do
	RANK=$rank "$(dirname "$0")/../../scripts/hosts" run "h$((rank + 1))" "$@" &
	ranks+=($!)
done
for pid in "${ranks[@]}"; do wait "$pid"; done
