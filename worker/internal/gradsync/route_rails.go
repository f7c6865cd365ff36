package gradsync

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// railRoute reduce-scatters a bucket over the GPUs of each host. Each rank then all-reduces its shard over its
// rail, which is the ranks with the same local rank on all hosts:
//
//	host 0   rank 0   a0 b0 ──► a0+a1 ── rail 0 ──► a ──► a b
//	                        ╲  ╱                      ╲  ╱
//	         rank 1   a1 b1 ──► b0+b1 ── rail 1 ──► b ──► a b
//
//	host 1   rank 2   a2 b2 ──► a2+a3 ── rail 0 ──► a ──► a b
//	                        ╲  ╱                      ╲  ╱
//	         rank 3   a3 b3 ──► b2+b3 ── rail 1 ──► b ──► a b
//
// With k ranks per host, only 1/k of the gradients crosses each GPU's host link and each rail. A rank's own
// gradients stay unchanged until all gradients are known to be finite. finish then performs the all-gather, which
// is the last step in the diagram.
type railRoute struct {
	peerRoute
	rail     *collective.Comm
	timer    *steptime.Timer
	activity *steptime.Activity
}

// ready reduce-scatters bucket k over the GPUs of this host. It then starts all-reducing this rank's shard with the
// ranks that have the same local rank on the other hosts. The device continues the backward pass while ready waits
// for other ranks.
func (r *railRoute) ready(k int) error {
	r.timer.Record(steptime.Compute)
	defer r.timer.Record(steptime.Comm)
	r.activity.Set(steptime.Waits)
	err := r.comm.Barrier() // all ranks have completed the bucket
	r.activity.Set(steptime.Works)
	if err != nil {
		return err
	}
	shares, err := r.gpu.ReduceScatter(k)
	if err == nil {
		r.handles[k] = r.rail.Lane(k%r.rail.Lanes()).StartNamed(r.sums.buckets.list[k].name, kernels.Of(shares), kernels.Sum)
	}
	return err
}

func (r *railRoute) finish(finite bool) error { return r.sumUp(finite, r.gpu.AllGather) }

func (r *railRoute) close() error { return errors.Join(r.closeRail(), r.peerRoute.close()) }

// closeRail closes the communicator of this rank's rail, the ranks with the same local rank on all hosts. Later calls
// do nothing.
func (r *railRoute) closeRail() error {
	if r.rail == nil {
		return nil
	}
	rail := r.rail
	r.rail = nil
	return rail.Close()
}

// hostAndRail returns the ranks on the given rank's host, and its rail: the ranks with the same local rank on all hosts.
func hostAndRail(w topology.World, rank int) (host, rail []int) {
	hosts := w.ByHost()
	host = hosts[slices.IndexFunc(hosts, func(ranks []int) bool { return slices.Contains(ranks, rank) })]
	for _, ranks := range hosts {
		rail = append(rail, ranks[slices.Index(host, rank)])
	}
	return host, rail
}
