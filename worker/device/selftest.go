package device

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A driver may open another GPU's memory successfully and then silently drop copies, for example over PCIe with
// IOMMU address translation. All ranks would get the same wrong sums, so comparing hashes would not detect it.

// selfTestSize is the number of elements in the peer-to-peer self-test.
const selfTestSize = 1 << 16

// mark returns element i of a rank's test pattern. Each subset of ranks has a different sum, which is exact in
// float32.
func mark(rank, i int) float32 { return float32((1 + i%251) << rank) }

// Prove tests peer-to-peer access between the GPUs of a host by all-reducing a known pattern. All ranks must call
// it after Meet, before the exposed memory holds gradients.
//
// The callback together must act as a barrier, and report whether all ranks have passed true to it. Prove reports
// whether the test passed on all ranks. Its first error is the reason that the test failed on this rank. Its second
// error is the one that the callback returned.
func (g *GPU) Prove(together func(ok bool) (bool, error)) (ok bool, why, err error) {
	p := &g.peers
	x := make([]float32, min(selfTestSize, p.bytes/4))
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

// await enqueues work and waits for it to finish.
func (g *GPU) await(queue func() error) error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	if err := queue(); err != nil {
		return g.wrap(err)
	}
	return g.synchronize()
}

func checkMarks(sums []float32, ranks int) error {
	for i, got := range sums {
		if want := mark(ranks, i) - mark(0, i); got != want {
			return fmt.Errorf("a test all-reduce returned %g instead of %g, which happens over PCIe with the IOMMU on: run gorun doctor", got, want)
		}
	}
	return nil
}
