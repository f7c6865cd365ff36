package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Usually --resume continues the latest run, whatever its arguments. But the tasks of a job array share one command
// line, and on a platform gorun resumes unasked. These jobs continue only a run of their own experiment.

// programNote is the key in a checkpoint's Meta.Extra for control.Checkpointing.Program.
const programNote = "program_digest"

// noteExperiment records in a checkpoint's notes what identifies the experiment of a job with the settings c.
func noteExperiment(notes map[string]string, c control.Checkpointing) {
	for key, value := range map[string]string{argumentsNote: c.Arguments, programNote: c.Program, manifestnote.ArrayTask: c.ArrayTask} {
		if value != "" {
			notes[key] = value
		}
	}
}

// otherExperiment returns why a checkpoint with the given notes is from another experiment than a job with the
// settings c, or "" if the job may continue it. What an older gorun has not recorded counts as unchanged.
func otherExperiment(notes map[string]string, c control.Checkpointing) (why string) {
	task, program := notes[manifestnote.ArrayTask], notes[programNote]
	changes, _ := changedArguments(notes[argumentsNote], c.Arguments)
	switch {
	case task != "" && task != c.ArrayTask:
		return "belongs to array task " + task
	case task != "" && !c.Implied: // the user may resume a task with more epochs
		return ""
	case len(changes) > 0:
		return "had other arguments (" + strings.Join(changes, "; ") + ")"
	case c.Implied && program != "" && program != c.Program:
		return "was trained by a different program"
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
		return ownRun(runs, c)
	}
	return "", nil
}

// ownRun returns the first of the runs that a job with the settings c may continue. If there is none, the error
// wraps checkpoint.ErrNone.
func ownRun(runs []checkpoint.Meta, c control.Checkpointing) (string, error) {
	for _, m := range runs {
		if otherExperiment(m.Extra, c) == "" {
			return runOf(m), nil
		}
	}
	if len(runs) == 0 {
		return "", checkpoint.ErrNone
	}
	return "", onlyOtherRuns{runOf(runs[0]), otherExperiment(runs[0].Extra, c)}
}

func runOf(m checkpoint.Meta) string { return cmp.Or(m.Lineage, m.Run, m.Job) }

// onlyOtherRuns is the error for a checkpoint location in which all runs are from other experiments.
type onlyOtherRuns struct{ latest, why string }

func (e onlyOtherRuns) Error() string {
	return fmt.Sprintf("the latest run %s: --resume=%s would continue it", e.why, e.latest)
}

func (onlyOtherRuns) Unwrap() error { return checkpoint.ErrNone }
