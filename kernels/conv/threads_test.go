package conv

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
)

func TestSameBitsForAnyThreads(t *testing.T) {
	grouped := simple(3, 24, 48, 19, 3, 1, 1)
	grouped.Groups = 12
	r := rand.New(rand.NewPCG(1, 2))
	var w Workspace
	for _, s := range []Shape{
		simple(1, 64, 96, 23, 3, 1, 1), // Winograd, one image
		simple(7, 32, 32, 22, 3, 1, 0), // Winograd, several chunks
		simple(9, 96, 80, 7, 3, 1, 2),  // Winograd, one chunk
		simple(1, 3, 32, 61, 7, 2, 3),
		simple(11, 96, 100, 9, 3, 2, 1),
		simple(2, 96, 200, 23, 1, 1, 0),
		grouped,
	} {
		x, filter, bias, g := random(r, s.input()), random(r, s.filter()), random(r, s.Out), random(r, s.result())
		paralleltest.SameBits(t, fmt.Sprintf("%+v", s), func() []float32 {
			out, dx, df := slices.Clone(g), slices.Clone(x), slices.Clone(filter)
			Forward(&w, s, x, filter, bias, true, out)
			GradientX(&w, s, g, filter, dx)
			GradientFilter(&w, s, x, g, df)
			return slices.Concat(out, dx, df)
		})
	}
}
