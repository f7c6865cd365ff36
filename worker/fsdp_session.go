package worker

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// beginLending comes before the ranks of a session synchronise.
func (s *Session) beginLending() {
	o := s.st.scattered
	if o == nil {
		return
	}
	s.st.torn = s.st.torn || !s.st.ready && !o.resident
	o.lender = &lender{scattered: o, s: s, itineraries: map[Loan]*itinerary{}}
	o.lender.before = o.lender.halt
}

// lend follows when each rank has its parts. It is collective.
func (s *Session) lend() error {
	o := s.st.scattered
	if o == nil {
		return nil
	}
	if s.st.gone() { // also where no steps are left, because there is no model
		err := s.incomplete(math.MaxInt)
		s.st.torn = s.st.step > 0 || !o.resident
		return err
	}
	o.moveIn()
	o.keepBest(s.st)
	o.lender.parcels = parcelsOf(o.sizes(), o.order, o.owner, s.limits().rest/4)
	return nil
}

// borrow runs a pass of the model.
func (o *scattered) borrow(pass Loan) error {
	if l := o.lender; l != nil && l.s.whole.working {
		return l.run(pass)
	}
	return BadInput(errors.New("with ShardParameters no rank has all parameters: use Session.Evaluate, or call the model on rank 0 after the loop over Steps"))
}

// endLending gives back the window when a session ends.
func (s *Session) endLending() error {
	o := s.st.scattered
	if o == nil || o.lender == nil {
		return nil
	}
	l := o.lender
	o.lender = nil
	return l.vacate()
}

// deal gives all parts the initial values that a rank's model has. It is collective.
func (l *lender) deal(from int) error {
	for i, p := range l.params {
		if err := l.widen(p.Data.Len()); err != nil {
			return err
		}
		values := p.Data
		if l.s.rank != from {
			values.Bytes = l.lodging[:len(values.Bytes)]
		}
		if err := l.s.comm.Broadcast(values, from); err != nil {
			return fmt.Errorf("state %s: %w", p.Name, err)
		}
		copy(l.sharded.parts[i].tensors[trainedVersion].Data.Bytes, values.Bytes)
	}
	return nil
}

// sweep is Session.sums. Where parameters are sharded, a rank with fewer samples adds passes until it has
// as many as the others, because each pass is collective.
func (s *Session) sweep(w sweep) ([]float64, error) {
	if t := s.st.tables; t != nil {
		return t.sweep(w)
	}
	if s.st.scattered == nil {
		return s.sums(w)
	}
	l, m := s.st.scattered.lender, s.st.Model
	if w.weights != nil {
		l.version = bestVersion
	}
	defer func() { l.version = trainedVersion }()
	own, most, err := s.batches(w.samples, m.Rows())
	if err != nil {
		return nil, err
	}
	sums, err := s.sums(w)
	for ; err == nil && own < most; own++ {
		if w.losses {
			_, _, err = m.(Scorer).Score()
		} else {
			_, err = m.Forward()
		}
	}
	return sums, err
}

// lentRoute is what is left to a route where the lender has summed the gradients: the loss, and the norm.
type lentRoute struct {
	route
	*scattered
	x       *stepper
	squares [1]float64
}

func (r *lentRoute) finish(finite bool) error {
	if err := r.route.finish(finite); err != nil || !finite || r.x.st.ClipNorm == 0 {
		return err
	}
	var squares optim.Squares
	for i, owner := range r.owner {
		if owner == r.x.comm.Rank() {
			squares.Add(kernels.As[float32](r.sums[i].Data))
		}
	}
	r.squares[0] = squares.Sum()
	return r.x.comm.AllReduce(kernels.Of(r.squares[:]), kernels.Sum)
}

func (r *lentRoute) measure(*optim.Squares) (norm float64) { return math.Sqrt(r.squares[0]) }
