package sweep

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/gorun-ml/gorun/launcher/words"
)

// The table shows up to bestRows of the best trials, plus up to runningRows running trials.
const (
	bestRows    = 8
	runningRows = 8
)

// introduce prints the sweep's opening lines: the number of trials, the directory, and the values that each
// hyperparameter can take.
func (r *runner) introduce() {
	s := r.study
	head := fmt.Sprintf("sweep of %s in %s", words.Plural(s.most, "trial"), r.Dir)
	if s.most < r.Trials {
		head += " · there are no more combinations"
	}
	if r.ASHA != "" {
		head += " · compared after " + strings.ReplaceAll(strings.Trim(fmt.Sprint(s.rungs), "[]"), " ", ", ") + " epochs"
	}
	if len(s.trials) > 0 {
		head += fmt.Sprintf(" · resuming after trial %d", len(s.trials))
	}
	r.screen.Say("%s", head)
	if was := r.state.Digest; was != "" && r.Digest != "" && was != r.Digest {
		r.screen.Say("the program has changed since this sweep began, and old and new trials are ranked together; "+
			"to start over, remove %s or choose another --dir", r.Dir)
	}
	for _, d := range s.space.dims {
		r.screen.Say("%s: %v", d.name, d.axis)
	}
}

// printResult prints how a trial's job ended. On a terminal it prints only failures, because the live table shows
// the results.
func (r *runner) printResult(t *trial) {
	name := fmt.Sprintf("trial %d of %d (%s)", t.number, r.study.most, r.study.space.describe(t.point))
	switch {
	case t.failed():
		r.screen.Say("%s %s: %s", name, r.study.stateOf(t), t.cause)
	case !r.screen.To.Terminal:
		r.screen.Say("%s: %s", name, r.score(t))
	}
}

// score formats a trial's value and the number of epochs that it trained.
func (r *runner) score(t *trial) string {
	text := r.Metric + " " + figure(t.value())
	if t.epochs > 0 {
		text += " after " + words.Plural(t.epochs, "epoch")
	}
	return text
}

func figure(x float64) string { return strconv.FormatFloat(x, 'g', 5, 64) }

// show draws the live table on a terminal.
func (r *runner) show() {
	if !r.screen.To.Terminal {
		return
	}
	running := r.study.sorted(func(t *trial) bool { return r.jobs[t] != nil }, func(a, b *trial) int { return b.rung - a.rung })
	others := slices.DeleteFunc(r.study.ranking(), func(t *trial) bool { return r.jobs[t] != nil })
	rows := r.table(slices.Concat(others[:min(len(others), bestRows)], running[:min(len(running), runningRows)]))
	r.screen.Draw(append(rows, r.tally()))
}

// finalTable returns a table of the best trials, with a count of the omitted ones.
func (r *runner) finalTable() []string {
	ranking := r.study.ranking()
	shown := ranking[:min(len(ranking), bestRows)]
	rows := r.table(shown)
	if more := len(r.study.trials) - len(shown); more > 0 {
		rows = append(rows, words.Line(fmt.Sprintf("… and %d more, in %s; --json lists all", more, r.Dir)))
	}
	return append(rows, r.tally())
}

// tally returns a line with the number of trials in each state.
func (r *runner) tally() string {
	counts := map[string]int{}
	for _, t := range r.study.trials {
		counts[r.study.stateOf(t)]++
	}
	counts["running"], counts[stateWaiting] = len(r.jobs), counts[stateWaiting]-len(r.jobs)
	text := fmt.Sprintf("%d of %s", len(r.study.trials), words.Plural(r.study.most, "trial"))
	for _, state := range []string{"running", stateWaiting, stateComplete, statePaused, stateDiverged, stateFailed} {
		if counts[state] > 0 {
			text += fmt.Sprintf(" · %d %s", counts[state], state)
		}
	}
	return text
}

// table returns a header line and one line per trial.
func (r *runner) table(trials []*trial) []string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	row := func(cells ...string) {
		for i := range cells {
			cells[i] = words.Line(cells[i])
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t")) // writing to memory cannot fail
	}
	head := []string{"trial", r.Metric, "epochs"}
	for _, d := range r.study.space.dims {
		head = append(head, d.name)
	}
	row(append(head, "state")...)
	for _, t := range trials {
		value, epochs, state := "–", strconv.Itoa(t.epochs), r.study.stateOf(t)
		if len(t.values) > 0 {
			value = figure(t.value())
		}
		if l := r.jobs[t]; l != nil {
			l.follow()
			if all := l.curve.samples(0); len(all) > 0 {
				value = figure(all[len(all)-1].Value)
			}
			epochs, state = strconv.Itoa(l.curve.epoch), "runs on "+l.slots.String()
			if _, alone := l.slots[""]; alone {
				state = "runs on " + words.Plural(l.slots.total(), "rank")
			}
		}
		row(slices.Concat([]string{strconv.Itoa(t.number), value, epochs}, r.study.space.values(t.point), []string{state})...)
	}
	_ = w.Flush() // writing to memory cannot fail
	return strings.Split(strings.TrimSuffix(text.String(), "\n"), "\n")
}
