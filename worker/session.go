package worker

import (
	"context"
	"errors"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// lanes is the number of collective operations that a session can run concurrently, each on its own
// collective.Lane. Lane 0 carries the control vector and the program's collectives. The other lanes carry gradient
// buckets.
const lanes = 4

// A Session is one rank's view of one generation. Methods documented as collective must be called by every rank in
// the same order.
//
// The first error ends the session, and every later call returns it. The training function should return that
// error. Run then decides whether to start a new generation or to fail.
type Session struct {
	rankGroup
	p   *process
	st  *State
	at  protocol.Position
	err error

	parallel  parallelism
	net       interconnect
	preflight preflight
	compiler  compiler
	reporter  reporter
	saving    checkpointer
	loader    loader
	recovery  recovery
	resizer   resizer
	verifier  verifier
	evaluator evaluator

	// Loops over Steps.
	sampler     *Sampler // of the last loop that has begun; nil before the first
	shares      *input.Shares
	stepper     *stepper
	repeated    []int // samples of the repeated step
	dataChecked int   // the last loop whose data was compared between ranks
	whole       wholeWeights

	// Sum and EndStep.
	ownTimings steptime.Timer // timings of the current step
	sumReplica *sumReplica    // nil unless the steps of Sum are verified
	snapshot   snapshotReplica
	asked      []string // names that Kept was called with
	applying   bool     // within the apply of Sum
	// The operands of EndStep's all-reduces. Local variables would escape to the heap.
	endVotes  protocol.Vector
	endTotals totals

	// Results.
	summary []string
	bundle  *control.Bundle // the last export
	results []float64       // of Evaluate and Mean outside of loops, for a replay of this phase
	skipped []string        // paths that Save skipped since the last loop began, because at.Past was set
	replay  *phase          // the finished phase that the program is repeating; nil in any other session
}

// newSession connects the parts of a session. Each part depends only on those before it.
func newSession(p *process, st *State, ranks rankGroup, mesh transport.Mesh, links topology.Links) *Session {
	s := &Session{rankGroup: ranks, p: p, st: st}
	g := &s.rankGroup
	g.doing, g.log = &p.doing, s.Log
	s.net = interconnect{rankGroup: g, p: p, st: st, mesh: mesh, links: links}
	s.preflight = preflight{rankGroup: g, p: p, st: st}
	s.compiler = compiler{rankGroup: g, p: p, st: st, parallel: &s.parallel}
	s.reporter = reporter{rankGroup: g, p: p, st: st}
	s.saving = checkpointer{rankGroup: g, p: p, st: st, links: links}
	s.loader = loader{rankGroup: g, p: p, st: st, saving: &s.saving, reportRun: s.reportRun}
	s.recovery = recovery{rankGroup: g, p: p, st: st, parallel: &s.parallel, saving: &s.saving, loader: &s.loader, reporter: &s.reporter}
	s.resizer = resizer{rankGroup: g, p: p, st: st, saving: &s.saving, recovery: &s.recovery}
	s.verifier = verifier{rankGroup: g, st: st, parallel: &s.parallel}
	s.evaluator = evaluator{rankGroup: g, p: p, st: st, parallel: &s.parallel, compiler: &s.compiler, saving: &s.saving, reporter: &s.reporter}
	return s
}

// Rank returns this process's rank, from 0.
func (s *Session) Rank() int { return s.rank }

// Size returns the number of ranks.
func (s *Session) Size() int { return s.size }

// Generation returns the number of the current generation, counted from 1. A new generation begins whenever a rank
// fails or the job is resized.
func (s *Session) Generation() uint64 { return s.gen.ID }

// StepsDone returns the number of steps applied to the state.
func (s *Session) StepsDone() int { return s.st.step }

// Comm returns the communicator, for the program's own collectives. Between calls to Train, the session runs
// nothing on the communicator's default channel (lane 0; see [collective.Lane]), so the program may use it.
func (s *Session) Comm() *collective.Comm {
	s.p.phases.collective.Store(true)
	return s.comm
}

// Err returns the error that ended the session, if any. It also reports a lost rank that no collective has noticed
// yet, so long computations can poll it.
func (s *Session) Err() error {
	if s.err != nil {
		return s.err
	}
	return s.superseded()
}

// fail ends the session and records its first error. If err is only a symptom of the generation having ended, such
// as a closed connection, fail records why the generation ended instead. The error thus does not depend on which
// call noticed it.
func (s *Session) fail(err error) error {
	if s.err != nil {
		return s.err
	}
	if cause := context.Cause(s.ctx); cause != nil && !errors.Is(err, transport.ErrMismatch) &&
		(lost(err) || errors.Is(err, context.Canceled) || errors.Is(err, transport.ErrClosed)) {
		err = cause
	}
	s.err = err
	return err
}

// Mean returns the weighted mean of value over all ranks. It is collective.
func (s *Session) Mean(value, weight float64) (float64, error) {
	return s.recorded(func() (float64, error) { return s.mean(value, weight) })
}

func (s *Session) mean(value, weight float64) (float64, error) {
	s.offerWhole(false)
	if s.err != nil {
		return 0, s.err
	}
	s.p.doing.Set(steptime.Waits)
	defer s.p.doing.Set(steptime.Works)
	x := []float64{value * weight, weight}
	if err := s.comm.AllReduce(kernels.Of(x), kernels.Sum); err != nil {
		return 0, s.fail(err)
	}
	if x[1] == 0 {
		return 0, nil
	}
	return x[0] / x[1], nil
}
