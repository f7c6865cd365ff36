package worker

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
)

// lenderLane carries the parcels. Lane 0 stays free for sums in the midst of a pass.
const lenderLane = 2

// lender runs the passes of one session whose parameters are sharded. Owners broadcast each parcel ahead of
// its use. Its gradients are summed over all ranks, and only its two homes keep the sum.
type lender struct {
	*scattered
	s           *Session
	parcels     []parcel
	itineraries map[Loan]*itinerary
	lodging     []byte // of the window, as it was allocated
	version     int    // of the parameters, that an evaluation uses

	// The pass under way.
	pass         Loan
	way          *itinerary
	adds         bool // its gradients to those of the passes before
	begun, ended int
	before       func(instruction int) error
	orders       chan int // leases for the courier; nil where no core is free for one
	done         chan error
}

func (l *lender) vacate() (err error) {
	if l.lodging != nil {
		err = l.s.p.buckets.Free(l.lodging)
	}
	l.lodging = nil
	return err
}

// widen has the window hold so many numbers.
func (l *lender) widen(size int) (err error) {
	if 4*size <= len(l.lodging) {
		return nil
	}
	if err = l.vacate(); err == nil {
		l.lodging, err = l.s.p.buckets.Alloc(4 * size)
	}
	if err != nil {
		return fmt.Errorf("%d bytes for the parameters that are in use: %w", 4*size, err)
	}
	return nil
}

// window is the memory of a lease.
func (l *lender) window(of *lease) []float32 {
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: l.lodging[4*of.at:][:4*of.size]})
}

// place tells who wants to know where each parameter of a lease lies.
func (l *lender) place(of *lease, tell func(param int, data []float32)) {
	window := l.window(of)
	for _, i := range of.params {
		n := l.params[i].Data.Len()
		tell(i, window[:n:n])
		window = window[n:]
	}
}

// itinerary is that of a pass, planned once.
func (l *lender) itinerary(pass Loan) *itinerary {
	if l.itineraries[pass] == nil {
		l.itineraries[pass] = newItinerary(pass.Uses(), l.parcels)
	}
	return l.itineraries[pass]
}

// run runs a pass. It is collective.
func (l *lender) run(pass Loan) error {
	l.pass, l.way, l.begun, l.ended, l.orders = pass, l.itinerary(pass), 0, 0, nil
	if err := l.widen(l.way.window); err != nil {
		return err
	}
	x := l.s.stepper
	if l.way.trains {
		l.adds = !x.first
	}
	for k := range l.way.leases {
		if of := &l.way.leases[k]; of.gradients {
			l.place(of, pass.PlaceGradient)
		}
	}
	if l.s.size > 1 && (x == nil || !x.late) {
		defer l.employ()()
	}
	if err := pass.Run(l.before); err != nil {
		return err
	}
	return l.halt(len(l.way.halts) - 1)
}

// employ starts the courier, which runs the collectives beside the pass. What it returns waits for its end.
// That comes even after an error: other ranks begin the same collectives, or end the mesh.
func (l *lender) employ() (join func()) {
	l.orders, l.done = make(chan int, len(l.way.leases)), make(chan error, len(l.way.leases))
	var courier sync.WaitGroup
	courier.Go(func() {
		for k := range l.orders {
			l.done <- l.carry(&l.way.leases[k])
		}
	})
	return func() {
		close(l.orders)
		courier.Wait()
	}
}

// halt begins the collectives that are due before an instruction, and waits for those that it needs.
func (l *lender) halt(instruction int) (err error) {
	h := &l.way.halts[instruction]
	if l.begun < h.begun || l.ended < h.ended {
		l.waiting(true)
		defer l.waiting(false)
	}
	for ; l.begun < h.begun && err == nil; l.begun++ {
		if l.orders != nil {
			l.orders <- l.begun
			continue
		}
		err = l.carry(&l.way.leases[l.begun])
		l.ended++
	}
	for ; l.ended < h.ended && err == nil; l.ended++ {
		err = <-l.done
	}
	for _, k := range h.arrive {
		l.place(&l.way.leases[k], l.pass.PlaceParam)
	}
	return err
}

// waiting bills the time in which a step waits for parcels as communication.
func (l *lender) waiting(begins bool) {
	l.s.Waiting(begins)
	switch x := l.s.stepper; {
	case !l.way.trains:
	case begins:
		x.bill.charge(&x.bill.compute)
	default:
		x.bill.charge(&x.bill.comm)
	}
}

// carry runs the collective of a lease.
func (l *lender) carry(of *lease) error {
	if !of.gradients {
		return l.fetch(of)
	}
	if err := l.s.comm.Lane(lenderLane).AllReduceNamed(l.params[of.params[0]].Name, kernels.Of(l.window(of)), kernels.Sum); err != nil {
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

// fetch brings a parcel from its owner into the windows of all ranks.
func (l *lender) fetch(of *lease) error {
	owner := l.owner[of.params[0]]
	if owner == l.s.rank {
		l.place(of, func(i int, to []float32) {
			copy(kernels.Of(to).Bytes, l.sharded.parts[i].tensors[l.version].Data.Bytes)
		})
	}
	if err := l.s.comm.Lane(lenderLane).Broadcast(kernels.Of(l.window(of)), owner); err != nil {
		return fmt.Errorf("gathering %s: %w", l.params[of.params[0]].Name, err)
	}
	return nil
}
