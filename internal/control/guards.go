package control

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Actions that a job can take when a loss or gradient is NaN or infinite.
const (
	OnNaNStop    = "stop"    // stop the job
	OnNaNSkip    = "skip"    // skip the step on all ranks
	OnNaNRestore = "restore" // restore the newest checkpoint on all ranks
)

// OnNaNs returns the valid values of Guards.OnNaN.
func OnNaNs() []string { return []string{OnNaNStop, OnNaNSkip, OnNaNRestore} }

// DefaultVerifyEvery is the default number of steps that it takes to compare the entire training state across
// ranks, so each step compares 1% of it. That costs less than 1% of a step, because the optimizer already reads and
// writes the entire state in every step.
const DefaultVerifyEvery = 100

// StepsOnlyVariable is the name of an environment variable that a rank sets to "true" if it runs its own training
// loop and connects to the job only to report its steps. Such ranks don't use the worker API, so they cannot
// recover individually and are all restarted together.
const StepsOnlyVariable = "GORUN_STEPS_ONLY"

// Guards configures the protections against training that goes wrong without crashing, or runs too long.
type Guards struct {
	OnNaN       string // one of OnNaNs; "" for stop
	VerifyEvery int    // steps over which ranks compare their entire state; 0 for never
	StopAfter   int    // epochs after which ranks save and exit; 0 for never
	MaxSteps    int    // steps after which ranks save and the job exits with status 0; 0 for never
	Benchmark   bool   // the job is only timed: ranks save no model and report their Setup
}

func (g Guards) environ() []string {
	return []string{
		"GORUN_ON_NAN=" + cmp.Or(g.OnNaN, OnNaNStop),
		"GORUN_VERIFY_EVERY=" + strconv.Itoa(g.VerifyEvery),
		"GORUN_STOP_AFTER=" + strconv.Itoa(g.StopAfter),
		"GORUN_MAX_STEPS=" + strconv.Itoa(g.MaxSteps),
		BenchmarkVariable + "=" + strconv.FormatBool(g.Benchmark),
	}
}

// ParseGuards reads Guards from environment variables. Users may set these by hand if gorun did not start the
// process.
func ParseGuards(lookup func(string) (string, bool)) (Guards, error) {
	g := Guards{OnNaN: OnNaNStop, VerifyEvery: DefaultVerifyEvery}
	if v, _ := lookup("GORUN_ON_NAN"); v != "" {
		g.OnNaN = v
	}
	if !slices.Contains(OnNaNs(), g.OnNaN) {
		return g, fmt.Errorf("GORUN_ON_NAN=%s: want one of %s", g.OnNaN, strings.Join(OnNaNs(), ", "))
	}
	benchmark, _ := lookup(BenchmarkVariable)
	g.Benchmark = benchmark == "true"
	for _, count := range []struct {
		name, unit string
		to         *int
	}{
		{"GORUN_VERIFY_EVERY", "steps", &g.VerifyEvery},
		{"GORUN_STOP_AFTER", "epochs", &g.StopAfter},
		{"GORUN_MAX_STEPS", "steps", &g.MaxSteps},
	} {
		v, _ := lookup(count.name)
		if v == "" {
			continue
		}
		n, err := strconv.Atoi(v)
		if err != nil || n < 0 {
			return g, fmt.Errorf("%s=%s: want a number of %s, or 0 for never", count.name, v, count.unit)
		}
		*count.to = n
	}
	return g, nil
}
