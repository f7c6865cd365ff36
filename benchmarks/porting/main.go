// Command porting times the training steps of a gorgonia program before and after its port to package dist, on one
// thread, and prints the medians of interleaved rounds as CSV:
//
//	go build -o bin/ ./launcher/gorun ./benchmarks/porting
//	bin/porting
//	bin/porting -overlap
//
// -overlap measures how much of the all-reduce the backward pass hides. It needs unshare, ip and tc.
//
// Each measurement is a child process, because the choice of BLAS is process-wide. To profile one:
//
//	bin/gorun -np 1 --threads 1 bin/porting -model mlp -variant machine-f32 -time 5s -cpuprofile cpu.prof
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/gorun-ml/gorun/worker"
)

func main() {
	var (
		r runner
		t trial
	)
	overlap := flag.Bool("overlap", false, "measure two ranks on a slow link")
	mbits := flag.Float64("mbits", 0, "link speed for -overlap in Mbit/s per direction (default: match the backward pass)")
	model := flag.String("model", "mlp", "`name` of the model for -variant: mlp, convnet or deep")
	name := flag.String("variant", "", "measure only the variant with this `name`, in this process, and print JSON")
	flag.StringVar(&r.gorun, "gorun", "bin/gorun", "`path` of the launcher")
	flag.IntVar(&r.rounds, "rounds", 5, "number of measurements of each variant")
	flag.DurationVar(&r.duration, "time", 600*time.Millisecond, "minimum `duration` of a single-rank measurement")
	flag.IntVar(&t.steps, "steps", 0, "with -variant, time this many steps and ignore -time; required for several ranks")
	flag.BoolVar(&t.serial, "serial", false, "with -variant, keep the all-reduce from overlapping with the backward pass")
	flag.StringVar(&t.profile, "cpuprofile", "", "with -variant, write a CPU profile to this `file`")
	flag.Parse()
	log.SetFlags(0)
	if r.rounds < 1 {
		log.Fatalf("-rounds %d: want at least 1", r.rounds)
	}
	var err error
	if r.program, err = os.Executable(); err != nil {
		log.Fatal(err)
	}
	switch {
	case *name != "":
		t.duration = r.duration
		err = runTrial(t, *model, *name)
	case *overlap:
		err = r.compareOverlap(os.Stdout, *mbits)
	default:
		err = r.compareVariants(os.Stdout)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func runTrial(t trial, model, variant string) (err error) {
	var known bool
	if t.model, known = models[model]; !known {
		return fmt.Errorf("-model %s: want mlp, convnet or deep", model)
	}
	if t.variant, err = findVariant(variant); err != nil {
		return err
	}
	if t.variant.port == rewritten {
		worker.Main(func(ctx context.Context) error { return t.runSession(ctx, os.Stdout) })
		return nil
	}
	return t.runLoop(os.Stdout)
}
