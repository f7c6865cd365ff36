package worker

import "github.com/gorun-ml/gorun/kernels/optim"

// route is the way that gradients take from the backward pass of a step to the optimizer:
//
//	hostRoute     by the hosts' all-reduce, in float32 or rounded
//	packedRoute   the same, with GPUs that round, so that less passes between them and the hosts
//	aloneRoute    a rank without others has all there is to add up
//	peerRoute     the GPUs of one host read each other's memory
//	railRoute     the same on several hosts, which exchange a share for each GPU
//
// The last bucket always goes by the hosts, because the loss is in it.
type route interface {
	// ready has a bucket that is complete begin to travel, while the backward pass goes on.
	ready(k int) error
	// finish waits for all that travels. If the gradients of all ranks are finite, it puts their sums to
	// where the optimizer takes them.
	finish(finite bool) error
	// measure adds the sums that the host has to squares, and returns the norm of others.
	measure(squares *optim.Squares) (norm float64)
	// close gives back what it holds. Nothing is under way any more.
	close() error
}

// inspector is a route of gradients that the host doesn't see as they are computed.
type inspector interface {
	// inspect returns a parameter whose gradient is not finite, or -1.
	inspect() (param int, err error)
}

// findRoute returns the shortest way for the gradients of this session. Bound says that the model leaves
// them in the buckets, and apart that the GPUs of all ranks may add them up: then it is collective.
func (x *stepper) findRoute(bound, apart bool) (route, error) {
	p := x.st.placement
	if p == nil {
		return &hostRoute{sums: &x.sums, scaling: &x.scaling}, nil
	}
	m := mirrored{gpu: p.gpu, buckets: x.buckets}
	if apart {
		if r, err := x.meet(m); r != nil || err != nil {
			return r, err
		}
	}
	switch {
	case bound && x.comm.Size() == 1:
		return &aloneRoute{m, &x.sums}, m.hold(p.gpu.Hold)
	case bound && x.buckets.wire != 0:
		return &packedRoute{m, &x.sums, &x.scaling, x.st.ClipNorm != 0}, m.share(true)
	}
	return &hostRoute{sums: &x.sums, scaling: &x.scaling, gpu: &m}, m.share(false)
}

// leave ends what the route has under way beside the session's own communicator. A nil stepper has nothing.
func (x *stepper) leave() error {
	if x == nil {
		return nil
	}
	x.tables.join()
	if r, ok := x.route.(*railRoute); ok {
		return r.disband()
	}
	return nil
}
