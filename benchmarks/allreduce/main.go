// Command allreduce times in-place float32 all-reduce. Run it under gorun -np N, or set RANK, WORLD_SIZE,
// MASTER_ADDR and MASTER_PORT. Package bench describes the method.
package main

import (
	"flag"

	"github.com/gorun-ml/gorun/benchmarks/allreduce/bench"
	"github.com/gorun-ml/gorun/worker"
)

func main() {
	var o bench.Options
	o.Flags(flag.CommandLine)
	worker.Main(o.Run)
}
