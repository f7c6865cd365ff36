package steptime

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Limits on histograms. They ensure that one step reads at most a million values, regardless of the model's size.
const (
	maxHistograms  = 256  // parameters per step
	maxSampled     = 4096 // values per parameter
	freeHistograms = 100  // steps with histograms before the limit of one per second applies
)

// HistogramPace decides which steps record parameter histograms, from the --histograms interval and a rate limit.
type HistogramPace struct {
	Every  int // steps; 0 for never
	taken  int
	last   time.Time
	warned bool
}

// Due reports whether a step records histograms. warn is true the first time that the rate limit skips a step.
func (p *HistogramPace) Due(step int, now time.Time) (due, warn bool) {
	if p.Every == 0 || step != 1 && step%p.Every != 0 {
		return false, false
	}
	if p.taken >= freeHistograms && now.Sub(p.last) < time.Second {
		warn, p.warned = !p.warned, true
		return false, warn
	}
	p.taken, p.last = p.taken+1, now
	return true, false
}

// Histograms returns histograms of params, or of an evenly spaced selection if there are too many. It calls fetch on
// each tensor before it reads the tensor's host memory.
func Histograms(params []tensor.Tensor, fetch func(tensor.Tensor)) control.Histograms {
	n := min(len(params), maxHistograms)
	all := make(control.Histograms, 0, n)
	for i := range n {
		t := params[i*len(params)/n]
		fetch(t)
		if h, ok := histogramOf(kernels.As[float32](t.Data)); ok {
			h.Name = histogramName(t.Name)
			all = append(all, h)
		}
	}
	return all
}

// histogramName returns a parameter's name as valid UTF-8 of limited length.
func histogramName(name string) string {
	const most = 128
	letters := []rune(name)
	if len(letters) <= most {
		return string(letters)
	}
	return fmt.Sprintf("%s…%s", string(letters[:most/2]), string(letters[len(letters)-most/2:]))
}

// histogramOf returns a histogram of the finite values in x, if there are any. If x is long, it samples one value
// from each of maxSampled ranges. The positions are random, because a fixed stride could stay in one column of a
// matrix. They are the same in every call, so that a histogram changes only if the values do.
func histogramOf(x []float32) (h control.Histogram, ok bool) {
	var (
		room   [maxSampled]float32
		sample = room[:0]
		places rand.PCG
	)
	n := min(len(x), maxSampled)
	low, high := float32(math.MaxFloat32), float32(-math.MaxFloat32)
	for i := range n {
		from, to := i*len(x)/n, (i+1)*len(x)/n
		if v := x[from+int(places.Uint64()%uint64(to-from))]; v >= -math.MaxFloat32 && v <= math.MaxFloat32 {
			sample, low, high = append(sample, v), min(low, v), max(high, v)
		}
	}
	if len(sample) == 0 {
		return h, false
	}
	h.Min, h.Max = float64(low), float64(high)
	scale := 0.0
	if h.Max > h.Min {
		scale = control.Bins / (h.Max - h.Min)
	}
	for _, value := range sample {
		v := float64(value)
		h.Sum, h.Squares = h.Sum+v, h.Squares+v*v
		h.Counts[min(int((v-h.Min)*scale), control.Bins-1)]++
	}
	return h, true
}
