package worker

import (
	"context"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// replacedWithin is how long the job waits for new ranks when too few remain for a replica.
const replacedWithin = time.Minute

// lostRole is the error for a model-parallel job without checkpoints that has lost every copy of one part of the
// model.
type lostRole struct {
	role string
	step int
}

func (e lostRole) Error() string {
	return fmt.Sprintf("%s was lost after step %d with all ranks that held it, and there is no checkpoint: "+
		"start with --checkpoint DIR, with ranks for a second replica, or with State.SecondCopy", e.role, e.step)
}

func (e lostRole) Unwrap() error { return checkpoint.ErrNone }

// tooFew is the error that ends a job with fewer ranks than one replica needs.
type tooFew struct{ error }

func (e tooFew) Unwrap() error { return e.error }

// enough rejects a generation with too few ranks for the model. In generations after the first, it waits before
// failing, because a lost rank may be replaced.
func (s *Session) enough() error {
	r := s.st.roles
	if r == nil || s.size >= r.count() {
		return nil
	}
	if s.gen.ID == 1 {
		return tooFew{BadInput(fmt.Errorf("worker.State: %s needs %d ranks, and the job has %d: "+
			"start it with -np %[2]d or more, or divide the model less", r, r.count(), s.size))}
	}
	s.Log("%d ranks are left, and %s needs %d: waiting %v for more", s.size, r, r.count(), replacedWithin)
	select {
	case <-s.planned:
		return errPlanned
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	case <-s.p.stopped:
		return ErrStopped
	case <-time.After(replacedWithin):
	}
	return tooFew{BadInput(fmt.Errorf("%d ranks are left, and %s needs %d: resume with more, and a --min-np of %[3]d or more", s.size, r, r.count()))}
}

// shrinksTooFar saves a checkpoint and fails the job if a planned resize leaves fewer ranks than one model replica
// needs. It is collective.
func (s *Session) shrinksTooFar() error {
	r := s.st.roles
	if r == nil {
		return nil
	}
	s.Waiting(true)
	_, size, err := s.successors()
	if err != nil || size >= r.count() {
		return err
	}
	then := "nothing is saved without --checkpoint"
	if r.resumable {
		if err := s.saveLast(s.st.after.epoch); err != nil {
			return err
		}
		then = fmt.Sprintf("step %d is saved: resume with %d ranks or more", s.st.step, r.count())
	}
	return tooFew{BadInput(fmt.Errorf("the job was resized to %d ranks, and %s needs %d: %s", size, r, r.count(), then))}
}

// synchronise brings this rank to the latest state and, with model parallelism, sets up its process groups.
func (s *Session) synchronise() error {
	if t := s.st.tables; t != nil {
		t.s = s
	}
	layout, r := s.st.layout()+s.p.guardLayout(), s.st.roles
	if s.st.SkipDataCheck {
		layout += "SkipDataCheck set\n"
	}
	if r == nil {
		return synchronise(s.comm, s.st, layout, s.first)
	}
	r.resumable = s.p.saves.Dir != ""
	if err := synchronise(s.comm, s.st, layout, s.firstOfRoles); err != nil {
		return err
	}
	s.groups = r.groups
	s.groups.doing = &s.p.doing
	if s.groups.parts != nil {
		r.model.SumParts(s.groups.sumParts)
	}
	if spares := s.size % r.count(); spares > 0 {
		s.Log("note: %s takes ranks in groups of %d, so %d of %d are spares: they take no samples, and keep a copy of a role", r, r.count(), spares, s.size)
	}
	return nil
}

// firstOfRoles is Session.first for tensor and pipeline parallelism: it loads the state from a checkpoint, if there
// is one. It logs a warning if this is needed because all ranks that held some part of the model were lost. It is
// collective.
func (s *Session) firstOfRoles() error {
	if lost := s.st.roles.lost; lost != "" {
		s.Log("warning: %s was lost with all ranks that held it: all ranks go back to the newest checkpoint, or to the beginning if there is none yet", lost)
	}
	_, err := s.resumeParts()
	return err
}
