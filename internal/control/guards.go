package control

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// What a job does about a loss or a gradient that is not finite.
const (
	OnNaNStop    = "stop"    // it ends
	OnNaNSkip    = "skip"    // the step is left out, on all ranks
	OnNaNRestore = "restore" // all ranks go back to the newest checkpoint
)

// OnNaNs are the values of Guards.OnNaN.
func OnNaNs() []string { return []string{OnNaNStop, OnNaNSkip, OnNaNRestore} }

// DefaultVerifyEvery is in how many steps ranks compare all that they hold. An optimizer
// reads and writes all of it in each step, so that a hundredth more to read is less than a
// hundredth of a step.
const DefaultVerifyEvery = 100

// StepsOnlyVariable is "true" in a rank of a gang that joins its job only to report steps. The rank sets it itself.
const StepsOnlyVariable = "GORUN_STEPS_ONLY"

// Guards is what is done against training that goes wrong without a death, or goes on for too long.
type Guards struct {
	OnNaN       string // one of OnNaNs; "" for stop
	VerifyEvery int    // steps in which ranks compare the whole of their state; 0: never
	StopAfter   int    // epochs after which ranks save and end; 0: never
	MaxSteps    int    // steps after which ranks save and the job ends with status 0; 0: never
	Benchmark   bool   // the job is only timed: ranks save no model, and report their Setup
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

// ParseGuards reads guards from an environment, which may be set by hand where gorun did not
// start the process.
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
