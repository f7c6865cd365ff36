// Package bench (implementation detail) times in-place float32 all-reduce, with the same method that is used for the
// libraries it is compared with. It checks the result, warms up, and then times back-to-back calls on every rank,
// without barriers. The time of an iteration is the time of its slowest rank.
package bench

import (
	"context"
	"flag"

	"github.com/gorun-ml/gorun/internal/allreducebench"
)

// InProcess is the value of Options.Transport that runs all ranks as goroutines in rank 0's process. Only the
// benchmark offers this transport.
const InProcess = allreducebench.InProcess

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

// Flags defines the benchmark's command-line flags on fs. Parsing fs then fills in o.
func (o *Options) Flags(fs *flag.FlagSet) { (*allreducebench.Options)(o).Flags(fs) }

// Check validates the options.
func (o *Options) Check() error { return (*allreducebench.Options)(o).Check() }

// Run runs one rank of the benchmark.
func (o *Options) Run(ctx context.Context) error { return (*allreducebench.Options)(o).Run(ctx) }

// ParseSizes parses a list of byte sizes such as 4,64K,16M. Each must be a multiple of 4, the size of a float32.
func ParseSizes(list string) ([]int, error) { return allreducebench.ParseSizes(list) }

// A Result is the measurement for one size, as printed by -json.
type Result struct {
	Name      string  `json:"name"`
	Ranks     int     `json:"np"`
	Hosts     int     `json:"hosts"`
	Bytes     int     `json:"bytes"`
	Transport string  `json:"transport"`
	Alloc     string  `json:"alloc"`
	Algorithm string  `json:"algorithm"`
	Iters     int     `json:"iters"`
	Min       float64 `json:"min_us"`
	Median    float64 `json:"median_us"`
	P99       float64 `json:"p99_us"`
	AlgBW     float64 `json:"algbw_GBs"`
	BusBW     float64 `json:"busbw_GBs"`
}

// An Explanation records why an all-reduce algorithm was chosen for a message size, and whether it was the fastest
// one measured.
type Explanation struct {
	Bytes     int     `json:"bytes"`
	Chosen    string  `json:"chosen"`
	Why       string  `json:"why"`
	Predicted float64 `json:"predicted_us"`
	Measured  float64 `json:"measured_us"`
	Error     float64 `json:"error_percent"` // of the prediction
	Best      string  `json:"best"`
	Regret    float64 `json:"regret_percent"` // how much slower the chosen algorithm was than the best
	Tried     []Trial `json:"tried"`
}

// A Trial holds the predicted and the measured time of one all-reduce algorithm at one message size.
type Trial struct {
	Algorithm string  `json:"algorithm"`
	Predicted float64 `json:"predicted_us"`
	Measured  float64 `json:"measured_us"` // 0 if it was skipped
}
