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

// Preflight checks run before the first step, for things that would otherwise fail only after the last. They never
// reject a job whose ranks already hold trained steps, because that would lose work.

// preflightCheckpoints refuses a job whose checkpoints could not be written. It is collective.
func (s *Session) preflightCheckpoints() error {
	if s.gen.ID != 1 || s.p.planning != nil {
		return nil
	}
	return asRefusal(s.probeCheckpoints())
}

// preflightOutput refuses a call of Run whose result could not be saved. It follows synchronise, which
// tells all ranks whether any of them has trained yet. It is collective.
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

// asRefusal marks an error of firstFailure as a preflightError, unless it is a lost connection.
func asRefusal(err error) error {
	if errors.As(err, new(unsaved)) {
		return preflightError{err}
	}
	return err
}

// preflightError refuses a job on all ranks. Nothing has run yet, so it leaves no flight record.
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

// firstFailure returns to all ranks the error of the lowest rank that has one. It is collective.
func (s *Session) firstFailure(own error) error {
	failed := []int64{0} // the world size minus that rank
	if own != nil {
		failed[0] = int64(s.size - s.rank)
	}
	if err := s.comm.AllReduce(kernels.Of(failed), kernels.Max); err != nil || failed[0] == 0 {
		return err
	}
	return s.unsaved(s.size-int(failed[0]), own)
}

// outputChecks returns the program's CheckOutput, or else the checks of an export.Flag that names a directory. A
// failure of network causes only a warning, because the program may export a network other than State.Model. Either
// result may be nil.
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

// checkOutput has rank 0, which saves the model, run the check. It is collective.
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

// warnOfExport warns if the program's notes or the network check show that the model cannot be exported. Without
// either, an export may never be attempted, so a custom operator causes only a note.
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
