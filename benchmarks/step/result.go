package main

import (
	"encoding/json"
	"fmt"
	"math"
	"runtime"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/kernels/gemm"
)

// result is a line of output.
type result struct {
	Model     string  `json:"model"`
	Build     string  `json:"build"`
	Device    string  `json:"device"`
	TF32      bool    `json:"tf32,omitempty"`
	BFloat16  bool    `json:"bfloat16,omitempty"`
	Ranks     int     `json:"ranks"`
	Batch     int     `json:"batch"`
	Median    float64 `json:"ms_median"`
	P90       float64 `json:"ms_p90"`
	Guards    float64 `json:"ms_guards"` // time per step spent on finiteness and divergence checks
	PerSecond float64 `json:"samples_per_s"`
	Allocated uint64  `json:"alloc_bytes"` // per step
	First     float64 `json:"loss_first"`
	Last      float64 `json:"loss_last"`
}

// newResult summarizes a run as one line of output. The argument took holds the step times, and must be sorted.
func newResult(model, device string, ranks, batch int, took []time.Duration, allocated uint64, losses []float64) result {
	median := ms(took[len(took)/2])
	return result{
		Model: model, Build: build(), Device: device, Ranks: ranks, Batch: batch,
		Median: median, P90: ms(took[len(took)*9/10]), PerSecond: math.Round(float64(batch)/median*1e4) / 10,
		Allocated: allocated, First: losses[0], Last: losses[len(losses)-1],
	}
}

// build returns the Go version and the BLAS library, if any.
func build() string {
	return strings.TrimRight(runtime.Version()+" "+gemm.Library(), " ")
}

func (r result) line(asJSON bool) string {
	if !asJSON {
		return fmt.Sprintf("%s · %s · %d ranks · batch %d · %.2f ms per step (p90 %.2f, guards %.3f) · %.0f samples/s · "+
			"%d bytes allocated per step · loss %.4f to %.4f",
			r.Model, r.Device, r.Ranks, r.Batch, r.Median, r.P90, r.Guards, r.PerSecond, r.Allocated, r.First, r.Last)
	}
	line, err := json.Marshal(r)
	if err != nil {
		panic(err) // a non-finite loss would have stopped training earlier
	}
	return string(line)
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1e3 }

// memory counts the bytes allocated from a given step on.
type memory struct {
	from  int
	began uint64
	stats runtime.MemStats
}

func newMemory(from int) *memory { return &memory{from: from} }

func (m *memory) before(step int) {
	if step == m.from {
		runtime.ReadMemStats(&m.stats)
		m.began = m.stats.TotalAlloc
	}
}

// each returns the bytes allocated per step, given the number of steps.
func (m *memory) each(steps int) uint64 {
	runtime.ReadMemStats(&m.stats)
	return (m.stats.TotalAlloc - m.began) / uint64(max(steps, 1))
}
