package worker

import (
	"cmp"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/internal/protocol"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// Train, Sum and EndStep differ in how they compute and apply a step. They share the rest:
//
//	vote → all-reduce → decide → repair, apply → concludeStep → rest of the loop body → leaveIfDue

// vote returns this rank's contribution to the control vector of the current step.
func (s *Session) vote() protocol.Vector {
	s.p.doing.Set(steptime.Works)
	v := protocol.Vote{Rank: s.rank, Generation: s.gen.ID, Stop: s.p.stopping(), LinksDue: s.net.watch.Due(), Fixed: s.p.fixed}
	select {
	case <-s.resizer.planned:
		v.Generation++
	default:
	}
	v.Checkpoint, v.Writing = s.saving.vote()
	if s.verifier.state != nil {
		v.Hash = s.verifier.state.hash(s.st.step)
	}
	return v.Vector()
}

// decide returns the actions for a step whose reduced control vector is all.
func (s *Session) decide(all protocol.Vector, step protocol.Step) protocol.Actions {
	step.Generation, step.CheckpointEvery = s.gen.ID, s.p.saves.Every
	return protocol.Decide(all, step)
}

// concludeStep executes the actions that follow an applied step, and sends its report r. It returns an error only
// if saving fails, but it may end the session for other reasons too. It is collective.
func (s *Session) concludeStep(do protocol.Actions, r control.Report, timings *steptime.Timer) error {
	s.at.Resumes = protocol.Overtaken
	if s.p.device.WantsGPU() {
		s.p.assignment.ReportSharing(func() int { return onHost(s.gen.Members, s.p.self.Host) })
	}
	err := s.saving.afterStep(do)
	timings.Record(steptime.Save)
	s.net.watch.Step(timings.Blocked())
	s.reporter.queue(r, timings)
	if err != nil {
		return s.fail(err)
	}
	s.at.Next = do.Next
	switch do.Next {
	case protocol.Stop:
		s.fail(ErrStopped)
	case protocol.MeasureLinks:
		if err := s.net.checkLinks(); err != nil {
			s.fail(err)
		}
	}
	return nil
}

// leaveIfDue ends the session if the last step's actions call for that, and returns the session's error. It runs
// after the step's loop body, so that no rank leaves in the middle of one. It is collective.
func (s *Session) leaveIfDue() error {
	switch {
	case s.err != nil:
	case s.at.Next == protocol.Pause:
		s.fail(s.pause())
	case s.at.Next == protocol.Resize:
		err := s.resizer.checkNewSize()
		s.at.Left = err == nil
		s.fail(cmp.Or(err, errPlanned))
	case s.p.links.Outdated():
		s.p.doing.Set(steptime.Waits)
		err := s.comm.Barrier() // the next generation would interrupt a rank that is still in the loop's body
		s.fail(cmp.Or(err, error(restartError{"a link has changed: the ranks select their algorithms again"})))
	}
	return s.err
}
