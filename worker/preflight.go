package worker

import (
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// CheckSave returns a function for State.CheckOutput that fails if Session.Save could not write to path. An empty
// path is accepted.
func CheckSave(path string) func() error {
	return func() error {
		if path == "" {
			return nil
		}
		return checkpoint.CheckModelPath(path)
	}
}

// Preflight checks run before the first step, and detect problems that would otherwise cause a failure only after
// the last step. They never reject a job whose ranks have already trained, because that would lose work.

// preflightCheckpoints rejects a job that would be unable to write checkpoints. It is collective.
func (s *Session) preflightCheckpoints() error {
	if s.gen.ID != 1 || s.p.planning != nil {
		return nil
	}
	return asRefusal(s.probeCheckpoints())
}

// preflightOutput rejects a call to Run that would be unable to save its result. It must run after recoverState,
// because it skips the check if the ranks already had training state from before a failure or a resize. It is
// collective.
func (s *Session) preflightOutput() error {
	if s.st.inherited || s.p.planning != nil {
		return nil
	}
	check, network := s.outputChecks()
	if check != nil {
		if err := s.checkOutput(check); err != nil {
			return asRefusal(err)
		}
	}
	s.warnOfExport(network)
	return nil
}

// asRefusal wraps the failure of a check before training in a preflightError. Other errors, such as a lost
// connection, are returned unchanged.
func asRefusal(err error) error {
	if errors.As(err, new(unsaved)) {
		return preflightError{err}
	}
	return err
}

// A preflightError is a failed check before training, which rejects the job on all ranks. No flight record (the
// diagnostic log of recent collectives) is written for it, because nothing has run yet.
type preflightError struct{ error }

func (e preflightError) Unwrap() error { return e.error }

// probeCheckpoints makes every rank write to the checkpoint location, and rank 0 read what they wrote. It is
// collective, and all ranks return the same result.
func (s *Session) probeCheckpoints() error {
	if s.p.saves.Dir == "" {
		return nil
	}
	if err := s.p.openArchive(); err != nil {
		return err
	}
	remove, own := s.p.archive.Probe(s.ctx, s.p.mark, s.rank)
	defer remove()
	if err := s.firstFailure(own); err != nil {
		return err
	}
	if s.rank == 0 {
		own = s.p.archive.FindProbes(s.ctx, s.p.mark, s.size)
	}
	return s.firstFailure(own)
}

// firstFailure returns, on all ranks, the error of the lowest rank whose own error is not nil. It is collective.
func (s *Session) firstFailure(own error) error {
	failed := []int64{0} // the world size minus the lowest failed rank
	if own != nil {
		failed[0] = int64(s.size - s.rank)
	}
	if err := s.comm.AllReduce(kernels.Of(failed), kernels.Max); err != nil || failed[0] == 0 {
		return err
	}
	return s.unsaved(s.size-int(failed[0]), own)
}

// outputChecks returns the checks to run before training. The first checks that the result can be saved, and the
// second that the network can be exported. Either may be nil.
//
// If State.CheckOutput is set, it is the only check. Otherwise both come from an export.Flag that names a
// directory. The caller only warns if the second check fails, because the program may export a network other than
// State.Model.
func (s *Session) outputChecks() (output, network func() error) {
	output = s.st.CheckOutput
	flag.VisitAll(func(f *flag.Flag) {
		value, ok := f.Value.(interface {
			OutputChecks(model any) (folder, network func() error)
		})
		if !ok || output != nil {
			return
		}
		var folder func() error
		if folder, network = value.OutputChecks(s.st.Model); folder == nil {
			return
		}
		output = func() error {
			if err := folder(); err != nil {
				return fmt.Errorf("--%s: %w", f.Name, err)
			}
			return nil
		}
	})
	return output, network
}

// checkOutput runs check on rank 0, which is the rank that saves the model. It is collective.
func (s *Session) checkOutput(check func() error) error {
	var own error
	if s.rank == 0 {
		own = check()
	}
	err := s.firstFailure(own)
	if errors.As(err, new(unsaved)) {
		return BadInput(fmt.Errorf("training was not started, because its result could not be saved: %w", err))
	}
	return err
}

// warnOfExport warns if the model cannot be exported, according to State.Notes or to the given export check
// (network). If there is no such check, the program may never attempt an export. A custom operator, which ONNX
// cannot represent, then causes only a note instead of a warning.
func (s *Session) warnOfExport(network func() error) {
	const warning = "warning: this model can be trained, but exporting it may fail: %v"
	if s.rank != 0 {
		return
	}
	if s.st.Notes != nil {
		if why := s.st.Notes()[checkpoint.ExportFailureNote]; why != "" {
			s.Log(warning, why)
			return
		}
	}
	if network != nil {
		if err := network(); err != nil {
			s.Log(warning, err)
		}
		return
	}
	m, ok := s.st.Model.(interface{ CustomOperators() []string })
	if ok && s.st.CheckOutput == nil && len(m.CustomOperators()) > 0 {
		s.Log("note: this model can be trained but not exported, because ONNX has no form for %s",
			strings.Join(m.CustomOperators(), ", "))
	}
}
