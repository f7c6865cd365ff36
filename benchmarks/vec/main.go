// Command vec benchmarks the kernels of package vec and the all-reduce sum kernel on one thread. It measures them
// in cache and in main memory, and compares them with a plain copy.
package main

import (
	"flag"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/vec"
)

func main() {
	numbers := flag.Int("n", 16<<20, "elements per array for the main memory test")
	cached := flag.Int("cached", 16<<10, "elements per array for the cache test")
	rounds := flag.Int("rounds", 20, "number of runs per kernel; the fastest is reported")
	flag.Parse()
	fmt.Println("kernel,cached_GBps,memory_GBps,memory_of_copy,cached_ns_per_number")
	names, inCache := measure(*cached, *rounds, 100)
	_, inMemory := measure(*numbers, *rounds, 1)
	for i, name := range names {
		fmt.Printf("%s,%.1f,%.1f,%.2f,%.3f\n", name, inCache[i].GBps(), inMemory[i].GBps(),
			inMemory[i].GBps()/inMemory[0].GBps(), 1e9*inCache[i].best.Seconds()/float64(inCache[i].numbers))
	}
}

// result is the fastest run of a kernel. bytes is the memory traffic per element.
type result struct {
	bytes, numbers int
	best           time.Duration
}

// GBps returns the bandwidth, counting each byte read or written once.
func (r result) GBps() float64 { return float64(r.bytes*r.numbers) / r.best.Seconds() / 1e9 }

// measure runs all kernels in alternation, so that background load affects them equally. The first result is the
// baseline, a plain copy.
func measure(n, rounds, times int) (names []string, results []result) {
	dst, x, y := make([]float32, n), make([]float32, n), make([]float32, n)
	for i := range x {
		x[i], y[i], dst[i] = float32(i%100)/16-3, float32(i%77)/64, 1
	}
	const row = 128
	ones := y[:row]
	runs := []struct {
		name  string
		bytes int
		run   func()
	}{
		{"copy", 8, func() { copy(dst, x) }},
		{"add", 12, func() { vec.Add(dst, x, y) }},
		{"addScaled", 12, func() { vec.AddScaled(dst, x, 1e-6) }},
		{"fold", 12, func() { kernels.Fold(kernels.Sum, kernels.Float32, kernels.Of(dst).Bytes, kernels.Of(x).Bytes) }},
		{"scale", 8, func() { vec.Scale(dst, x, 0.5) }},
		{"relu", 8, func() { vec.ReLU(dst, x) }},
		{"reluGradient", 12, func() { vec.ReLUGradient(dst, x, y) }},
		{"sum", 4, func() { vec.Sum(x) }},
		{"sumSquares", 4, func() { vec.SumSquares(x) }},
		{"max", 4, func() { vec.Max(x) }},
		{"dot", 8, func() { vec.Dot(x, y) }},
		{"sumRows", 4, func() { vec.SumRows(dst[:row], x) }},
		{"exp", 8, func() { vec.Exp(dst, x) }},
		{"log", 8, func() { vec.Log(dst, x) }},
		{"tanh", 8, func() { vec.Tanh(dst, x) }},
		{"sigmoid", 8, func() { vec.Sigmoid(dst, x) }},
		{"gelu", 8, func() { vec.GELU(dst, x) }},
		{"geluGradient", 12, func() { vec.GELUGradient(dst, x, y) }},
		{"geluTanh", 8, func() { vec.GELUTanh(dst, x) }},
		{"silu", 8, func() { vec.SiLU(dst, x) }},
		{"siluGradient", 12, func() { vec.SiLUGradient(dst, x, y) }},
		{"softmax of 128", 8, func() { each(dst, x, row, func(d, x []float32) { vec.Softmax(d, x) }) }},
		{"normalize 128", 8, func() { each(dst, x, row, func(d, x []float32) { vec.Normalize(d, x, ones, ones, 1, 2) }) }},
		{"dropout", 8, func() { vec.Dropout(dst, x, 1, 0.1) }},
	}
	results = make([]result, len(runs))
	for round := range rounds {
		for i, k := range runs {
			start := time.Now()
			for range times {
				k.run()
			}
			if took := time.Since(start) / time.Duration(times); round == 0 || took < results[i].best {
				results[i] = result{k.bytes, n, took}
			}
		}
	}
	for _, k := range runs {
		names = append(names, k.name)
	}
	return names, results
}

// each splits dst and x into rows of n elements, and calls f on each pair of rows.
func each(dst, x []float32, n int, f func(dst, x []float32)) {
	for ; len(dst) >= n; dst, x = dst[n:], x[n:] {
		f(dst[:n], x[:n])
	}
}
