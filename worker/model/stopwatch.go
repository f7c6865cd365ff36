package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Limits on operator timing.
const (
	timingBudget     = 4 * time.Second
	longestTimed     = 40 * time.Millisecond // for one run of an operator
	maxTimedSize     = 8 << 20               // elements in an operand or a result
	maxExtrapolation = 32                    // largest factor in operation count to which a timing is extrapolated
	maxBusyCores     = 8                     // largest number of cores that time an operator concurrently
)

// defaultNsPerOp is the assumed time per operation, in nanoseconds, when nothing is measured.
const defaultNsPerOp = 1.0 / 50

// A stopwatch times operators on random data, on several cores concurrently, as ranks would run them. If an
// operator is too large to time, its time per operation is taken from the largest timed operator of the same type,
// or else from a matrix multiplication.
type stopwatch struct {
	benches      []*bench // one per core; nil if all times are estimated
	noise, zeros []float32
	until        time.Time
	known        map[string]float64 // nanoseconds, by operator and shapes
	largest      map[string]timing  // the largest timed operator of each type
	product      float64            // nanoseconds per operation of a matrix multiplication
}

// timing is the operation count and measured time of an operator.
type timing struct {
	operations int64
	ns         float64
}

// bench is the memory that one core uses to time operators. Each timed run uses a new region of it. That keeps the
// CPU cache cold, as it mostly is in a real training step.
type bench struct {
	results       []float32
	read, written int
	work          op.Workspace
}

func newStopwatch(busy int, on program.CPU) *stopwatch {
	w := &stopwatch{known: map[string]float64{}, largest: map[string]timing{}, product: defaultNsPerOp}
	if busy == 0 {
		return w
	}
	w.noise, w.zeros = make([]float32, maxTimedSize), make([]float32, maxTimedSize)
	random := rand.New(rand.NewPCG(1, 1))
	for i := range w.noise {
		w.noise[i] = random.Float32() - 0.5
	}
	for range min(busy, maxBusyCores) {
		b := &bench{results: slices.Clone(w.noise)}
		b.work.Product.BFloat16 = on.BFloat16
		w.benches = append(w.benches, b)
	}
	const side = 512
	square := &node{shape: op.Shape{side, side}}
	if ns, ok := w.measure(&node{op: op.Product{}, in: []*node{square, square}, shape: square.shape, saver: none}, func(*node) bool { return false }); ok {
		w.product = ns / (2 * side * side * side)
	}
	return w
}

// allow sets the deadline for timing operators. It divides timingBudget into the given number of equal parts, and
// allows one part, starting now.
func (w *stopwatch) allow(shares int) { w.until = time.Now().Add(timingBudget / time.Duration(shares)) }

// time returns the run time of n in nanoseconds, either measured or estimated from its operation count. The
// callback reports whether an operand may hold indices, in which case it is filled with zeros instead of random
// values.
func (w *stopwatch) time(n *node, operations int64, given func(*node) bool) float64 {
	switch n.op.(type) {
	case op.Alias, op.Leave:
		return 0
	}
	if w.benches == nil {
		return float64(operations) * w.product
	}
	key, kind := fmt.Sprint(op.Name(n.op), shapesOf(n.in)), fmt.Sprintf("%T", n.op)
	if ns, ok := w.known[key]; ok {
		return ns
	}
	ns, largest := float64(operations)*w.product, w.largest[kind]
	if largest.operations > operations/maxExtrapolation {
		ns = float64(operations) * largest.ns / float64(largest.operations)
	}
	if time.Duration(min(ns, float64(operations)*w.product)) <= longestTimed && time.Now().Before(w.until) {
		if took, ok := w.measure(n, given); ok {
			ns = took
			if operations > largest.operations {
				w.largest[kind] = timing{operations, took}
			}
		}
	}
	w.known[key] = ns
	return ns
}

// measure runs the operator n several times on all of the stopwatch's cores, and returns the median time. It
// reports false if the operator is too large to time, or panics.
func (w *stopwatch) measure(n *node, given func(*node) bool) (ns float64, ok bool) {
	saved := 0
	if saver, is := n.op.(op.Saver); is {
		saved = saver.Saved(shapesOf(n.in))
	} else if n.saver != none {
		saved = n.in[n.saver].op.(op.Saver).Saved(shapesOf(n.in[n.saver].in))
	}
	if saved > maxTimedSize || slices.ContainsFunc(append(slices.Clip(n.in), n), func(x *node) bool { return x.shape.Size() > maxTimedSize }) {
		return 0, false
	}
	times := make([][]time.Duration, len(w.benches))
	var all sync.WaitGroup
	for i, b := range w.benches {
		all.Go(func() { times[i] = w.runs(b, n, saved, given) })
	}
	all.Wait()
	sorted := slices.Sorted(slices.Values(slices.Concat(times...)))
	if len(sorted) == 0 {
		return 0, false
	}
	return float64(sorted[(len(sorted)-1)/2]), true
}

// runs executes the operator n on random data, and returns the duration of each run. It does three runs, or more if
// they are short. It returns nil if the operator panics, which random data can cause.
func (w *stopwatch) runs(b *bench, n *node, saved int, given func(*node) bool) (times []time.Duration) {
	defer func() {
		if recover() != nil {
			times = nil
		}
	}()
	alone := func([]float32) error { return nil }
	c := op.Call{In: make([]op.View, len(n.in)), Saved: make([]float32, saved), Work: &b.work, Draw: op.Draw{Train: true, SumParts: alone}}
	if len(n.shape) > 0 {
		c.Draw.Samples = make([]int, n.shape[0])
	}
	for start := time.Now(); len(times) < 3 || len(times) < 15 && time.Since(start) < 2*time.Millisecond; {
		for i, x := range n.in {
			c.In[i] = next(w.noise, &b.read, x.shape)
			if given(x) {
				c.In[i].Data = w.zeros[:x.shape.Size()]
			}
		}
		c.Out = next(b.results, &b.written, n.shape)
		began := time.Now()
		n.op.Run(&c)
		times = append(times, time.Since(began))
	}
	return times
}

// next returns the region of memory at offset *at, and advances *at. It wraps around if too little memory is left.
func next(memory []float32, at *int, s op.Shape) op.View {
	if *at+s.Size() > len(memory) {
		*at = 0
	}
	v := op.View{Shape: s, Data: memory[*at:][:s.Size():s.Size()]}
	*at += (s.Size() + 15) &^ 15
	return v
}
