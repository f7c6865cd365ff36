// Package gradsync sums a step's gradients over data-parallel ranks. A Reducer groups dense gradients into Buckets and
// all-reduces each one as soon as the backward pass has filled it, in host memory or between GPUs, and optionally in
// lower precision. It exchanges sparse gradients as rows.
package gradsync

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Binder is a model that can write its gradients directly into the buckets, as worker.GradientBinder documents.
type Binder interface {
	BindGradients(grads [][]float32)
}

// Config configures a Reducer.
type Config struct {
	// Comm connects the ranks to sum over. It needs at least two lanes. Buckets do not use lane 0.
	Comm *collective.Comm
	// Lanes, if not 0, keeps buckets off the lanes from that number on, which the caller uses concurrently.
	Lanes  int
	Layout Layout
	// Sparse lists the parameters whose gradients are in the format of tensor.Rows. They get no place in a bucket.
	Sparse []int
	Limits Limits
	Memory Allocator
	// Binder, if not nil, is bound to the buckets until Close. It cannot be used with gradient accumulation.
	Binder Binder
	// Placement is nil if the optimizer runs on the host.
	Placement *Placement
	// PeerAccess allows GPUs to sum gradients in each other's memory. It must be the same on all ranks, and requires
	// FitsPeerAccess.
	PeerAccess bool
	// NeedsNorm must be set if Norm will be called.
	NeedsNorm bool
	// Timer and Activity record the waits of the GPU routes between hosts. Other routes do not use them.
	Timer    *steptime.Timer
	Activity *steptime.Activity
}

// A Reducer sums the gradients, the loss and the statistics of one step after another over the ranks of a
// communicator. All ranks call its methods in this order:
//
//	Begin
//	Add            for each gradient of each micro-batch; complete buckets start their all-reduce
//	Inspect        if needed
//	SetLoss, Flush the last bucket starts its all-reduce
//	               the ranks agree on whether all gradients are finite
//	GatherRows     if there are sparse gradients
//	Finish         Grads, Rows, Loss, Stats and Norm now return the sums, until the next Begin
//
// A Reducer is used by one goroutine at a time. After the first few steps it does not allocate on the host route.
type Reducer struct {
	sums
	route     route
	inspector inspector // the route, if dense gradients bypass host memory
	sparse    *sparseRows
	scale     Scale // of the gradients that are sent in this step
	loose     looseSums
	squares   optim.Squares
	binder    Binder
	placement *Placement
	needsNorm bool
	timer     *steptime.Timer
	activity  *steptime.Activity
}

// New returns a [Reducer]. It allocates the gradient buckets, and decides whether they are all-reduced in host
// memory or between GPUs. It is collective if c.PeerAccess is set.
func New(c Config) (_ *Reducer, err error) {
	r := &Reducer{binder: c.Binder, placement: c.Placement, needsNorm: c.NeedsNorm, timer: c.Timer, activity: c.Activity}
	layout := c.Layout
	if r.sparse, err = newSparseRows(layout.Params, c.Sparse, c.Comm.Size()); err != nil {
		return nil, err
	}
	layout.Unbucketed = slices.Concat(layout.Unbucketed, c.Sparse)
	if layout.Wire == kernels.Float32 || c.Comm.Size() == 1 {
		layout.Wire = 0
	}
	if c.PeerAccess && c.Binder != nil {
		if layout.lossApart, err = unanimous(c.Comm, c.Placement != nil); err != nil {
			return nil, err
		}
	}
	b, err := NewBuckets(layout, c.Limits, c.Memory)
	if err != nil {
		return nil, err
	}
	r.sums = sums{comm: c.Comm, lanes: min(cmp.Or(c.Lanes, math.MaxInt), c.Comm.Lanes()), buckets: b, handles: make([]*collective.Handle, b.Len())}
	if r.route, err = r.findRoute(c.Binder != nil, layout.lossApart); err != nil {
		return nil, errors.Join(err, b.Free())
	}
	r.inspector, _ = r.route.(inspector)
	if c.Binder != nil {
		b.bind(c.Binder)
	}
	return r, nil
}

// SetDeferred sets whether all-reduces wait until Finish instead of overlapping with the backward pass. Deferring is
// faster if no core is free to run them.
func (r *Reducer) SetDeferred(deferred bool) { r.deferred = deferred }

// Begin starts a step. scale is the factor that keeps float16 gradients from underflowing. It must be the zero
// Scale unless gradients are sent as float16 (see Layout.Wire).
func (r *Reducer) Begin(scale Scale) {
	r.scale, r.loose = scale, looseSums{scale: scale, buffer: r.loose.buffer}
	r.sums.begin()
	r.sparse.begin()
	r.placement.scale(scale)
}

// Add takes a parameter's gradient from a micro-batch. first and last say whether that micro-batch is the step's first
// and last. In the last one, Add starts the all-reduce of each bucket that it completes, except the last bucket.
func (r *Reducer) Add(param int, grad []float32, first, last bool) error {
	if r.sparse.has(param) {
		r.sparse.add(param, grad)
	}
	if r.buckets.of[param] < 0 {
		return nil
	}
	r.buckets.add(param, grad, first)
	if !last {
		return nil
	}
	if k := r.buckets.full(param); k >= 0 && k < r.buckets.Len()-1 {
		return r.route.ready(k)
	}
	return nil
}

// OnHost reports whether the gradient that the model passes for a parameter has valid values in host memory. The
// caller checks those gradients for NaN and infinity, and Inspect checks the others.
func (r *Reducer) OnHost(param int) bool { return r.inspector == nil || r.sparse.has(param) }

// Inspect checks the gradients that stay on the GPU for NaN and infinity. It returns the index of a parameter whose
// gradient is not finite, or -1 if there is none.
func (r *Reducer) Inspect() (param int, err error) {
	if r.inspector == nil {
		return -1, nil
	}
	return r.inspector.inspect()
}

// SetLoss sets the value that Loss returns. Before Flush, that is this rank's contribution to the sum.
func (r *Reducer) SetLoss(loss float32) { *r.buckets.loss = loss }

// Flush starts the all-reduce of the last bucket, which holds the loss and the statistics.
func (r *Reducer) Flush() { r.start(r.buckets.Len() - 1) }

// GatherRows all-gathers and sums the ranks' sparse gradients, on the communicator's default lane (lane 0). It is
// collective if the model has sparse gradients.
func (r *Reducer) GatherRows() error { return r.sparse.gather(r.comm) }

// Finish waits for all all-reduces. finite says whether the gradients of all ranks are finite, and must be the same on
// all ranks. Only then are the summed gradients delivered to where the optimizer reads them. If their float16 sum
// overflows, Finish lowers the scale and sends them again, and returns ErrOverflow if that does not help.
func (r *Reducer) Finish(finite bool) error {
	err := r.route.finish(finite)
	if err == nil && r.loose.overflowed {
		return ErrOverflow
	}
	return err
}

// Grads returns the dense gradient of each parameter. The tensors are the same in every step.
func (r *Reducer) Grads() []tensor.Tensor { return r.buckets.grads }

// Rows returns the sparse gradient of each parameter, with nil for a dense one. It returns nil if all are dense.
func (r *Reducer) Rows() []*tensor.Rows { return r.sparse.rows() }

// Loss returns the summed loss.
func (r *Reducer) Loss() float32 { return *r.buckets.loss }

// Stats returns the statistics that are summed with the loss. Begin clears them, and the caller adds its own before
// Flush. The slice is the same in every step.
func (r *Reducer) Stats() []float32 { return r.buckets.stats }

// Norm returns the global norm of the summed gradients, dense and sparse. It is bit-identical on all ranks.
func (r *Reducer) Norm() float64 {
	r.squares = optim.Squares{}
	onGPU := r.route.measure(&r.squares)
	for _, rows := range r.sparse.rows() {
		for i := 0; rows != nil && i < rows.Len(); i++ {
			_, grad := rows.At(i)
			r.squares.Add(grad)
		}
	}
	return math.Hypot(r.squares.Norm(), onGPU)
}

// Buckets returns the buckets. After Finish, the caller may overwrite their gradients.
func (r *Reducer) Buckets() *Buckets { return r.buckets }

// Wire returns the type in which gradients are sent, or 0 for float32.
func (r *Reducer) Wire() kernels.Type { return r.buckets.wire }

// Scale returns the lowest float16 gradient scale used in this step. It is lower than the scale passed to Begin if
// a sum overflowed.
func (r *Reducer) Scale() Scale {
	if r.loose.scale.Exponent < r.scale.Exponent {
		return r.loose.scale
	}
	return r.scale
}

// RouteNote tells the user whether gradients are reduced on the GPUs, or why they are not. It returns "" if peer access
// was not tried.
func (r *Reducer) RouteNote() string {
	switch r.route.(type) {
	case *railRoute:
		return "gradients are reduced on the GPUs of each host, and then each rank all-reduces one slice across hosts"
	case *peerRoute:
		return "gradients are reduced on the GPUs, without copies to host memory"
	}
	if p := r.placement; p != nil && p.peerAccessErr != nil {
		return fmt.Sprintf("gradients are reduced in host memory, because not all GPUs have peer access: %v", p.peerAccessErr)
	}
	return ""
}

// Disconnect closes the communicator that the Reducer has derived from Config.Comm, if any. Call it before closing
// Config.Comm.
func (r *Reducer) Disconnect() error {
	if rails, ok := r.route.(*railRoute); ok {
		return rails.closeRail()
	}
	return nil
}

// Close unbinds the model and frees the buckets. No all-reduce may be in flight.
func (r *Reducer) Close() error {
	if r.binder != nil {
		r.binder.BindGradients(nil)
	}
	return errors.Join(r.route.close(), r.buckets.Free())
}
