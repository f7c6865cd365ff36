package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
	"github.com/gorun-ml/gorun/internal/storage/marker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Usually --resume continues the latest run, whatever its arguments. But the tasks of a job array share one command
// line, and on a platform gorun resumes unasked. These jobs continue only a run of their own experiment.

// inputsNote is the key in a checkpoint's Meta.Extra for control.Checkpointing.Inputs.
const inputsNote = "inputs"

// noteExperiment records in a checkpoint's notes what identifies the experiment of a job with the settings c.
func noteExperiment(notes map[string]string, c control.Checkpointing) {
	for key, value := range map[string]string{argumentsNote: c.Arguments, inputsNote: c.Inputs, manifestnote.ArrayTask: c.ArrayTask} {
		if value != "" {
			notes[key] = value
		}
	}
}

// otherExperiment returns why a checkpoint with the given notes is from another experiment than a job with the
// settings c, or "" if the job may continue it. What an older gorun has not recorded counts as unchanged.
func otherExperiment(notes map[string]string, c control.Checkpointing) (why string) {
	task, input := notes[manifestnote.ArrayTask], changedInput(notes[inputsNote], c.Inputs)
	changes, _ := changedArguments(notes[argumentsNote], c.Arguments)
	switch {
	case task != "" && task != c.ArrayTask:
		return "belongs to array task " + task
	case task != "" && !c.Implied: // the user may resume a task with more epochs
		return ""
	case len(changes) > 0:
		return "had other arguments (" + strings.Join(changes, "; ") + ")"
	case c.Implied && notes[inputsNote] == control.EncodeArguments(nil):
		return "was not started with --nnodes or on a platform"
	case c.Implied && input != "":
		return "was trained before " + input + " changed"
	}
	return ""
}

// changedInput compares two values of control.Checkpointing.Inputs, and returns the name of the first input that
// differs, or "". It ignores a file that only one job has, because the program may have created it.
func changedInput(before, now string) string {
	was, _ := control.ParseArguments(before)
	is, _ := control.ParseArguments(now)
	if len(was) == 0 || len(is) == 0 {
		return ""
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(was)), slices.Sorted(maps.Keys(is))) {
		compared := strings.HasPrefix(name, "$") || was.Has(name) && is.Has(name)
		if compared && was.Get(name) != is.Get(name) {
			return name
		}
	}
	return ""
}

// runToResume returns the run that this job continues, or "" for the latest.
func (p *process) runToResume(ctx context.Context) (string, error) {
	switch c := p.saves; {
	case c.Run != "":
		run, err := p.archive.Find(ctx, c.Run)
		if errors.Is(err, checkpoint.ErrNoRun) {
			err = BadInput(fmt.Errorf("--resume: %w", err))
		}
		return run, err
	case c.Implied || c.ArrayTask != "":
		runs, err := p.archive.Runs(ctx)
		if err != nil {
			return "", err
		}
		own, err := ownRun(runs, c)
		if err == nil && c.Implied {
			err = p.checkUnfinished(ctx, own)
		}
		return runOf(own), err
	}
	return "", nil
}

// checkUnfinished returns an error that wraps checkpoint.ErrNone if m is the result of a job that has succeeded.
func (p *process) checkUnfinished(ctx context.Context, m checkpoint.Meta) error {
	markers, err := marker.Open(p.saves.Dir, p.lookup)
	if err != nil {
		return err
	}
	defer markers.Close()
	switch finished, err := markers.Finished(ctx, runOf(m), m.Step); {
	case err != nil:
		return &checkpoint.IOError{What: "checkpoints in " + p.saves.Dir, Err: err}
	case finished:
		return onlyOtherRuns{runOf(m), "of this command has finished"}
	}
	return nil
}

// ownRun returns the first of the runs that a job with the settings c may continue. If there is none, the error
// wraps checkpoint.ErrNone.
func ownRun(runs []checkpoint.Meta, c control.Checkpointing) (checkpoint.Meta, error) {
	for _, m := range runs {
		if otherExperiment(m.Extra, c) == "" {
			return m, nil
		}
	}
	if len(runs) == 0 {
		return checkpoint.Meta{}, checkpoint.ErrNone
	}
	return checkpoint.Meta{}, onlyOtherRuns{runOf(runs[0]), otherExperiment(runs[0].Extra, c)}
}

func runOf(m checkpoint.Meta) string { return cmp.Or(m.Lineage, m.Run, m.Job) }

// onlyOtherRuns is the error for a checkpoint location in which all runs are from other experiments.
type onlyOtherRuns struct{ latest, why string }

func (e onlyOtherRuns) Error() string {
	return fmt.Sprintf("the latest run %s: --resume=%s would continue it", e.why, e.latest)
}

func (onlyOtherRuns) Unwrap() error { return checkpoint.ErrNone }
