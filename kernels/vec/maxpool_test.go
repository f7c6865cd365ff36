package vec

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMaxPoolSelectsFirstMaximum(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	sizes := [][2]int{{1, 8}, {maxPerCall/100 + 5, 101}, {4, maxPerCall/2 + 3}}
	for width := range 100 {
		sizes = append(sizes, [2]int{2 + width%7, width})
	}
	eachLevel(t, func(t *testing.T, l *level) {
		for _, size := range sizes {
			height, width := size[0], size[1]
			x, n := edgeValues(r, height*width), (height/2)*(width/2)
			dst, indices := slices.Repeat([]float32{-7}, n+1), slices.Repeat([]float32{-7}, n+1)
			l.maxPool.on(dst[:n], indices[:n], x, height, width)
			if dst[n] != -7 || indices[n] != -7 {
				t.Fatalf("image of %v: wrote past the end", size)
			}
			for i := range n {
				want := i/(width/2)*2*width + i%(width/2)*2
				for _, k := range []int{want + 1, want + width, want + width + 1} {
					if x[k] > x[want] || math.IsNaN(float64(x[k])) && !math.IsNaN(float64(x[want])) {
						want = k
					}
				}
				if indices[i] != float32(want) || math.Float32bits(dst[i]) != math.Float32bits(x[want]) {
					t.Fatalf("image of %v: window %d has %g at %g, want %g at %d", size, i, dst[i], indices[i], x[want], want)
				}
			}
		}
	})
}
