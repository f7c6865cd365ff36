package worker

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// fsdpLane is the communicator lane that carries the FSDP collectives. Lanes run concurrently, so lane 0 stays free
// for the model's own all-reduces during a pass.
const fsdpLane = 2

// An fsdpRunner runs the forward and backward passes of a session with sharded parameters (FSDP). Each parameter
// group is stored on two ranks, its owner and a backup. The owner broadcasts the group shortly before it is used.
// The group's gradients are all-reduced, and only those two ranks keep the sum.
type fsdpRunner struct {
	*fsdpState
	s         *Session
	groups    []paramGroup
	schedules map[Loan]*passSchedule
	buffer    []byte // backing memory of the window, the buffer that all parameter groups share
	version   int    // version of the parameters that an evaluation uses

	// The current pass.
	pass         Loan
	plan         *passSchedule
	adds         bool // accumulate gradients onto those of earlier passes
	begun, ended int
	before       func(instruction int) error
	orders       chan int // leases for the background goroutine; nil if no core is free for it
	done         chan error
}

func (l *fsdpRunner) freeWindow() (err error) {
	if l.buffer != nil {
		err = l.s.p.buckets.Free(l.buffer)
	}
	l.buffer = nil
	return err
}

// growWindow makes the buffer for gathered parameters and gradients (the window) hold at least size elements.
func (l *fsdpRunner) growWindow(size int) (err error) {
	if 4*size <= len(l.buffer) {
		return nil
	}
	if err = l.freeWindow(); err == nil {
		l.buffer, err = l.s.p.buckets.Alloc(4 * size)
	}
	if err != nil {
		return fmt.Errorf("%d bytes for the parameters that are in use: %w", 4*size, err)
	}
	return nil
}

// window returns the memory that a lease reserves for a parameter group's values or gradients. It is part of the
// buffer that all groups share.
func (l *fsdpRunner) window(of *lease) []float32 {
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: l.buffer[4*of.at:][:4*of.size]})
}

// place divides the memory that a lease reserves among the parameters of its group. It calls the callback with each
// parameter's index and the memory for its values or gradient.
func (l *fsdpRunner) place(of *lease, tell func(param int, data []float32)) {
	window := l.window(of)
	for _, i := range of.params {
		n := l.params[i].Data.Len()
		tell(i, window[:n:n])
		window = window[n:]
	}
}

// schedule returns the plan of FSDP broadcasts and all-reduces for a forward or backward pass, computing it on
// first use.
func (l *fsdpRunner) schedule(pass Loan) *passSchedule {
	if l.schedules[pass] == nil {
		l.schedules[pass] = newPassSchedule(pass.Uses(), l.groups)
	}
	return l.schedules[pass]
}

// run executes a forward or backward pass under FSDP, fetching parameters and reducing gradients between its
// instructions. It is collective.
func (l *fsdpRunner) run(pass Loan) error {
	l.pass, l.plan, l.begun, l.ended, l.orders = pass, l.schedule(pass), 0, 0, nil
	if err := l.growWindow(l.plan.window); err != nil {
		return err
	}
	x := l.s.stepper
	if l.plan.trains {
		l.adds = !x.first
	}
	for k := range l.plan.leases {
		if of := &l.plan.leases[k]; of.gradients {
			l.place(of, pass.PlaceGradient)
		}
	}
	if l.s.size > 1 && (x == nil || !x.late) {
		defer l.startBackground()()
	}
	if err := pass.Run(l.before); err != nil {
		return err
	}
	return l.syncBefore(len(l.plan.syncPoints) - 1)
}

// startBackground starts a goroutine that runs the collectives concurrently with the pass, and returns a function
// that waits for the goroutine to exit. That wait ends even after an error, because the other ranks either start
// the same collectives or close their connections.
func (l *fsdpRunner) startBackground() (join func()) {
	l.orders, l.done = make(chan int, len(l.plan.leases)), make(chan error, len(l.plan.leases))
	var courier sync.WaitGroup
	courier.Go(func() {
		for k := range l.orders {
			l.done <- l.communicate(&l.plan.leases[k])
		}
	})
	return func() {
		close(l.orders)
		courier.Wait()
	}
}

// syncBefore starts the collectives that are due before an instruction, and waits for those that the instruction
// needs.
func (l *fsdpRunner) syncBefore(instruction int) (err error) {
	h := &l.plan.syncPoints[instruction]
	if l.begun < h.begun || l.ended < h.ended {
		l.waiting(true)
		defer l.waiting(false)
	}
	for ; l.begun < h.begun && err == nil; l.begun++ {
		if l.orders != nil {
			l.orders <- l.begun
			continue
		}
		err = l.communicate(&l.plan.leases[l.begun])
		l.ended++
	}
	for ; l.ended < h.ended && err == nil; l.ended++ {
		err = <-l.done
	}
	for _, k := range h.arrive {
		l.place(&l.plan.leases[k], l.pass.PlaceParam)
	}
	return err
}

// waiting marks the start (begins is true) or the end of a wait for FSDP collectives. In a training step, the wait
// is recorded as communication time.
func (l *fsdpRunner) waiting(begins bool) {
	l.s.Waiting(begins)
	switch x := l.s.stepper; {
	case !l.plan.trains:
	case begins:
		x.timings.Record(steptime.Compute)
	default:
		x.timings.Record(steptime.Comm)
	}
}

// communicate runs the collective for one parameter group. It either broadcasts the group's parameters, or
// all-reduces its gradients and keeps the sums of the local shards.
func (l *fsdpRunner) communicate(of *lease) error {
	if !of.gradients {
		return l.fetch(of)
	}
	if err := l.s.comm.Lane(fsdpLane).AllReduceNamed(l.params[of.params[0]].Name, kernels.Of(l.window(of)), kernels.Sum); err != nil {
		return err
	}
	l.place(of, func(i int, sum []float32) {
		switch kept := l.sums[i].Data.Bytes; {
		case kept == nil:
		case l.adds:
			kernels.Fold(kernels.Sum, kernels.Float32, kept, kernels.Of(sum).Bytes)
		default:
			copy(kept, kernels.Of(sum).Bytes)
		}
	})
	return nil
}

// fetch broadcasts a parameter group from its owner into every rank's buffer for gathered parameters.
func (l *fsdpRunner) fetch(of *lease) error {
	owner := l.owner[of.params[0]]
	if owner == l.s.rank {
		l.place(of, func(i int, to []float32) {
			copy(kernels.Of(to).Bytes, l.sharded.parts[i].tensors[l.version].Data.Bytes)
		})
	}
	if err := l.s.comm.Lane(fsdpLane).Broadcast(kernels.Of(l.window(of)), owner); err != nil {
		return fmt.Errorf("gathering %s: %w", l.params[of.params[0]].Name, err)
	}
	return nil
}
