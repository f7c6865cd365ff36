// Command scaling predicts all-reduce and training step times on a hypothetical cluster, from one rank up to all of
// its ranks:
//
//	scaling -cluster "1024x8 rate=100Gbit/s latency=10us rack=32 oversubscription=4" -bytes 100MiB -compute 150ms -svg scaling.svg
//
// It prints ranks,hosts,bytes,algorithm,predicted_us,measured_us,efficiency. The algorithm is the choice of
// topology.Select, or shared memory if all ranks are on one host and that is faster. The efficiency is for weak
// scaling, where the batch grows with the number of ranks.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/benchmarks/plot"
	"github.com/gorun-ml/gorun/internal/cost/forecast"
	"github.com/gorun-ml/gorun/topology"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// usage is the exit status for invalid flags or files.
const usage = 64

func run(args []string, out, errs io.Writer) int {
	o, err := options(args, out)
	if err == nil {
		err = o.run(out, errs)
	}
	switch {
	case errors.Is(err, flag.ErrHelp):
		return 0
	case err != nil:
		fmt.Fprintf(errs, "scaling: %s\n", strings.TrimPrefix(err.Error(), "topology: "))
		return usage
	}
	return 0
}

// job holds the flag values.
type job struct {
	cluster  topology.Cluster
	ranks    []int
	bytes    []int64
	step     forecast.Step
	measured string // file
	ours     string
	svg      string // file
}

func options(args []string, out io.Writer) (job, error) {
	var j job
	flags := flag.NewFlagSet("scaling", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	cluster := flags.String("cluster", "1024x8 rate=10Gbit/s", "hosts x ranks, then any of rate, latency, rack, oversubscription, cores, memory")
	ranks := flags.String("ranks", "", "comma-separated numbers of ranks (default: powers of two up to the cluster size)")
	bytes := flags.String("bytes", "64MiB", "comma-separated all-reduce sizes (the size of a step's gradients)")
	flags.DurationVar(&j.step.Compute, "compute", 0, "step time without communication; 0 omits the efficiency")
	flags.Float64Var(&j.step.Overlap, "overlap", 0, "fraction of -compute that overlaps with communication, 0 to 1")
	flags.StringVar(&j.measured, "measured", "", "CSV file of peer,np,bytes,iters,min_us,median_us to compare with")
	flags.StringVar(&j.ours, "ours", "gorun", "name prefix of the peer to use from -measured")
	flags.StringVar(&j.svg, "svg", "", "plot the efficiency (or the time, without -compute) to this file")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprintln(out, "scaling [flags]")
		flags.SetOutput(out)
		flags.PrintDefaults()
		return j, err
	case err != nil:
		return j, err
	case flags.NArg() > 0:
		return j, fmt.Errorf("%q: want flags only", flags.Arg(0))
	case j.step.Compute < 0:
		return j, fmt.Errorf("-compute %v: want 0 or more", j.step.Compute)
	case !(j.step.Overlap >= 0 && j.step.Overlap <= 1):
		return j, fmt.Errorf("-overlap %g: want 0 to 1", j.step.Overlap)
	}
	if j.cluster, err = topology.ParseCluster(*cluster); err != nil {
		return j, err
	}
	if j.bytes, err = sizes(*bytes); err != nil {
		return j, err
	}
	j.ranks, err = numbers(*ranks, j.cluster)
	return j, err
}

func (j job) run(out, errs io.Writer) error {
	beside, err := readMeasured(j.measured, j.ours, j.ranks)
	if err != nil {
		return err
	}
	slow := time.Now().Add(2 * time.Second)
	points, err := j.predict(beside, func(ranks int, bytes int64) {
		if time.Now().After(slow) {
			fmt.Fprintf(errs, "scaling: %d ranks, %s …\n", ranks, plot.Size(bytes))
		}
	})
	if err != nil {
		return err
	}
	if err := writeCSV(out, points); err != nil || j.svg == "" {
		return err
	}
	f, err := os.Create(j.svg)
	if err != nil {
		return err
	}
	return errors.Join(plot.DrawSVG(f, j.chart(points)), f.Close())
}
