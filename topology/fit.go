package topology

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// A Sample is the measured time of one benchmark operation, such as a message or a copy, at one size.
type Sample struct {
	Bytes int64
	Time  time.Duration
}

// Probes holds the measurements from which [Fit] derives a cost model. An empty field leaves the corresponding
// parameters unchanged.
type Probes struct {
	Local    []Sample // half the round-trip time between two ranks on an idle host, for small and large messages
	Remote   []Sample // like Local, but between two hosts
	Burst    []Sample // time per message in a one-way burst between two ranks on a host
	Together []Sample // time per message when all ranks on a host send to their neighbor concurrently
	Outward  []Sample // time per message when all ranks on a host send to another host concurrently
	Fold     []Sample // time for one rank to reduce a buffer
	Tick     []Sample // time of a shared-memory barrier among the ranks on a host; Bytes is ignored
	Memory   []Sample // time for all ranks on a host to copy concurrently; Bytes counts each rank's reads and writes
	Ranks    int      // ranks per host in Together, Outward and Memory
}

// Fit returns a copy of l with its parameters fitted to the probes. residual is the median relative error of the
// fit. The result depends only on the arguments.
func Fit(p Probes, l Links) (fitted Links, residual float64, err error) {
	f := fitter{}
	if len(p.Burst) > 0 {
		l.Overhead = f.level("a burst of messages", p.Burst)
	}
	ranks := float64(max(1, p.Ranks))
	if len(p.Together) > 0 {
		_, rate := f.line("messages of all ranks", p.Together)
		l.HostGBps = rate * ranks
		if l.Cores > 0 && p.Ranks >= l.Cores {
			// Each byte takes CPU time twice, at the sender and at the receiver, and the ranks keep all cores busy.
			l.CopyGBps = 2 * l.HostGBps / float64(l.Cores)
		}
	}
	if len(p.Local) > 0 {
		l.Local = f.link("messages within a host", p.Local, l.Overhead)
	}
	if len(p.Remote) > 0 {
		l.Remote = f.link("messages between hosts", p.Remote, l.Overhead)
	}
	if len(p.Outward) > 0 {
		_, rate := f.line("messages of all ranks to another host", p.Outward)
		l.NICGBps = rate * ranks
	}
	if len(p.Fold) > 0 {
		_, l.FoldGBps = f.line("reductions", p.Fold)
	}
	if len(p.Tick) > 0 {
		l.Memory.Tick = f.level("ticks", p.Tick)
	}
	if len(p.Memory) > 0 {
		_, rate := f.line("copies of all ranks", p.Memory)
		l.Memory.GBps = rate * ranks
		cores := ranks
		if l.Cores > 0 {
			cores = min(cores, float64(l.Cores))
		}
		l.Memory.CoreGBps = l.Memory.GBps / cores
	}
	return l, median(f.misses), f.err
}

// FitLink fits the model time = Latency + bytes/GBps to the samples. residual is the median relative error.
func FitLink(samples []Sample) (link Link, residual float64, err error) {
	f := fitter{}
	latency, rate := f.line("messages", samples)
	return Link{duration(latency), rate}, median(f.misses), f.err
}

// FitRate fits the model time = startup + bytes/gbps to the samples, and returns the rate and the median relative
// error.
func FitRate(samples []Sample) (gbps, residual float64, err error) {
	f := fitter{}
	_, rate := f.line("bytes", samples)
	return rate, median(f.misses), f.err
}

// A fitter accumulates the relative errors of several fits, and the first failure.
type fitter struct {
	misses []float64
	err    error
}

// link fits a latency and a bandwidth to the measured message times. It subtracts the per-message overhead from the
// latency twice, for the sender and for the receiver. The string what names the measurement in errors.
func (f *fitter) link(what string, samples []Sample, overhead time.Duration) Link {
	latency, rate := f.line(what, samples)
	return Link{duration(max(0, latency-2*float64(overhead))), rate}
}

// level fits a time that does not depend on the message size. It returns the median over all sizes. The string what
// names the measurement in errors.
func (f *fitter) level(what string, samples []Sample) time.Duration {
	points := medians(samples)
	if len(points) == 0 {
		f.fail(what, "there are no times above 0")
		return 0
	}
	var times []float64
	for _, p := range points {
		times = append(times, p.y)
	}
	at := median(times)
	for _, y := range times {
		f.misses = append(f.misses, math.Abs(at-y)/y)
	}
	return duration(at)
}

// line fits time = a + b·bytes, in nanoseconds and with a, b ≥ 0. It returns a and 1/b. It minimizes the squared
// relative error over the median time of each size. It then refits once without outliers, provided that most points
// remain.
func (f *fitter) line(what string, samples []Sample) (start, gbps float64) {
	points := medians(samples)
	if len(points) == 0 {
		f.fail(what, "there are no times above 0")
		return 0, 0
	}
	a, b := weighted(points)
	misses := missesOf(points, a, b)
	if len(points) > 4 {
		limit := max(4*median(misses), 0.02)
		kept := make([]point, 0, len(points))
		for i, p := range points {
			if misses[i] <= limit {
				kept = append(kept, p)
			}
		}
		if 2*len(kept) > len(points) && spread(kept) == spread(points) {
			a, b = weighted(kept)
		}
	}
	f.misses = append(f.misses, missesOf(points, a, b)...)
	if b <= 0 {
		if spread(points) {
			return a, 0 // too fast to measure; 0 means unlimited
		}
		f.fail(what, "all samples have the same size, so latency and bandwidth cannot be separated")
		return a, 0
	}
	return a, 1 / b
}

func (f *fitter) fail(what, why string) {
	if f.err == nil {
		f.err = fmt.Errorf("topology: cannot fit %s: %w", what, errors.New(why))
	}
}

type point struct{ x, y float64 }

// medians returns the median time for each size. It ignores times that are not positive.
func medians(samples []Sample) []point {
	bySize := make(map[int64][]float64)
	for _, s := range samples {
		if s.Time > 0 && s.Bytes >= 0 {
			bySize[s.Bytes] = append(bySize[s.Bytes], float64(s.Time))
		}
	}
	points := make([]point, 0, len(bySize))
	for bytes, times := range bySize {
		points = append(points, point{float64(bytes), median(times)})
	}
	slices.SortFunc(points, func(p, q point) int { return cmp.Compare(p.x, q.x) })
	return points
}

// spread reports whether points covers at least two message sizes, which fitting a slope requires.
func spread(points []point) bool { return len(points) > 1 }

// weighted returns the line a + b·x with the least squared relative error, subject to a, b ≥ 0.
func weighted(points []point) (a, b float64) {
	var w, wx, wxx, wy, wxy float64
	for _, p := range points {
		v := 1 / (p.y * p.y)
		w, wx, wxx, wy, wxy = w+v, wx+v*p.x, wxx+v*p.x*p.x, wy+v*p.y, wxy+v*p.x*p.y
	}
	if d := w*wxx - wx*wx; d > 1e-12*w*wxx {
		a, b = (wy*wxx-wx*wxy)/d, (w*wxy-wx*wy)/d
	}
	switch {
	case a > 0 && b > 0:
		return a, b
	case b <= 0 && len(points) > 1, wxx == 0:
		return wy / w, 0
	}
	return 0, wxy / wxx
}

func missesOf(points []point, a, b float64) []float64 {
	misses := make([]float64, len(points))
	for i, p := range points {
		misses[i] = math.Abs(a+b*p.x-p.y) / p.y
	}
	return misses
}

// median returns the median of x, or 0 if x is empty.
func median(x []float64) float64 {
	if len(x) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(x))
	if n := len(sorted); n%2 == 0 {
		return (sorted[n/2-1] + sorted[n/2]) / 2
	}
	return sorted[len(sorted)/2]
}
