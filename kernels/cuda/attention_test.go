//go:build gpu && linux && amd64

package cuda

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// off is by how much of itself a number is off at most once it is rounded.
var off = [roundings]float64{TF32: 1.0 / (1 << 11), BFloat16: 1.0 / (1 << 8)}

func TestAttention(t *testing.T) {
	b := start(t)
	for _, h := range []Heads{
		{2, 3, 5, 4, false},
		{1, 2, 70, 16, true},
		{1, 1, 32, 128, false},
		{2, 1, 33, 100, true},
		{3, 2, 1, 1, true},
		{2, 2, 150, 32, false},
		{1, 1, 97, 33, false},
		{1, 2, 130, 64, true},
		{1, 1, 200, 128, true},
	} {
		width := h.Count * h.Size
		n := h.Rows * h.Places * width
		x, g := b.normals(3*n), b.normals(n)
		want, saved, gradient := make([]float64, n), make([]float64, h.Rows*h.Count*h.Places), make([]float64, 3*n)
		for head := range h.Rows * h.Count {
			row, head := head/h.Count, head%h.Count
			// at is where number k of a query (0), key (1) or value (2) lies.
			at := func(part, place, k int) int { return ((row*h.Places+place)*3+part)*width + head*h.Size + k }
			out := func(place, k int) int { return (row*h.Places+place)*width + head*h.Size + k }
			scale := 1 / math.Sqrt(float64(h.Size))
			for query := range h.Places {
				seen := h.Places
				if h.Causal {
					seen = query + 1
				}
				shares, sum := make([]float64, seen), 0.0
				for key := range shares {
					var score float64
					for k := range h.Size {
						score += scale * float64(x[at(0, query, k)]) * float64(x[at(1, key, k)])
					}
					shares[key] = math.Exp(score)
					sum += shares[key]
				}
				saved[(row*h.Count+head)*h.Places+query] = math.Log(sum)
				slopes, all := make([]float64, seen), 0.0
				for key := range shares {
					shares[key] /= sum
					for k := range h.Size {
						given, value := float64(g[out(query, k)]), float64(x[at(2, key, k)])
						want[out(query, k)] += shares[key] * value
						gradient[at(2, key, k)] += shares[key] * given
						slopes[key] += given * value
					}
					all += shares[key] * slopes[key]
				}
				for key := range shares {
					slope := scale * shares[key] * (slopes[key] - all)
					for k := range h.Size {
						gradient[at(0, query, k)] += slope * float64(x[at(1, key, k)])
						gradient[at(1, key, k)] += slope * float64(x[at(0, query, k)])
					}
				}
			}
		}
		px, pg, dst, logs, of := b.put(x), b.put(g), b.room(n), b.room(len(saved)), b.room(3*n)
		for b.Rounding = range roundings {
			name, tolerance, ofGradient := fmt.Sprintf("%+v", h), 1e-5, 5e-5
			if b.Rounding != Exact {
				name, tolerance, ofGradient = fmt.Sprintf("%s rounded by %g", name, off[b.Rounding]), 4*off[b.Rounding], 5*off[b.Rounding]
			}
			b.must(Attention(b.stream, dst, logs, px, h))
			b.near("attention "+name, b.get(dst, n), want, tolerance)
			b.near("logarithms of "+name, b.get(logs, len(saved)), saved, tolerance)
			b.must(AttentionGradient(b.stream, of, dst, logs, px, pg, h))
			b.near("gradient of "+name, b.get(of, 3*n), gradient, ofGradient)
		}
	}
}

// Tensor cores have a part in it: a place that is alone gets its own values, as these round them.
func TestAttentionIsRounded(t *testing.T) {
	b := start(t)
	for _, b.Rounding = range []Rounding{TF32, BFloat16} {
		for _, size := range []int{32, 64, 128} {
			x, dst, logs := b.normals(3*size), b.room(size), b.room(1)
			b.must(Attention(b.stream, dst, logs, b.put(x), Heads{1, 1, 1, size, false}))
			b.near(fmt.Sprintf("attention with %d numbers", size), b.get(dst, size), doubles(round(x[2*size:], b.Rounding)), 0)
		}
	}
}

func TestAttentionChunksFitLaunchLimits(t *testing.T) {
	for name, c := range map[string]struct {
		Heads
		want int // 0 if the batch is refused
	}{
		"grid depth":          {Heads{70_000, 2, 4, 8, false}, 65_535},
		"scratch":             {Heads{600, 16, 1024, 8, false}, 512},
		"32-bit offsets":      {Heads{600, 16, 1024, 128, false}, 341},
		"longest sequence":    {Heads{3, 8, 1 << 20, 8, false}, 1},
		"too long a sequence": {Heads{1, 8, 1<<20 + 1, 8, false}, 0},
		"too wide a sequence": {Heads{1, 8, 1 << 20, 128, false}, 0},
	} {
		var o AttentionOptions
		got, err := c.chunkRows(o), c.check(o)
		if got != c.want || (err != nil) != (c.want == 0) {
			t.Errorf("%s: %d sequences per launch, error %v, want %d", name, got, err, c.want)
		}
	}
}

// The fake driver is too slow for a batch that exceeds the limits, so only a real GPU gets one.
func TestAttentionIsIndependentOfChunks(t *testing.T) {
	b := start(t)
	h, rows := Heads{Rows: 5, Count: 2, Places: 7, Size: 3}, 2
	if !strings.HasPrefix(b.Device.Name, "Fake") { // b.fake is 0 if the fake driver is loaded as libcuda.so.1
		h.Rows, h.Places, rows = 66_000, 64, 7000
	}
	mask := b.normals(h.Rows * h.Places)
	for i, x := range mask {
		mask[i] = max(x+1, 0)
	}
	for _, o := range []AttentionOptions{{}, {Groups: 1, Mask: b.put(mask), Dropout: 0.3, Keys: b.put(b.normals(2 * h.Rows))}} {
		inputs, queries := h.Rows*h.elements(o), h.Rows*h.queries()
		outputs := queries * h.Size
		x, g := b.put(b.normals(inputs)), b.put(b.normals(outputs))
		want, wantSaved, wantGradient := b.room(outputs), b.room(queries), b.room(inputs)
		b.must(AttentionWith(b.stream, want, wantSaved, x, h, o))
		b.must(AttentionGradientWith(b.stream, wantGradient, want, wantSaved, x, g, h, o))
		got, saved, gradient := b.room(outputs), b.room(queries), b.room(inputs)
		b.must(attendInChunks(b.stream, got, saved, x, h, o, rows))
		b.must(attentionGradientInChunks(b.stream, gradient, got, saved, x, g, h, o, rows))
		b.near("output", b.get(got, outputs), doubles(b.get(want, outputs)), 0)
		b.near("log-sum-exp", b.get(saved, queries), doubles(b.get(wantSaved, queries)), 0)
		b.near("gradient", b.get(gradient, inputs), doubles(b.get(wantGradient, inputs)), 0)
	}
}
