package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/sys/awake"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// session connects to the other ranks of gen, and runs this rank's Session from start to finish. The connections
// stay open for slower peers until the generation ends.
func (p *process) session(ctx context.Context, gen rendezvous.Generation, rank int, st *State,
	train func(context.Context, *Session) error, planned <-chan struct{}, next *rendezvous.Generation,
) error {
	peers := make([]transport.Peer, len(gen.Members))
	for r, m := range gen.Members {
		peers[r] = transport.Peer{Rank: r, ID: m.ID, Host: m.Host, Addr: m.Addr}
	}
	// The mesh lives as long as its context. The timeout applies only to connecting.
	connected, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	within := p.connectTimeout(st)
	bound := awake.AfterFunc(within, func() {
		giveUp(fmt.Errorf("not all ranks connected within %v: %w", within, transport.ErrLost))
	})
	p.doing.Stay(steptime.Waits)
	endWatch := p.watchSurvivors(ctx, gen, giveUp)
	mesh, err := p.fabric.Mesh(connected, gen.ID, rank, peers)
	endWatch()
	bound.Stop()
	if err != nil {
		return fmt.Errorf("connecting to the ranks of generation %d: %w", gen.ID, err)
	}
	if err := p.network.satisfied(mesh, gen.Members, rank); err != nil {
		mesh.Close(err)
		return err
	}
	w := world(gen)
	links, err := p.costs(mesh, gen, rank)
	if err != nil {
		mesh.Close(err)
		return err
	}
	comm := collective.New(mesh, w, rank, collective.Options{Lanes: st.lanes(), Algorithm: p.network.Algorithm, Links: &links})
	s := newSession(p, st, rankGroup{ctx: ctx, gen: gen, rank: rank, size: len(peers), comm: comm}, mesh, links)
	s.resizer.planned, s.resizer.next = planned, next
	if r := apart(mesh, gen.Members, rank); r >= 0 && p.network.Transport == TransportAuto {
		s.Log("warning: ranks %d and %d can't share memory (%s): they use tcp", rank, r, whyApart(mesh))
	}
	if m, ok := st.Model.(Interruptible); ok {
		m.EndBy(s.superseded)
		defer m.EndBy(nil)
	}
	p.recorder.Begin(comm)
	err = s.live(train)
	p.recorder.End()
	cause := err
	if agreed(err) {
		cause = nil
	}
	s.saving.end(err)
	var returned error
	if s.at.Left {
		p.doing.Set(steptime.Waits)
		returned = st.returnFromGPU() // before the shards move
		if returned == nil && s.resizer.prepare() == nil && comm.Barrier() == nil {
			cause = err // safe after the barrier: the abort cannot overtake any data
		}
	}
	mesh.Close(cause) // tells waiting peers why this rank gave up
	// The state must be copied back from the device, or this rank cannot continue.
	closed := errors.Join(s.stepper.leave(), s.parallel.disconnectModel(s.st), st.host.Leave(), comm.Close(), s.stepper.free(), returned, st.returnFromGPU())
	if device.Gone(err) {
		return err // the other errors are consequences
	}
	return errors.Join(p.adviseOnGPUMemory(st, err), closed)
}

// live synchronizes the state with the other ranks, calls the program's training function, and then saves the final
// state and reports to the launcher.
func (s *Session) live(train func(context.Context, *Session) error) (err error) {
	err = errPanicked // overwritten by a normal return
	defer func() { s.reporter.recordFailure(err) }()
	if err := s.recovery.agreeOnPhase(); err != nil {
		return s.fail(err)
	}
	s.setWholeHook(false)
	s.st.rollBack()
	s.p.emergency.empty.Store(s.p.self.KeepRanks && !s.st.ready)
	if s.gen.Emergency {
		return s.saveEmergency()
	}
	if err := s.resizer.requireRanks(); err != nil {
		return s.fail(err)
	}
	if err := s.compiler.checkMemoryBudget(); err != nil {
		return s.fail(err)
	}
	if err := s.preflight.checkCheckpoints(); err != nil {
		return s.fail(err)
	}
	if err := s.net.watchLinks(); err != nil {
		return s.fail(err)
	}
	if err := s.recoverState(); err != nil {
		return s.fail(err)
	}
	s.p.shards.Store(new(s.st.heldShards()))
	s.p.at.Store(int64(s.jobStep()))
	if !s.st.inherited { // the state is from a checkpoint or has its initial values
		s.p.emergency.covered.Store(int64(s.jobStep()))
	}
	if err := s.preflight.checkOutputs(); err != nil {
		return s.fail(err)
	}
	s.net.reportAlgorithm()
	if s.sumReplica = newSumReplica(s.st, s.p.guards.VerifyEvery, s.size); s.sumReplica != nil {
		s.verifier.state = s.sumReplica
	}
	s.at.Resumes, s.st.after.led = s.st.after.stage, s.rank == 0
	s.ownTimings.Open(&s.p.doing)
	if s.st.Foreign != nil {
		if err := s.saving.begin(); err != nil {
			return s.fail(err)
		}
		if s.atMaxSteps() { // otherwise the program would apply another step before it calls EndStep
			return s.fail(s.pause())
		}
	}
	s.p.doing.Set(steptime.Works)
	defer s.reporter.flush() // also after a panic
	s.beginWhole()
	err = s.call(train)
	s.reporter.flush()
	if s.err != nil {
		err = s.err // train's own error may hide the cause
	}
	if what, ok := errors.AsType[control.StateLost](err); ok {
		return s.fail(s.recovery.rollBackLost(what))
	}
	if err = cmp.Or(err, s.saving.checkHeld()); err != nil {
		return s.fail(err)
	}
	return s.finish()
}

// recoverState gives this rank its part of the newest state, and connects the model to its peers. It is collective.
func (s *Session) recoverState() error {
	if err := s.recovery.synchronize(); err != nil || s.st.store == nil {
		return err
	}
	return s.connectModel()
}

// finish saves the final state and notifies the launcher. It then keeps serving peers until all ranks have finished
// or a new generation needs this rank's state.
func (s *Session) finish() error {
	s.offerWhole(true)
	if s.err != nil { // the program may use its model after Run
		return s.err
	}
	if err := s.sumReplica.checkFinal(&s.verifier); err != nil {
		return s.fail(err)
	}
	if err := s.saveSkipped(); err != nil {
		return s.fail(err)
	}
	s.p.doing.Set(steptime.Saves)
	if err := s.saving.saveEnd(s.shares != nil); err != nil {
		return s.fail(err)
	}
	s.p.phases.last = s.outline()
	s.p.doing.Set(steptime.Waits)
	odd := s.comm.Leave()
	f := control.Finish{Member: s.p.self.ID, Rank: s.rank, Generation: s.gen.ID, Step: s.jobStep()}
	if s.rank == 0 {
		f.Summary, f.Values, f.Bundle = s.summary, s.finalValues(), s.bundle
	}
	// The job may end before the reply arrives.
	if err := s.p.job.Finish(s.ctx, f); err != nil && !errors.Is(context.Cause(s.ctx), errSuperseded) {
		return s.fail(fmt.Errorf("reporting that this rank has finished: %w", err))
	}
	select {
	case <-s.ctx.Done(): // canceled by the generation watch, which ends if the launcher does
	case <-odd:
		return s.fail(s.comm.Err())
	case <-s.resizer.planned:
		if s.resizer.jobEnded() {
			return nil
		}
		return s.fail(errPlanned)
	case <-s.p.stopped:
		return s.fail(ErrStopped)
	}
	if cause := context.Cause(s.ctx); !errors.Is(cause, errSuperseded) {
		return cause
	}
	return nil
}

// world returns the placement of a generation's ranks on hosts. Hosts are numbered in order of their first rank.
func world(gen rendezvous.Generation) topology.World {
	w, hosts := topology.World{Hosts: make([]int, len(gen.Members))}, map[string]int{}
	for r, m := range gen.Members {
		if _, met := hosts[m.Host]; !met {
			hosts[m.Host] = len(hosts)
		}
		w.Hosts[r] = hosts[m.Host]
	}
	return w
}
