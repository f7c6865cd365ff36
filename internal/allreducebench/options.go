// Package allreducebench implements the all-reduce benchmark for gorun bench allreduce and for the public package
// benchmarks/allreduce/bench, which describes the method.
package allreducebench

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/worker"
)

// Options are the benchmark's flags.
type Options struct {
	Sizes     string
	Seconds   float64 // measurement time per size
	Name      string  // printed in the first column
	Transport string
	Alloc     string
	Algorithm string
	Encrypt   bool
	Ranks     int // number of ranks for transport inproc, if only one process was started
	Header    bool
	JSON      bool
	Explain   bool
}

// InProcess is the value of Options.Transport that runs all ranks as goroutines in rank 0's process. Only the
// benchmark offers this transport.
const InProcess = "inproc"

// The kinds of buffer to reduce.
const (
	allocShared = "shared" // from Comm.Alloc
	allocSlice  = "slice"  // from make
)

// Flags defines the benchmark's command-line flags on fs. Parsing fs then fills in o.
func (o *Options) Flags(fs *flag.FlagSet) {
	fs.StringVar(&o.Sizes, "s", "4,1K,64K,1M,16M,64M", "`SIZES` in bytes")
	fs.Float64Var(&o.Seconds, "t", 1, "`SECONDS` to measure each size for")
	fs.StringVar(&o.Name, "p", "gorun", "`NAME` for the first column")
	fs.StringVar(&o.Transport, "transport", "", "`TRANSPORT`: auto, shm, tcp, or inproc, which runs\n"+
		"all ranks as goroutines of one process (default:\n$GORUN_TRANSPORT, else auto)")
	fs.StringVar(&o.Alloc, "alloc", allocShared, "`KIND` of buffer: shared (in shared memory) or slice\n(a Go slice)")
	fs.StringVar(&o.Algorithm, "algorithm", "", "use the algorithm with this `NAME` for all sizes")
	fs.BoolVar(&o.Encrypt, "encrypt", false, "encrypt TCP traffic")
	fs.BoolVar(&o.Header, "header", false, "print the column names first")
	fs.BoolVar(&o.JSON, "json", false, "print one JSON object per size instead of CSV")
	fs.BoolVar(&o.Explain, "explain", false, "explain the choice of algorithm, show its\npredicted time, and measure all other algorithms")
	fs.IntVar(&o.Ranks, "ranks", 2, "run `N` goroutines if -transport inproc is used in a\nsingle process")
}

// Check validates the options.
func (o *Options) Check() error {
	_, err := ParseSizes(o.Sizes)
	switch {
	case err != nil:
		return err
	case !(o.Seconds > 0): // also rejects NaN
		return fmt.Errorf("-t %v: want more than 0 seconds", o.Seconds)
	case o.Ranks < 1:
		return fmt.Errorf("-ranks %d: want at least 1", o.Ranks)
	case o.Alloc != allocShared && o.Alloc != allocSlice:
		return fmt.Errorf("-alloc %s: want %s or %s", o.Alloc, allocShared, allocSlice)
	case o.Explain && o.Algorithm != "":
		return errors.New("-explain tries all algorithms: omit -algorithm")
	case o.Transport == InProcess && o.Encrypt:
		return errors.New("-encrypt needs one process per rank: choose another -transport")
	case o.Transport == InProcess && o.Explain:
		return errors.New("-explain needs one process per rank: choose another -transport")
	}
	network := o.network()
	if network.Transport == InProcess {
		network.Transport = "" // the worker has no such transport
	}
	if err := network.Check(); err != nil {
		return errors.New(strings.Replace(err.Error(), "want one of ", "want one of "+InProcess+", ", 1))
	}
	return nil
}

// network returns the settings for ranks in separate processes. It always measures the links again instead of using
// an earlier job's measurements.
func (o *Options) network() worker.Network {
	return worker.Network{Transport: o.Transport, Algorithm: o.Algorithm, Encrypt: o.Encrypt, Measure: true}
}

// Run runs one rank of the benchmark.
func (o *Options) Run(ctx context.Context) error {
	if err := o.Check(); err != nil {
		return worker.BadInput(err)
	}
	sizes, err := ParseSizes(o.Sizes)
	if err != nil {
		return worker.BadInput(err)
	}
	if o.Transport == InProcess {
		return worker.Run(ctx, nil, func(ctx context.Context, s *worker.Session) error {
			switch {
			case s.Rank() != 0:
				return nil
			case s.Size() > 1:
				return o.goroutines(ctx, s.Size(), sizes)
			}
			return o.goroutines(ctx, o.Ranks, sizes)
		})
	}
	return worker.Run(ctx, &worker.State{Network: o.network()}, func(_ context.Context, s *worker.Session) error {
		b := &benchmark{Options: o, comm: s.Comm(), transport: s.Transport(), links: s.Links()}
		return b.all(sizes)
	})
}
