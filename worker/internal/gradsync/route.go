package gradsync

import "github.com/gorun-ml/gorun/kernels/optim"

// A route is the path that gradients take from the backward pass to the optimizer:
//
//	hostRoute     all-reduce in host memory, in float32 or lower precision
//	packedRoute   the same, but GPUs convert the precision, to reduce host transfers
//	singleRoute   a single rank, which has nothing to sum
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

// An inspector is a gradient reduction path (see route) that leaves the gradients on the GPU. The host cannot scan
// them for NaN and infinity, so the inspector does that itself.
type inspector interface {
	// inspect returns a parameter whose gradient is not finite, or -1.
	inspect() (param int, err error)
}

// findRoute returns the fastest way to sum the gradients over the ranks (see route). The argument bound
// is true if the model writes its gradients directly into the buckets. The argument apart is true if the GPUs may
// sum the gradients by peer access. In that case the call is collective.
func (r *Reducer) findRoute(bound, apart bool) (route, error) {
	p := r.placement
	if p == nil {
		return &hostRoute{sums: &r.sums, scale: &r.scale}, nil
	}
	m := mirrored{gpu: p.gpu, buckets: r.buckets}
	if apart {
		if peers, err := r.enablePeerAccess(m); peers != nil || err != nil {
			return peers, err
		}
	}
	switch {
	case bound && r.comm.Size() == 1:
		return &singleRoute{m, &r.sums}, m.hold(p.gpu.Hold)
	case bound && r.buckets.wire != 0:
		return &packedRoute{m, &r.sums, &r.scale, r.needsNorm}, m.share(true)
	}
	return &hostRoute{sums: &r.sums, scale: &r.scale, gpu: &m}, m.share(false)
}

// hostRoute all-reduces gradients in host memory, concurrently with the backward pass:
//
//	gradients ──pack──► all-reduce ──unpack──► optimizer, on a GPU after an upload
type hostRoute struct {
	*sums
	scale *Scale    // gradient scale of this step
	gpu   *mirrored // receives the sums; nil if the parameters are on the host
}

func (r *hostRoute) ready(k int) error {
	if b := &r.buckets.list[k]; b.wire.Type != 0 {
		b.pack(r.scale.factor())
	}
	r.start(k)
	return nil
}

func (r *hostRoute) finish(finite bool) error {
	err := r.wait(func(b *bucket) error {
		if b.wire.Type != 0 {
			return nil // must be unpacked first
		}
		return r.gpu.upload(b)
	})
	if err != nil || !finite {
		return err
	}
	err = r.fit(r.scale, func(b *bucket) error {
		b.pack(0.5) // already scaled, so only halve it
		return nil
	})
	if err != nil {
		return err
	}
	for k := range r.buckets.packed() {
		b := &r.buckets.list[k]
		b.unpack(1 / r.scale.factor())
		if err := r.gpu.upload(b); err != nil {
			return err
		}
	}
	return nil
}

func (r *hostRoute) close() error { return r.gpu.release() }
