package worker

import "github.com/gorun-ml/gorun/kernels/optim"

// A route is the path that gradients take from the backward pass to the optimizer:
//
//	hostRoute     all-reduce in host memory, in float32 or lower precision
//	packedRoute   the same, but GPUs convert the precision, to reduce host transfers
//	aloneRoute    a single rank, which has nothing to sum
//	peerRoute     the GPUs of one host read each other's memory
//	railRoute     the same on several hosts, which exchange one shard per GPU
//
// The last bucket contains the loss, so it always goes through host memory.
type route interface {
	// ready starts reducing a complete bucket while the backward pass continues.
	ready(k int) error
	// finish waits for all reductions. If the gradients of all ranks are finite, it delivers the sums to the
	// optimizer.
	finish(finite bool) error
	// measure computes the parts of the global gradient norm. It adds the squares of the all-reduced gradients that
	// are in host memory to squares, and returns the norm of those that are not.
	measure(squares *optim.Squares) (norm float64)
	// close releases the route's resources. No reduction may be in flight.
	close() error
}

// An inspector is a route whose gradients stay on the GPU as they are computed, so that it must check them for NaN
// and infinity itself.
type inspector interface {
	// inspect returns a parameter whose gradient is not finite, or -1.
	inspect() (param int, err error)
}

// findRoute returns the fastest way to sum this session's gradients over the ranks (see route). The argument bound
// is true if the model writes its gradients directly into the buckets. The argument apart is true if the GPUs may
// sum the gradients by peer access. In that case the call is collective.
func (x *stepper) findRoute(bound, apart bool) (route, error) {
	p := x.st.placement
	if p == nil {
		return &hostRoute{sums: &x.sums, scaling: &x.scaling}, nil
	}
	m := mirrored{gpu: p.gpu, buckets: x.buckets}
	if apart {
		if r, err := x.enablePeerAccess(m); r != nil || err != nil {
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

// leave ends the stepper's communication that does not use the session's communicator directly. It waits for
// background embedding lookups, and closes a railRoute's communicator between hosts. It does nothing on a nil
// stepper.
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
