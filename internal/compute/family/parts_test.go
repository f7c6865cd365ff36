package family_test

import (
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

func TestTwoPartsComputeAsTorch(t *testing.T) {
	for _, name := range []string{"gpt2", "llama", "qwen2", "bert", "vit"} {
		collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
			m := load(name, "{}")
			if err := m.Take(worker.Role{Part: rank, Parts: 2}); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			m.SumParts(func(x []float32) error { return c.AllReduce(kernels.Of(x), kernels.Sum) })
			must(0, m.Compile(rows))
			for _, in := range m.Inputs() {
				copy(kernels.As[float32](in.Data), m.want[in.Name].Data)
			}
			if d := approx.MaxDiff(m.logits(), m.want["logits"].Data); !(d <= 1e-4) {
				t.Errorf("%s: logits are %.2g from torch's, want 1e-4 at most", name, d)
			}
			params, cuts := m.Params(), m.Cuts()
			must(m.Backward(func(i int, sum []float32) {
				want := cuts[i].Take(m.want[params[i].Name].Data)
				for j := range want {
					want[j] *= m.counted()
				}
				if d := approx.MaxDiff(sum, want) / rows; !(d <= 1e-5) {
					t.Errorf("%s: the gradient of %s is %.2g from torch's, want 1e-5 at most", name, params[i].Name, d)
				}
			}))
		})
	}
}
