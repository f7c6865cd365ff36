package faulty

import "github.com/gorun-ml/gorun/collective/transport"

// flow is a conn that also implements transport.Flow. Injected delays block the caller of Push.
type flow struct {
	conn
	inner transport.Flow
	let   bool // the plan has been applied to the current frame
}

// Push sends as much of a frame as it can. It injects the faults that the [Plan] specifies once, at the start of
// the frame.
func (f *flow) Push(tag transport.Tag, p []byte) (moved int, done bool, err error) {
	if !f.let {
		if err := f.mesh.hold(f.peer, len(p)); err != nil {
			return 0, false, err
		}
	}
	moved, done, err = f.inner.Push(tag, p)
	f.let = !done
	return moved, done, err
}

// Pull receives as much of a frame as has arrived.
func (f *flow) Pull(tag transport.Tag, p []byte, fold transport.Fold) (moved int, done bool, err error) {
	return f.inner.Pull(tag, p, fold)
}

// Wait implements transport.Waiter. It replaces each fault-injecting flow in w with the flow that it wraps, and
// calls Wait on the underlying mesh, which created those flows.
func (m *mesh) Wait(w *transport.Waiting) error {
	for _, flows := range [][]transport.Flow{w.Out, w.In} {
		for i, f := range flows {
			if f, ok := f.(*flow); ok {
				flows[i] = f.inner
			}
		}
	}
	return m.Mesh.(transport.Waiter).Wait(w)
}
