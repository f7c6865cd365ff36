package worker

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/device"
)

// peerRoute sums gradients on the GPUs of one host by peer access, one shard per GPU. It starts once the gradients
// of all ranks are known to be finite.
type peerRoute struct {
	mirrored
	*sums // all-reduces only the loss
	clips bool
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
	if err := r.comm.Barrier(); err != nil || !r.clips {
		return err
	}
	_, err := r.inspect()
	return err
}

func (r *peerRoute) measure(*optim.Squares) float64 { return r.norm }

func (r *peerRoute) close() error { return r.gpu.Part() }

// mayUsePeerAccess reports whether the GPUs may sum gradients by reading each other's memory (CUDA peer access).
// The placement of ranks on hosts must allow it, and no setting may require the gradients to go through host
// memory.
func (s *Session) mayUsePeerAccess() bool {
	return s.groups == nil && neighbours(world(s.gen)) && s.p.network.Transport != TransportTCP && s.p.network.Algorithm == "" &&
		s.p.device.Kind != "" && s.p.device.Kind != control.DeviceCPU && (s.st.Wire == 0 || s.st.Wire == kernels.Float32)
}

// neighbours reports whether all hosts have the same number of ranks, from 2 to device.MostPeers.
func neighbours(w topology.World) bool {
	hosts := w.ByHost()
	n := len(hosts[0])
	return n > 1 && n <= device.MostPeers && !slices.ContainsFunc(hosts, func(ranks []int) bool { return len(ranks) != n })
}

var errOthers = errors.New("those of other ranks")

// enablePeerAccess sets up peer access between the GPUs of each host. If that fails on any rank, it returns a nil route on all
// ranks and stores the reason in the placement. It is collective.
func (x *stepper) enablePeerAccess(m mirrored) (route, error) {
	var arrays [][]byte
	var gradients [][]float32
	for i := range m.buckets.list[:len(m.buckets.list)-1] {
		g := m.buckets.list[i].data
		arrays, gradients = append(arrays, kernels.Of(g).Bytes), append(gradients, g)
	}
	own, failed := m.gpu.Expose(arrays)
	flat := make([]byte, len(own)*x.comm.Size())
	if err := x.comm.AllGather(kernels.Of(flat), kernels.Of(own[:])); err != nil {
		return nil, errors.Join(err, m.gpu.Part())
	}
	host, rail := around(x.comm.World(), x.comm.Rank())
	keys := make([]device.Key, len(host))
	for i, rank := range host {
		copy(keys[i][:], flat[rank*len(own):])
	}
	if failed == nil {
		failed = m.gpu.Meet(slices.Index(host, x.comm.Rank()), keys)
	}
	peers := peerRoute{m, &x.sums, x.st.ClipNorm != 0}
	var found route = &peers
	if len(rail) > 1 {
		if failed == nil {
			failed = m.gpu.Divide(gradients)
		}
		comm, err := x.comm.Sub(rail)
		if failed == nil {
			failed = err
		}
		found = &railRoute{peers, comm, x}
	}
	all, err := unanimous(x.comm, failed == nil)
	if all {
		all, failed, err = m.gpu.Prove(func(ok bool) (bool, error) { return unanimous(x.comm, ok) })
	}
	if all && err == nil {
		return found, nil
	}
	x.st.placement.peerAccessErr = failed
	if failed == nil {
		x.st.placement.peerAccessErr = errOthers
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

// logRoute logs whether gradients are reduced on the GPUs, or why they go through host memory. It does so only when
// the job starts, and not again after a failure or a resize.
func (s *Session) logRoute() {
	if s.gen.ID > 1 || s.st.placement == nil {
		return
	}
	switch s.stepper.route.(type) {
	case *railRoute:
		s.Log("note: gradients are reduced on the GPUs of each host, and then each rank all-reduces one slice across hosts")
	case *peerRoute:
		s.Log("note: gradients are reduced on the GPUs, without copies to host memory")
	default:
		if why := s.st.placement.peerAccessErr; why != nil {
			s.Log("note: gradients are reduced in host memory, because not all GPUs have peer access: %v", why)
		}
	}
}
