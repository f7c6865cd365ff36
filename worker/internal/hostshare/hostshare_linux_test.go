package hostshare

import (
	"errors"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/segment"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A rank that hangs, is replaced, and then wakes up cannot write its host's shared state.
func TestReplacedRankCannotWrite(t *testing.T) {
	collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		param, best := []float32{float32(7 + rank)}, []float32{0}
		h := New(Config{
			Params: []tensor.Tensor{{Data: kernels.Of(param)}}, Best: []tensor.Tensor{{Data: kernels.Of(best)}},
			Relocate: func(move func([]float32) []float32) error {
				param, best = move(param), move(best)
				return nil
			},
		})
		must(h.Join(t.Context(), 1, c, new(steptime.Activity)))
		next, err := h.Transfer(0, func(r int) bool { return r == 0 })
		must(errors.Join(err, h.Adopt(next), h.KeepBest(shardstore.Trained)))
		if param[0] != 7 || best[0] != 7 {
			t.Errorf("rank %d has the parameter %v and the best value %v, want rank 0's 7", rank, param, best)
		}
		if rank == 0 { // generation 2 has no rank 1
			alone, err := c.Sub([]int{0})
			must(err)
			must(errors.Join(h.Join(t.Context(), 2, alone, new(steptime.Activity)), alone.Close()))
		}
		must(c.Barrier())
		if rank == 1 {
			if err := h.segment.Write(&h.change, 0, 1); !errors.Is(err, segment.ErrFenced) {
				t.Errorf("the replaced rank's write returned %v, want ErrFenced", err)
			}
		}
		_, err = h.Close()
		must(err)
	})
}
