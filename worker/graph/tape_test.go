//go:build !race

package graph

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels/vec"
	G "gorgonia.org/gorgonia"
)

// This file measures the last column of docs/reference/operators.md. gorgonia's tape machine runs operators on a goroutine
// of its own, where a panic ends the process, so the trials run in a child process that is restarted as needed.

var tapeFrom = flag.Int("tape-from", -1, "run the trials from this one on, on gorgonia's tape machine")

const tapePrefix = "tape: "

// tapeTrials lists the trials that have a reference, with the names of their functions.
func tapeTrials() (names []string, trials []*trial) {
	for _, f := range functions() {
		for _, c := range f.calls {
			if c.want != nil && !strings.HasPrefix(f.name, "ApplyOp") { // that operator is the test's own
				all := c.trials()
				names, trials = append(names, slices.Repeat([]string{f.name}, len(all))...), append(trials, all...)
			}
		}
	}
	return names, trials
}

// TestTapeMachine is the child process of tapeFaults.
func TestTapeMachine(t *testing.T) {
	if *tapeFrom < 0 {
		t.Skip("TestConformance runs it")
	}
	_, trials := tapeTrials()
	// gorgonia reuses memory through sync.Pool, so its faults could depend on when garbage is collected, and on which CPU.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(-1)
	for i, trial := range trials[*tapeFrom:] {
		if i%100 == 99 {
			runtime.GC()
		}
		trial.differentiate()
		fmt.Println(tapePrefix + trial.onTape())
	}
}

// onTape returns what is wrong with the trial on gorgonia's tape machine, or "".
func (t *trial) onTape() (fault string) {
	defer func() {
		if recover() != nil {
			fault = "fails"
		}
	}()
	// run returns the result, or the gradients.
	run := func(gradients bool) [][]float32 {
		g := G.NewGraph()
		var operands G.Nodes
		for i, x := range t.operands {
			operands = append(operands, leafOf(g, fmt.Sprint("x", i), x))
		}
		wanted := G.Nodes{G.Must(t.build(operands))}
		var err error
		scale := float32(1)
		if gradients {
			cost := wanted[0]
			if cost.IsScalar() {
				scale = float32(t.given[0])
			} else {
				cost = G.Must(G.Sum(G.Must(G.HadamardProd(cost, leafOf(g, "given", array{cost.Shape(), t.given})))))
			}
			wanted, err = G.Grad(cost, operands...)
		}
		values := make([]G.Value, len(wanted))
		for i, n := range wanted {
			G.Read(G.Must(n, err), &values[i])
		}
		machine := G.NewTapeMachine(g)
		defer machine.Close()
		if err := errors.Join(err, machine.RunAll()); err != nil {
			panic(err)
		}
		all := make([][]float32, len(values))
		for i, v := range values {
			all[i] = make([]float32, v.Shape().TotalSize())
			if err := store(all[i], v); err != nil {
				panic(err)
			}
			vec.Scale(all[i], all[i], scale)
		}
		return all
	}
	if differs("result", run(false)[0], t.result.data) != nil {
		return "wrong value"
	}
	if t.flat {
		return ""
	}
	for i, grad := range run(true) {
		if differs("gradient", grad, t.grads[i]) != nil {
			return "wrong gradient"
		}
	}
	return ""
}

// tapeFaults describes, by function, how the tape machine differs from the reference, with the first example of each kind.
func tapeFaults(t *testing.T) map[string]string {
	names, trials := tapeTrials()
	var faults []string
	for len(faults) < len(trials) {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestTapeMachine$", "-test.timeout=5m",
			fmt.Sprint("-tape-from=", len(faults)))
		out, err := child.CombinedOutput()
		for line := range strings.Lines(string(out)) {
			if fault, ok := strings.CutPrefix(line, tapePrefix); ok {
				faults = append(faults, strings.TrimSpace(fault))
			}
		}
		if len(faults) == len(trials) {
			break
		}
		if !strings.Contains(string(out), "gorgonia.org/") {
			t.Fatalf("the child process ended without a panic in gorgonia: %v\n%s", err, out)
		}
		faults = append(faults, "fails")
	}
	cells := make(map[string]string)
	for _, name := range slices.Compact(slices.Clone(names)) {
		var parts []string
		for _, kind := range []string{"wrong value", "wrong gradient", "fails"} {
			var found []*trial
			var tried int
			for i, trial := range trials {
				tried += int(indicator(names[i] == name))
				if names[i] == name && faults[i] == kind {
					found = append(found, trial)
				}
			}
			switch {
			case len(found) == tried:
				parts = append(parts, "**"+kind+"**")
			case len(found) > 0:
				parts = append(parts, fmt.Sprintf("**%s** in %d of %d, such as `%v`", kind, len(found), tried, found[0]))
			}
		}
		if parts == nil {
			parts = []string{"correct"}
		}
		cells[name] = strings.Join(parts, "; ")
	}
	return cells
}
