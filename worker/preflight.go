package worker

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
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

// A preflight runs the checks that precede the first step.
type preflight struct {
	*rankGroup
	p  *process
	st *State
}

// checkCheckpoints rejects a job that would be unable to write checkpoints. It is collective.
func (f *preflight) checkCheckpoints() error {
	if f.gen.ID != 1 || f.p.planning != nil {
		return nil
	}
	return asRefusal(f.probeCheckpoints())
}

// checkOutputs rejects a call to Run that would be unable to save its result. It must run after recoverState,
// because it skips the check if the ranks already had training state from before a failure or a resize. It is
// collective.
func (f *preflight) checkOutputs() error {
	if f.st.inherited || f.p.planning != nil {
		return nil
	}
	check, network := f.outputChecks()
	if check != nil {
		if err := f.runOutputCheck(check); err != nil {
			return asRefusal(err)
		}
	}
	f.warnOfExport(network)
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
func (f *preflight) probeCheckpoints() error {
	if f.p.saves.Dir == "" {
		return nil
	}
	if err := f.p.openArchive(); err != nil {
		return err
	}
	remove, own := f.p.archive.Probe(f.ctx, f.p.mark, f.rank)
	defer remove()
	if err := f.firstFailure(own); err != nil {
		return err
	}
	if f.rank == 0 {
		own = f.p.archive.FindProbes(f.ctx, f.p.mark, f.size)
	}
	return f.firstFailure(own)
}

// outputChecks returns the checks to run before training. The first checks that the result can be saved, and the
// second that the network can be exported. Either may be nil.
//
// If State.CheckOutput is set, it is the only check. Otherwise both come from an export.Flag that names a
// directory. The caller only warns if the second check fails, because the program may export a network other than
// State.Model.
func (f *preflight) outputChecks() (output, network func() error) {
	output = f.st.CheckOutput
	flag.VisitAll(func(option *flag.Flag) {
		value, ok := option.Value.(interface {
			OutputChecks(model any) (folder, network func() error)
		})
		if !ok || output != nil {
			return
		}
		var folder func() error
		if folder, network = value.OutputChecks(f.st.Model); folder == nil {
			return
		}
		output = func() error {
			if err := folder(); err != nil {
				return fmt.Errorf("--%s: %w", option.Name, err)
			}
			return nil
		}
	})
	return output, network
}

// runOutputCheck runs check on rank 0, which is the rank that saves the model. It is collective.
func (f *preflight) runOutputCheck(check func() error) error {
	var own error
	if f.rank == 0 {
		own = check()
	}
	err := f.firstFailure(own)
	if errors.As(err, new(unsaved)) {
		return BadInput(fmt.Errorf("training was not started, because its result could not be saved: %w", err))
	}
	return err
}

// warnOfExport warns if the model cannot be exported, according to State.Notes or to the given export check
// (network). If there is no such check, the program may never attempt an export. A custom operator, which ONNX
// cannot represent, then causes only a note instead of a warning.
func (f *preflight) warnOfExport(network func() error) {
	const warning = "warning: this model can be trained, but exporting it may fail: %v"
	if f.rank != 0 {
		return
	}
	if f.st.Notes != nil {
		if why := f.st.Notes()[checkpoint.ExportFailureNote]; why != "" {
			f.log(warning, why)
			return
		}
	}
	if network != nil {
		if err := network(); err != nil {
			f.log(warning, err)
		}
		return
	}
	m, ok := f.st.Model.(interface{ CustomOperators() []string })
	if ok && f.st.CheckOutput == nil && len(m.CustomOperators()) > 0 {
		f.log("note: this model can be trained but not exported, because ONNX has no form for %s",
			strings.Join(m.CustomOperators(), ", "))
	}
}

// checkRate reports an invalid initial learning rate, which would otherwise show only in later steps.
func (f *preflight) checkRate(replicas int) error {
	if f.st.step > 0 {
		return nil
	}
	switch rate := f.st.Rate.at(0, float64(replicas)); {
	case math.IsNaN(rate) || math.IsInf(rate, 0):
		return BadInput(fmt.Errorf("the learning rate is %v: want a number above 0, such as 0.01", rate))
	case rate < 0:
		f.log("warning: the learning rate is %v: a negative rate increases the loss", rate)
	}
	return nil
}

// checkMatrices warns if an optimizer such as Muon has found no hidden matrix.
func (f *preflight) checkMatrices() {
	found := slices.ContainsFunc(f.st.store.Layout.Modules, func(m mesh.Module) bool { return m.HasMatrices() })
	if !found && f.st.step == 0 && tensor.MatricesOf(f.st.Optimizer) != nil {
		f.log("warning: Muon has found no hidden matrix in the model, so AdamW updates all parameters: set Muon.Hidden, or use optimizer.AdamW")
	}
}
