package worker

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/checkpoint"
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
	summary    []string
	bundle     *control.Bundle // that was exported last
	abreast    bool            // all ranks end after the same step
	leaving    bool            // they do so once the loop's body is completed
	resumes    stage           // where earlier generations have left off; beyond nextStep once this one has applied a step
	repeats    bool            // the step at hand is one that comes again
	past       bool            // the program repeats what an earlier generation has completed
	loop       int             // Epochs of the last loop over Steps that has ended; 0 for none, or in a loop
	calls      int             // of Evaluate since
	err        error

	held     control.Report // of the last step, until it is sent
	ownBill  bill           // of the step under way, where the state has no Model
	asked    []string       // names that Kept was called with
	applying bool           // within the apply of Sum
	counts   bool           // Sum has applied a step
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
func (s *Session) Comm() *collective.Comm { return s.comm }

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

// Steps iterates over the steps that are left to do: all of them in a new job, those after
// the last one applied in a later generation or a resumed job. It ends early when the
// session does; the body must call Train once a step.
//
// Where a rank was lost, or the job stopped, after a step was applied and before the loop's body
// was completed, that step comes first, with Again set: Train returns its loss and applies
// nothing, and the rest of the body is done.
func (s *Session) Steps(p Sampler) iter.Seq[Step] {
	return func(yield func(Step) bool) {
		defer s.exitLoop()
		if yield = s.enterLoop(yield); s.err != nil {
			return
		}
		if err := s.begin(p); err != nil {
			s.fail(err)
			return
		}
		defer s.home()
		if err := s.resumeValidation(); err != nil {
			s.fail(err)
			return
		}
		total := s.shares.total(s.st.position, s.replicas())
		if step, ok := s.again(total); ok {
			s.repeats = true
			more := yield(step)
			if s.repeats = false; !more {
				return
			}
			s.resumes = afterBody
			s.completed()
		}
		for s.err == nil && s.st.step < total && !s.st.record.exhausted() {
			s.release()
			before := s.st.step
			if epoch, _, _ := s.shares.find(s.st.position, before, s.replicas()); s.beyond(epoch + 1) {
				s.fail(s.pause())
				return
			}
			step, err := s.share(before)
			if err != nil {
				s.fail(err)
				return
			}
			if !yield(step) {
				return
			}
			if s.err == nil && s.st.step == before {
				s.fail(errors.New("the loop over Steps did not call Train"))
			}
			s.completed()
		}
		s.leftLoop(p.Epochs, total)
		s.tellProfile()
		s.endLoop()
	}
}

// Fit trains all steps that are left, on the sampler's Data.
func (s *Session) Fit(p Sampler) error {
	for step := range s.Steps(p) {
		if _, err := s.Train(step); err != nil {
			return err
		}
	}
	return s.err
}

// begin compiles the model for this rank's share and lays out the buckets.
func (s *Session) begin(p Sampler) error {
	if m := s.p.planning; m != nil {
		m.exit(m.write(p))
	}
	if s.st.Model == nil {
		return errors.New("Steps needs a State with a Model")
	}
	p, err := p.sized()
	if err != nil {
		return err
	}
	if err := p.check(); err != nil {
		return err
	}
	if err := s.checkRate(); err != nil {
		return err
	}
	replica, replicas := s.Replica()
	if s.p.scale && !p.ScaleBatch {
		p = s.st.scaleBatch(p, replicas)
	}
	if was := s.st.batches; was != nil && !sameTrajectory(*was, p) && s.st.step > 0 {
		return BadInput(fmt.Errorf("step %d was reached with %s, and this run has %s: resume with the same, or start without --resume", s.st.step, describe(*was), describe(p)))
	}
	earlier := s.stepper // of another loop over Steps
	s.stepper = nil
	if err := earlier.free(); err != nil {
		return err
	}
	s.past, s.loop = false, 0
	s.st.batches, s.st.world = &p, replicas
	s.st.worlds = passed(s.st.worlds, stepRange{s.gen.ID, s.size, s.st.step})
	s.st.position = p.moved(s.st.position, s.st.step, replicas, s.st.Ramp)
	s.shares = newShares(p, s.st.position, s.st.shares)
	s.st.shares = s.shares
	s.moveOn(s.shares.total(s.st.position, replicas))
	if _, again := s.again(s.shares.total(s.st.position, replicas)); again {
		s.repeated = s.shares.last(s.st.step, s.st.after.weight, replica, replicas)
	}
	if s.st.gone() {
		return s.incomplete(s.shares.total(s.st.position, replicas))
	}
	if r := s.st.roles; r != nil {
		s.st.Accumulate = r.microBatches(p.rows(replicas))
	}
	rows := (p.rows(replicas) + s.st.Accumulate - 1) / s.st.Accumulate
	if s.st.Model.Rows() != rows {
		if err := s.checkSteps(p); err != nil {
			return err
		}
		if err := s.compile(rows); err != nil {
			return err
		}
	}
	if m, ok := s.st.Model.(Profiler); ok && s.p.profile {
		m.Profile()
	}
	if err := s.lodge(); err != nil {
		return err
	}
	if err := s.beginSaving(); err != nil {
		return err
	}
	if m, ok := s.st.Model.(Noticer); ok && m.Notice() != "" && !s.st.noticed {
		s.st.noticed = true
		s.Log("note: %s", m.Notice())
	}
	s.verifier = newStateVerifier(s.st, s.p.guards.VerifyEvery, s.size)
	s.st.meets = s.mayMeet()
	if s.stepper, err = newStepper(s.twins(), s.st, s.limits(), s.p.buckets, &s.p.doing); err != nil {
		return err
	}
	if s.st.step == 0 && p.Data != nil {
		if err := s.stepper.feed.match(p.Data); err != nil {
			return err
		}
	}
	if r := s.st.record; s.st.step == 0 && r != nil {
		if err := s.stepper.feed.match(r.Data); err != nil {
			return fmt.Errorf("worker.Validation: %w", err)
		}
	}
	// Ranks that share memory send nothing: their cores add up, and are all busy with the model.
	s.stepper.late = s.st.placement == nil && s.size >= s.p.cores && len(sharing(s.mesh, s.rank)) == s.size
	s.tellRoute()
	if p.Data != nil {
		s.stepper.ahead = newPrefetch(s.ctx, s.shares, replica, replicas, s.st.step, s.stepper.feed)
	}
	s.confine(true)
	return s.p.buckets.clear()
}

// home has the host's memory hold the state that was trained, between loops over Steps.
func (s *Session) home() {
	s.confine(false)
	if err := s.st.placement.back(); err != nil {
		s.fail(err)
	}
}

// sameTrajectory reports whether step numbers mean the same samples in both.
func sameTrajectory(a, b Sampler) bool {
	return a.Samples == b.Samples && a.Batch == b.Batch && a.Seed == b.Seed && a.ScaleBatch == b.ScaleBatch
}

// describe names all that sameTrajectory compares.
func describe(p Sampler) string {
	batch := fmt.Sprintf("batch %d", p.Batch)
	if p.ScaleBatch {
		batch += " for each rank,"
	}
	return fmt.Sprintf("%s of %d samples, seed %d", batch, p.Samples, p.Seed)
}

// Train does one step: it reads this rank's share, by read or, where that is left out, from
// the sampler's Data, ahead of the step; it runs the model forward and backward,
// averages the gradients over all ranks while the backward pass is still running, and
// applies them. It returns the mean loss over the global batch. Train is collective: a step
// is applied on all ranks or, where a rank was lost, done again in the next generation. With
// gorun's --on-nan skip, a step that is not finite counts and changes nothing; then the loss
// may be NaN.
func (s *Session) Train(step Step, read ...Row) (loss float64, err error) {
	if s.err != nil {
		return 0, s.err
	}
	defer s.working(s.working(true))
	if s.stepper == nil {
		return 0, s.fail(errors.New("Train needs a step from Steps"))
	}
	if s.repeats {
		return s.st.after.loss, nil
	}
	if step.Number != s.st.step {
		return 0, s.fail(fmt.Errorf("step %d was passed to Train after %d were applied: pass the one that Steps gave", step.Number, s.st.step))
	}
	s.release()
	s.st.after.stage = nextStep
	if s.ctx.Err() != nil { // a rank alone has no peers to hear it from
		return 0, s.fail(context.Cause(s.ctx))
	}
	row, err := s.row(read)
	if row != nil && step.Number == 0 {
		row = s.stepper.feed.guarded(row)
	}
	if err == nil {
		err = s.st.placement.leave()
	}
	if err != nil {
		return 0, s.fail(err)
	}
	all, err := s.step(step, row)
	if err != nil {
		return 0, s.fail(err)
	}
	skipped := all[wordNonFinite] != 0
	if skipped {
		if err := s.endure(s.stepper.nonFinite(all)); err != nil {
			return 0, s.fail(err)
		}
		if err := s.st.host.skip(s.st); err != nil {
			return 0, s.fail(err)
		}
		loss = s.stepper.skip(step.Weight)
	} else {
		if loss, err = s.stepper.apply(step.Weight); err != nil {
			return 0, s.fail(err)
		}
		s.st.bad.row = 0
	}
	s.applied(step, loss)
	s.p.at.Store(int64(s.st.step))
	stop := all[wordStop] != 0
	s.scheduleValidation()
	if err = s.st.follow(); err == nil && !stop && s.st.record.pending() {
		err = s.validate()
	}
	if err != nil {
		if s.st.host.broken() != nil && !s.st.record.pending() {
			s.report(step, loss, skipped)
		}
		return 0, s.fail(err) // the generation that completes the validation reports the step
	}
	s.stepper.bill.charge(&s.stepper.bill.other)
	err = s.checkpoint(step, all)
	s.confine(true)
	s.stepper.bill.charge(&s.stepper.bill.save)
	s.report(step, loss, skipped)
	if err != nil {
		return 0, s.fail(err)
	}
	switch {
	case stop:
		s.fail(ErrStopped)
	case all[wordGeneration] > int64(s.gen.ID):
		s.leaving = true
	case all[wordLinks] != 0:
		s.checkLinks()
	}
	return loss, nil
}

// step computes a step without applying it, anew where it turns out that the ranks did not
// begin it with the same state. It returns the world's control word.
func (s *Session) step(step Step, read Row) (word, error) {
	for range mostMends {
		s.comm.At(step.Number + 1)
		all, err := s.stepper.reduce(step, read, s.word())
		if err != nil {
			return all, err
		}
		differ := s.verifier.differs(all)
		// A bit that has flipped can be why a value is not finite.
		if s.verifier == nil || !differ && all[wordNonFinite] == 0 {
			return all, nil
		}
		mended, err := s.mend()
		if err != nil || !mended && !differ {
			return all, err
		}
	}
	return word{}, disagreement{0, fmt.Errorf("step %d was begun with other bits on some rank %d times in a row: test the memory of the hosts, and resume from a checkpoint", s.st.step+1, mostMends)}
}

// word is this rank's control word for the step to come.
func (s *Session) word() word {
	s.p.doing.set(works)
	mine := word{wordGeneration: int64(s.gen.ID)}
	select {
	case <-s.planned:
		mine[wordGeneration]++
	default:
	}
	if s.p.stopping() {
		mine[wordStop] = 1
	}
	s.markSaving(&mine)
	s.markLinks(&mine)
	s.verifier.mark(&mine, s.st.step)
	return mine
}

// Save writes the parameters as one safetensors file, on rank 0 only, by way of a temporary
// file, so that path never holds half a model. It adds the path to the job's last line. What was
// saved after an earlier epoch stays as it is when a new generation comes there again.
func (s *Session) Save(path string) error {
	if s.err != nil {
		return s.err
	}
	if s.rank != 0 {
		return nil
	}
	if s.past {
		s.Summary("model saved to %s", path)
		return nil
	}
	s.p.doing.set(saves)
	defer s.p.doing.set(works)
	trained := s.Trained()
	if s.err != nil {
		return s.err
	}
	if err := checkpoint.WriteModel(path, trained, map[string]string{"format": "pt", "job": s.p.name, "step": strconv.Itoa(s.st.step)}); err != nil {
		return s.fail(fmt.Errorf("saving the model: %w", err))
	}
	s.Summary("model saved to %s", path)
	return nil
}

// Summary adds a phrase to the job's last line. Only rank 0's count.
func (s *Session) Summary(format string, args ...any) {
	s.summary = append(s.summary, fmt.Sprintf(format, args...))
}

// Exported tells the job where its model was exported to: the folder of a bundle's version, and the SHA-256
// of the model's file in it. export.FromSession calls it. Only rank 0's last call counts.
func (s *Session) Exported(folder, sha256 string) {
	s.bundle = &control.Bundle{Host: s.p.self.Host, Path: folder, SHA256: sha256}
}

// Log says a line once for the whole job: rank 0's. Where a new generation repeats what followed an
// earlier epoch, it says nothing.
func (s *Session) Log(format string, args ...any) {
	if s.rank == 0 && s.err == nil && !s.past {
		s.p.job.Say(s.ctx, fmt.Sprintf(format, args...)) // a line that is lost costs nothing
	}
}

// Mean averages a metric over all ranks, each with its weight. It is collective.
func (s *Session) Mean(value, weight float64) (float64, error) {
	if s.offerWhole(false); s.err != nil {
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
