package device

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A driver may open another GPU's memory and then lose what is copied, as over PCIe with an IOMMU that
// translates addresses. All ranks would have the same wrong sums, so no hash would show it.

// proofNumbers is how many numbers prove that the GPUs reach each other.
const proofNumbers = 1 << 16

// mark is number i of a rank's pattern. The sums of any set of ranks are exact, and differ.
func mark(rank, i int) float32 { return float32((1 + i%251) << rank) }

// Prove has the GPUs that have met add up a known pattern, before any gradients lie there. All ranks call
// it. Together waits for them, and reports whether none has failed so far; so does ok in the end.
func (g *GPU) Prove(together func(ok bool) (bool, error)) (ok bool, why, err error) {
	p := &g.peers
	x := make([]float32, min(proofNumbers, p.bytes/4))
	for i := range x {
		x[i] = mark(p.rank, i)
	}
	for _, queue := range []func() error{
		func() error { return g.compute.Upload(p.own, bytesOf(x)) },
		func() error { return cuda.SumPeers(g.compute, p.places, p.rank, len(x)) },
		func() error {
			return errors.Join(g.compute.Download(bytesOf(x), p.own), g.compute.Fill(p.own, 0, len(x)), g.compute.Synchronize(), checkMarks(x, len(p.places)))
		},
	} {
		why = g.await(queue)
		if ok, err = together(why == nil); !ok {
			break
		}
	}
	return ok, why, err
}

// await queues work, and waits for it.
func (g *GPU) await(queue func() error) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := queue(); err != nil {
		return g.wrap(err)
	}
	return g.settle()
}

func checkMarks(sums []float32, ranks int) error {
	for i, got := range sums {
		if want := mark(ranks, i) - mark(0, i); got != want {
			return fmt.Errorf("a known sum came out as %g, not %g, as it does over PCIe with the IOMMU on: see gorun doctor", got, want)
		}
	}
	return nil
}
