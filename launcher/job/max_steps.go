package job

import (
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// atMaxSteps reports whether the job is ending because it reached --max-steps. Such a job stops like one that
// reached --stop-after: the ranks save a checkpoint, report it, and exit. Only its verdict differs.

func (j *Job) atMaxSteps() bool { return j.cause != nil && j.cause.Kind == control.KindMaxSteps }

// counts reports whether the ranks have registered with the job only so that it can count their steps. The ranks of
// a torch.distributed program do that under --max-steps. They form a generation, but otherwise behave like ranks
// that don't use the worker API: they fail, stop and restart together.
func (j *Job) counts() bool { return !j.counted.IsZero() }

// stopCounting clears the state of ranks that registered only to report their steps (see counts), so that the
// restarted ranks can form a new generation.
func (j *Job) stopCounting() {
	j.counted = time.Time{}
	for _, c := range j.members {
		c.fixed = false
	}
}

// judgeMaxSteps turns the verdict into a success if the job reached --max-steps.
func (j *Job) judgeMaxSteps(v *Verdict) {
	if !j.atMaxSteps() {
		return
	}
	v.OK, v.Status, v.Cause, v.MaxStepsReached = true, 0, nil, true
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; c != nil && c.setup != nil {
			v.Setups = append(v.Setups, *c.setup)
		}
	}
}

// maxStepsPhrases returns the summary phrases for a job that reached --max-steps.
func (j *Job) maxStepsPhrases() []string {
	phrases := []string{"reached --max-steps after " + words.Plural(j.steps, "step") + "; the rest of the program was skipped"}
	if j.saves.path != "" {
		phrases = append(phrases, "checkpoint "+j.saves.path)
	}
	return phrases
}
