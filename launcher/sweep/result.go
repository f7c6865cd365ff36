package sweep

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/subjob"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
)

// The states of a trial that is not running.
const (
	stateWaiting  = "waiting"
	statePaused   = "paused"
	stateComplete = "complete"
	stateDiverged = "diverged"
	stateFailed   = "failed"
)

func (s *study) stateOf(t *trial) string {
	switch {
	case t.kind == control.KindNonFinite:
		return stateDiverged
	case t.failed():
		return stateFailed
	case t.due():
		return stateWaiting
	case s.complete(t):
		return stateComplete
	}
	return statePaused
}

// result is the output of gorun sweep --json.
type result struct {
	Dir        string    `json:"dir"`
	Metric     string    `json:"metric"`
	Best       summary   `json:"best"`
	Command    string    `json:"command"`
	Checkpoint string    `json:"checkpoint,omitempty"`
	Plot       string    `json:"plot,omitempty"`
	Trials     []summary `json:"trials"`
}

// summary describes one trial in the output of gorun sweep --json.
type summary struct {
	Trial    int               `json:"trial"`
	State    string            `json:"state"`
	Value    *float64          `json:"value"`
	Epochs   int               `json:"epochs"`
	Seconds  float64           `json:"seconds"`
	Settings map[string]string `json:"settings"`
	Args     []string          `json:"args"`
	Cause    string            `json:"cause,omitempty"`
}

func (s *study) summary(t *trial) summary {
	told := summary{
		Trial: t.number, State: s.stateOf(t), Epochs: t.epochs, Seconds: math.Round(t.seconds*1e3) / 1e3,
		Settings: s.space.settings(t.point), Args: s.space.mask(s.space.arguments(t.point, t.number)), Cause: t.cause,
	}
	if len(t.values) > 0 {
		told.Value = new(t.value())
	}
	return told
}

// conclude prints the result once all trials are done, and removes all checkpoints except the best trial's.
func (r *runner) conclude(ctx context.Context) error {
	best := r.study.best()
	r.tidy(ctx, map[*trial]bool{best: true})
	if best == nil {
		first := r.study.trials[0]
		return &words.Refusal{Status: 1, Text: fmt.Sprintf(
			"all trials failed; the first failure was: %s; see %s", first.cause, filepath.Join(r.Dir, trialName(first), subjob.LogName))}
	}
	all := result{Dir: r.Dir, Metric: r.Metric, Best: r.study.summary(best), Checkpoint: best.saved}
	all.Command = words.Quote(slices.Concat(view.Masked(r.Typed), []string{r.Program}, all.Best.Args))
	for _, t := range r.study.trials {
		all.Trials = append(all.Trials, r.study.summary(t))
	}
	var err error
	if all.Plot, err = r.draw(); err != nil {
		all.Plot = ""
		r.screen.Say("cannot write the plot: %v", err)
	}
	r.screen.Print(r.finalTable()...)
	line := fmt.Sprintf("trial %d is best: %s", best.number, r.score(best))
	if best.saved != "" {
		line += " · checkpoint " + best.saved
	}
	if all.Plot != "" {
		line += " · plot " + all.Plot
	}
	r.screen.Say("%s", line)
	if r.JSON {
		return json.NewEncoder(r.Stdout).Encode(all)
	}
	_, err = fmt.Fprintln(r.Stdout, all.Command)
	return err
}
