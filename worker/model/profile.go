package model

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/program"
)

// profile holds the run times of the operators of a compiled pass.
type profile struct {
	program *program.Program
	spent   []time.Duration // by instruction
	runs    int
}

// Profile makes all later Backward calls time each operator. The overhead is about 50 ns per operator.
func (m *Model) Profile() {
	m.profiling = true
	m.batch.profile()
}

// profile starts timing the training pass, if it is a compiled program on a device that can time single operators.
func (b *batch) profile() {
	x, ok := b.train.(*Planned)
	if !ok {
		return
	}
	timed, ok := x.step.(program.Timed)
	if !ok {
		return
	}
	b.times = &profile{program: x.Program, spent: make([]time.Duration, len(x.Program.Code))}
	timed.Time(b.times.spent)
}

// Profiled returns the time spent in each operator since Compile, in descending order, and the number of Backward
// calls that were timed.
func (m *Model) Profiled() (spent []worker.Spent, runs int) {
	p := m.batch.times
	if p == nil {
		return nil, 0
	}
	at := map[string]int{}
	for i, c := range p.program.Code {
		if c.Op == nil {
			continue
		}
		what := p.program.Describe(i)
		k, seen := at[what]
		if !seen {
			k = len(spent)
			at[what] = k
			spent = append(spent, worker.Spent{Operator: what})
		}
		spent[k].Calls++
		spent[k].Time += p.spent[i]
	}
	slices.SortStableFunc(spent, func(a, b worker.Spent) int { return cmp.Compare(b.Time, a.Time) })
	return spent, p.runs
}
