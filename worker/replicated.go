package worker

import (
	"errors"
	"fmt"
)

// Replicated is a Foreign state whose snapshots are identical on all ranks, as in package dist. It gets the same
// safeguards as a Model: EndStep compares the snapshots between ranks, and --on-nan and --histograms work. Tensors
// must alias the snapshot's memory, so that it can be repaired.
type Replicated interface {
	Foreign
	// Params returns the trained tensors of the newest snapshot, as float32.
	Params() []Tensor
	// Reload is called in EndStep after the snapshot has been repaired. The program must continue from it.
	Reload() error
	// Drop discards the snapshot, so that the next generation starts from a checkpoint.
	Drop()
}

// NotFinite applies the --on-nan policy to a step of a Replicated state in which a gradient was NaN or infinite. It
// is collective, and must be called before the step's snapshot is taken. If it returns nil, the program must skip
// the step's updates and call EndStep with Outcome.Skipped set.
func (s *Session) NotFinite(rank int, what string) error {
	r, ok := s.st.Foreign.(Replicated)
	if !ok {
		return s.fail(errors.New("NotFinite needs a State whose Foreign is Replicated"))
	}
	err := s.handleNonFinite(&NonFiniteError{Step: s.st.step + 1, Rank: rank, What: what})
	if !s.st.ready {
		r.Drop()
	}
	if err != nil {
		return s.fail(err)
	}
	return nil
}

// Verifies reports whether the ranks should check that their state and their data match. It returns false with
// --verify-every 0.
func (s *Session) Verifies() bool { return s.p.guards.VerifyEvery > 0 }

// prepareReplicated sets up the check that all ranks have the same snapshot of a Replicated state. The ranks
// compare a hash of the latest snapshot in the step's controlVector.
func (s *Session) prepareReplicated(o Outcome) {
	r, ok := s.st.Foreign.(Replicated)
	if !ok {
		return
	}
	if !o.Skipped {
		s.st.bad.row = 0
	}
	s.verifier = nil
	tensors, err := r.Tensors()
	if err != nil || s.size == 1 || !s.Verifies() {
		return // the error is reported when a checkpoint needs the tensors
	}
	s.verifier = &stateVerifier{tensors: tensors, every: s.p.guards.VerifyEvery}
	for _, t := range tensors {
		s.verifier.bytes += len(t.Data.Bytes)
	}
}

// repairReplicated overwrites any snapshot that differs from the majority's. The job fails if the difference keeps
// recurring, or if there is no majority. It is collective.
func (s *Session) repairReplicated(all controlVector) error {
	r, ok := s.st.Foreign.(Replicated)
	if !ok || !s.verifier.differs(all) {
		return nil
	}
	splits, err := s.splits()
	if err != nil || len(splits) == 0 {
		return err
	}
	s.repairs++
	if _, majority := splits[0].from(); !majority || s.repairs > maxRepairs {
		return diverged{disagreement{splits[0].odd()[0], fmt.Errorf("after step %d, %s is not the same on all ranks: "+
			"change weights in the same way on every rank, and pass a custom solver's state to job.Keep", s.st.step, s.nameOf(splits[0]))}}
	}
	if _, err := s.repair(); err != nil {
		return err
	}
	return r.Reload()
}
