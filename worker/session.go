package worker

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// lanes is how many operations a session has under way: lane 0 for the control word and
// what the program calls, the others for buckets.
const lanes = 4

// Session is one rank in one generation. Its methods are collective where they say so:
// every rank calls them in the same order.
//
// The first error ends the session: every later call returns it. The training function
// should pass it on; Run knows whether it means a new generation or the end.
type Session struct {
	p          *process
	ctx        context.Context
	planned    <-chan struct{}        // closed when the next generation is known, and planned
	next       *rendezvous.Generation // which that is, then
	gen        rendezvous.Generation
	rank, size int
	mesh       transport.Mesh
	comm       *collective.Comm
	team       *team // nil where each rank holds the whole model
	links      topology.Links
	watch      *linkWatch // nil on one host
	st         *State
	budget     budget // of memory, for a model that is Based
	shares     *shares
	repeated   []int // samples of the step that comes again
	stepper    *stepper
	saving     saving
	catalog    *catalog // of a divided state, once it was needed
	whole      wholeWeights
	verifier   *stateVerifier // nil where the state is not verified
	repairs    int            // of a Replicated state
	summary    []string
	bundle     *control.Bundle // that was exported last
	abreast    bool            // all ranks end after the same step
	leaving    bool            // they do so once the loop's body is completed
	resumes    stage           // where earlier generations have left off; beyond nextStep once this one has applied a step
	repeats    bool            // the step at hand is one that comes again
	past       bool            // the program repeats what an earlier generation has completed
	loop       int             // Epochs of the last loop over Steps that has ended; 0 for none, or in a loop
	sampler    *Sampler        // of the last loop over Steps that has begun; nil before the first
	series     int             // of that loop
	results    []float64       // of Evaluate and Mean outside of loops, for a replay of this phase
	inTrain    bool            // stays true if Train panics
	inLoop     bool
	skipped    []string // paths that Save has not written since the last loop began, because it was past
	replay     *phase   // the finished phase that the program is repeating; nil in any other session
	calls      int      // of Evaluate since
	err        error

	loops       int          // loops over Steps that have begun
	dataChecked int          // the last of them whose data was compared
	sumVerifier *sumVerifier // nil unless the steps of Sum are verified

	held     control.Report // of the last step, until it is sent
	ownBill  bill           // of the step under way, where the state has no Model
	asked    []string       // names that Kept was called with
	applying bool           // within the apply of Sum
	counts   bool           // Sum has applied a step

	reducedElsewhere int64 // Outcome.ReducedBytes of the last step
}

// Rank is this rank, from 0.
func (s *Session) Rank() int { return s.rank }

// Size is the number of ranks.
func (s *Session) Size() int { return s.size }

// Generation numbers the session's membership, from 1.
func (s *Session) Generation() uint64 { return s.gen.ID }

// StepsDone is how many steps have been applied to the state.
func (s *Session) StepsDone() int { return s.st.step }

// Comm is for collectives of the program's own; lane 0 is free between calls of Train.
func (s *Session) Comm() *collective.Comm {
	s.p.phases.collective.Store(true)
	return s.comm
}

// Err is the error that ended the session, if any. Long work between collectives may ask it, because
// it also tells of a lost rank that no collective has met yet.
func (s *Session) Err() error {
	if s.err != nil {
		return s.err
	}
	return s.superseded()
}

// fail ends the session with its first error. Where the generation has ended, that is the
// cause, whatever call noticed it.
func (s *Session) fail(err error) error {
	if s.err != nil {
		return s.err
	}
	if cause := context.Cause(s.ctx); cause != nil && !errors.Is(err, transport.ErrMismatch) && (lost(err) || errors.Is(err, context.Canceled) || errors.Is(err, transport.ErrClosed)) {
		err = cause
	}
	s.err = err
	return err
}

// Mean averages a metric over all ranks, each with its weight. It is collective.
func (s *Session) Mean(value, weight float64) (float64, error) {
	return s.recorded(func() (float64, error) { return s.mean(value, weight) })
}

func (s *Session) mean(value, weight float64) (float64, error) {
	s.offerWhole(false)
	if s.err != nil {
		return 0, s.err
	}
	s.p.doing.set(waits)
	defer s.p.doing.set(works)
	x := []float64{value * weight, weight}
	if err := s.comm.AllReduce(kernels.Of(x), kernels.Sum); err != nil {
		return 0, s.fail(err)
	}
	if x[1] == 0 {
		return 0, nil
	}
	return x[0] / x[1], nil
}
