// Package scaling implements gorun bench scaling, which measures how a training program's throughput scales with
// the number of ranks.
//
// Run starts a sequence of short jobs and collects their step times. Everything derived from those measurements is
// computed by pure functions:
//
//	jobs ──► measurements ──► Report ──► table, plot, JSON
package scaling

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Upper limits on --steps and --warmup, --repeats, and --predict. They catch typing errors.
const (
	maxSteps     = 10_000_000
	maxRepeats   = 1000
	maxPredicted = 4096 // in ranks; simulating more takes minutes
)

// A Plan specifies what a scaling benchmark measures: which job sizes and all-reduce algorithms, and for how many
// steps.
type Plan struct {
	Program    string   // the program's name, for messages
	Ranks      Sizes    // job sizes to measure
	Predict    Sizes    // job sizes to predict; nil for the default
	Algorithms []string // all-reduce algorithms to compare; empty for the job's default
	Weak       bool     // ask the program to scale its batch with the ranks
	Warmup     int      // untimed steps per job
	Steps      int      // timed steps per job
	Repeats    int
	Threads    int // per rank; 0 for the number available to a rank of the largest job
}

// A Config is a Plan plus the settings for running its jobs.
type Config struct {
	Plan
	Gorun        string        // path of the command that runs a job
	Flags        []string      // gorun flags for each job
	Forwarded    []string      // environment variables that Flags pass to ranks, as NAME or NAME=VALUE
	StartTimeout time.Duration // timeout for a job's first step
	Executable   string        // the compiled Program
	Python       bool          // Program is a Python program
	Args         []string
	Environ      []string

	Plot           string // SVG file to write
	JSON           bool
	Stdout, Stderr *os.File
}

// threadVariables are the environment variables that limit a rank's threads, for Go, OpenMP and gorun.
var threadVariables = []string{"GOMAXPROCS", "OMP_NUM_THREADS", control.ThreadsVariable}

// Check returns an error if the settings are invalid or the plot cannot be written.
func (c *Config) Check() error {
	switch {
	case len(c.Ranks) == 0:
		return words.Refuse("-np: want numbers of ranks, as in 1,2,4")
	case c.Steps < 1 || c.Steps > maxSteps:
		return words.Refuse("--steps %d: want 1 to %d", c.Steps, maxSteps)
	case c.Warmup < 1 || c.Warmup > maxSteps:
		return words.Refuse("--warmup %d: want 1 to %d, because the first step includes start-up", c.Warmup, maxSteps)
	case c.Repeats < 1 || c.Repeats > maxRepeats:
		return words.Refuse("--repeats %d: want 1 to %d", c.Repeats, maxRepeats)
	case c.Threads < 0:
		return words.Refuse("--threads %d: want 1 or more", c.Threads)
	case len(c.Predict) > 0 && c.Predict.largest() > maxPredicted:
		return words.Refuse("--predict %d: want at most %d ranks", c.Predict.largest(), maxPredicted)
	case !strings.EqualFold(filepath.Ext(c.Plot), ".svg"):
		return words.Refuse("-o %s: the plot is SVG: want a name that ends in .svg", c.Plot)
	}
	for i, name := range c.Algorithms {
		if name == "" || slices.Contains(c.Algorithms[:i], name) {
			return words.Refuse("--algorithm %s: want different names, separated by commas", strings.Join(c.Algorithms, ","))
		}
	}
	for _, variable := range c.Forwarded {
		name, _, _ := strings.Cut(variable, "=")
		if slices.Contains(threadVariables, name) {
			return words.Refuse("-x %s: the benchmark sets this variable: use --threads", name)
		}
	}
	if err := checkWritable(c.Plot); err != nil {
		return words.Refuse("-o %s: %v", c.Plot, words.Reason(err))
	}
	return nil
}

// checkWritable returns an error if a file could not be created or replaced at path.
func checkWritable(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return unix.Access(filepath.Dir(path), unix.W_OK|unix.X_OK)
	case info.IsDir():
		return unix.EISDIR
	}
	return unix.Access(path, unix.W_OK)
}

// inherit takes the all-reduce algorithm and the thread count from c.Environ if no flag has set them.
func (c *Config) inherit() {
	lookup := func(name string) (value string) {
		for _, variable := range c.Environ {
			if v, ok := strings.CutPrefix(variable, name+"="); ok {
				value = v
			}
		}
		return value
	}
	if len(c.Algorithms) == 0 {
		c.Algorithms = []string{cmp.Or(lookup("GORUN_ALGORITHM"), control.AlgorithmAuto)}
	}
	variable := threadVariables[0]
	if c.Python {
		variable = threadVariables[1]
	}
	threads, _ := strconv.Atoi(cmp.Or(lookup(control.ThreadsVariable), lookup(variable))) // 0 if it is not set
	c.Threads = cmp.Or(c.Threads, max(threads, 0))
}

// A variant is one configuration that the benchmark measures: a number of ranks and an all-reduce algorithm.
type variant struct {
	ranks     int
	algorithm string // "" for one rank, which communicates nothing
}

func (v variant) String() string {
	if v.algorithm == "" || v.algorithm == control.AlgorithmAuto {
		return words.Plural(v.ranks, "rank")
	}
	return words.Plural(v.ranks, "rank") + " with " + v.algorithm
}

// variants returns every combination of job size and all-reduce algorithm to measure, from the smallest size to the
// largest.
func (p Plan) variants() (all []variant) {
	for _, ranks := range p.Ranks {
		if ranks == 1 {
			all = append(all, variant{ranks: 1})
			continue
		}
		for _, algorithm := range p.Algorithms {
			all = append(all, variant{ranks, algorithm})
		}
	}
	return all
}

// schedule returns the size and algorithm of each benchmark job, in the order in which the jobs run. Each round
// runs every combination once. Rounds alternate their direction, so that a machine that slows down affects all
// combinations alike.
func (p Plan) schedule() (jobs []variant) {
	round := p.variants()
	for range p.Repeats {
		jobs = append(jobs, round...)
		slices.Reverse(round)
	}
	return jobs
}

// Sizes is a sorted list of distinct job sizes, in ranks. It implements pflag.Value.
type Sizes []int

// Doublings returns the powers of two below ranks, followed by ranks itself.
func Doublings(ranks int) (s Sizes) {
	for n := 1; n < ranks; n *= 2 {
		s = append(s, n)
	}
	return append(s, ranks)
}

// Set parses numbers separated by commas, or "none".
func (s *Sizes) Set(text string) error {
	*s = Sizes{}
	if text == "none" {
		return nil
	}
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil || n < 1 {
			return errors.New("want numbers of ranks, as in 1,2,4")
		}
		*s = append(*s, n)
	}
	slices.Sort(*s)
	*s = slices.Compact(*s)
	return nil
}

// String returns the sizes, separated by commas.
func (s Sizes) String() string {
	var list []string
	for _, n := range s {
		list = append(list, strconv.Itoa(n))
	}
	return strings.Join(list, ",")
}

// Type names the value for package pflag.
func (Sizes) Type() string { return "sizes" }

func (s Sizes) largest() int { return s[len(s)-1] }
