package worker

// hostRoute all-reduces gradients in host memory, concurrently with the backward pass:
//
//	gradients ──pack──► all-reduce ──unpack──► optimizer, on a GPU after an upload
type hostRoute struct {
	*sums
	scaling *scaling  // gradient scale of this step
	gpu     *mirrored // receives the sums; nil if the parameters are on the host
}

func (r *hostRoute) ready(k int) error {
	if b := &r.buckets.list[k]; b.wire.Type != 0 {
		b.pack(r.scaling.factor())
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
	err = r.fit(r.scaling, func(b *bucket) error {
		b.pack(0.5) // already scaled, so only halve it
		return nil
	})
	if err != nil {
		return err
	}
	for k := range r.buckets.packed() {
		b := &r.buckets.list[k]
		b.unpack(1 / r.scaling.factor())
		if err := r.gpu.upload(b); err != nil {
			return err
		}
	}
	return nil
}

func (r *hostRoute) close() error { return r.gpu.release() }
