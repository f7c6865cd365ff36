package transfer

import (
	"fmt"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func TestTensorsLeavesReceiversUnchanged(t *testing.T) {
	state := func(rank int) []checkpoint.Tensor {
		return []checkpoint.Tensor{
			{Name: "w", Shape: []int{1, 2}, Data: kernels.Of([]float64{float64(rank), 7})},
			{Name: "empty"},
			{Name: fmt.Sprint("rank", rank), Data: kernels.Of(make([]byte, rank))},
			{Name: "last"},
		}[:1+rank]
	}
	collectivetest.Run(t, 4, func(t testing.TB, rank int, c *collective.Comm) {
		own := state(rank)
		received, err := Tensors(c, 2, own)
		if got, want := fmt.Sprint(received, own), fmt.Sprint(state(2), state(rank)); err != nil || got != want {
			t.Errorf("rank %d has %s (%v), want %s", rank, got, err, want)
		}
	})
}
