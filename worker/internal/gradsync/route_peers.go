package gradsync

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/device"
)

// peerRoute sums gradients on the GPUs of one host by peer access, one shard per GPU. It starts once the gradients
// of all ranks are known to be finite.
type peerRoute struct {
	mirrored
	*sums     // all-reduces only the loss
	needsNorm bool
}

func (r *peerRoute) ready(int) error { return nil }

func (r *peerRoute) finish(finite bool) error { return r.sumUp(finite, r.gpu.Sum) }

func (r *peerRoute) sumUp(finite bool, sum func() error) error {
	if err := r.wait(nil); err != nil || !finite {
		return err
	}
	if err := sum(); err != nil {
		return err
	}
	if err := r.comm.Barrier(); err != nil || !r.needsNorm {
		return err
	}
	_, err := r.inspect()
	return err
}

func (r *peerRoute) measure(*optim.Squares) float64 { return r.norm }

func (r *peerRoute) close() error { return r.gpu.Part() }

// FitsPeerAccess reports whether all hosts have the same number of ranks, from 2 to device.MostPeers.
func FitsPeerAccess(w topology.World) bool {
	hosts := w.ByHost()
	n := len(hosts[0])
	return n > 1 && n <= device.MostPeers && !slices.ContainsFunc(hosts, func(ranks []int) bool { return len(ranks) != n })
}

var errOthers = errors.New("those of other ranks")

// enablePeerAccess lets the GPUs of each host read each other's memory, and returns the route that sums gradients
// that way. If this fails on any rank, it returns a nil route on all ranks and records the reason for RouteNote. It
// is collective.
func (r *Reducer) enablePeerAccess(m mirrored) (route, error) {
	var arrays [][]byte
	var gradients [][]float32
	for i := range m.buckets.list[:len(m.buckets.list)-1] {
		g := m.buckets.list[i].data
		arrays, gradients = append(arrays, kernels.Of(g).Bytes), append(gradients, g)
	}
	own, failed := m.gpu.Expose(arrays)
	flat := make([]byte, len(own)*r.comm.Size())
	if err := r.comm.AllGather(kernels.Of(flat), kernels.Of(own[:])); err != nil {
		return nil, errors.Join(err, m.gpu.Part())
	}
	host, rail := hostAndRail(r.comm.World(), r.comm.Rank())
	keys := make([]device.Key, len(host))
	for i, rank := range host {
		copy(keys[i][:], flat[rank*len(own):])
	}
	if failed == nil {
		failed = m.gpu.Meet(slices.Index(host, r.comm.Rank()), keys)
	}
	peers := peerRoute{m, &r.sums, r.needsNorm}
	var found route = &peers
	if len(rail) > 1 {
		if failed == nil {
			failed = m.gpu.Divide(gradients)
		}
		comm, err := r.comm.Sub(rail)
		if failed == nil {
			failed = err
		}
		found = &railRoute{peers, comm, r.timer, r.activity}
	}
	all, err := unanimous(r.comm, failed == nil)
	if all {
		all, failed, err = m.gpu.Prove(func(ok bool) (bool, error) { return unanimous(r.comm, ok) })
	}
	if all && err == nil {
		return found, nil
	}
	r.placement.peerAccessErr = failed
	if failed == nil {
		r.placement.peerAccessErr = errOthers
	}
	return nil, errors.Join(err, found.close())
}

// unanimous reports whether yes is true on all ranks. It is collective.
func unanimous(c *collective.Comm, yes bool) (bool, error) {
	no := []int64{0}
	if !yes {
		no[0] = 1
	}
	err := c.AllReduce(kernels.Of(no), kernels.Max)
	return no[0] == 0 && err == nil, err
}
