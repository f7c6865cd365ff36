package scaling

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/words"
)

// none fills a table cell that has no value.
const none = "-"

// title returns the report's heading, which names the program and whether scaling was strong or weak.
func (r Report) title() string {
	program, base := words.Line(r.Program), r.Points[0]
	switch {
	case r.Scaling == strong:
		return fmt.Sprintf("Strong scaling of %s: a global batch of %d", program, base.Batch)
	case r.Scaling == weak && base.Batch > 0:
		return fmt.Sprintf("Weak scaling of %s: a batch of %d per rank", program, base.Batch/base.Ranks)
	case r.Scaling == weak:
		return "Weak scaling of " + program + ": one batch per rank"
	case r.Scaling == mixed:
		return "Scaling of " + program + ": the global batch is neither fixed nor proportional to the ranks"
	}
	return "Throughput of " + program
}

// method returns the report's subheading: the numbers of timed steps, warm-up steps, runs and threads.
func (r Report) method() string {
	repeats := "median of " + words.Plural(r.Repeats, "run")
	switch {
	case !r.Complete:
		repeats = "incomplete"
	case r.Repeats == 1:
		repeats = "1 run"
	}
	return fmt.Sprintf("%s after a warm-up of %d · %s · %s per rank",
		words.Plural(r.Steps, "step"), r.Warmup, repeats, words.Plural(r.Threads, "thread"))
}

// algorithms returns the distinct all-reduce algorithms in the report, in order of first appearance.
func (r Report) algorithms() (names []string) {
	for _, p := range r.Points {
		if p.Algorithm != "" && !slices.Contains(names, p.Algorithm) {
			names = append(names, p.Algorithm)
		}
	}
	return names
}

// writeText writes the table, the bottleneck and the notes.
func (r Report) writeText(w io.Writer) error {
	named := slices.ContainsFunc(r.algorithms(), func(name string) bool { return name != control.AlgorithmAuto })
	t := display.NewTable()
	row := func(cells ...string) {
		if !named {
			cells = slices.Delete(cells, 2, 3)
		}
		t.Row(cells...)
	}
	row("ranks", "hosts", "algorithm", "batch", r.Unit+"/s", "speed-up", "efficiency", "spread",
		"step ms", "compute", "comm", "wait", "other")
	for _, p := range r.Points {
		ranks, batch, spread, s := strconv.Itoa(p.Ranks), none, none, p.Step
		if p.Oversubscribed {
			ranks += "*"
		}
		if p.Batch > 0 {
			batch = strconv.Itoa(p.Batch)
		}
		if p.Predicted {
			spread = "predicted"
		} else if p.Spread != nil {
			spread = percent(*p.Spread)
		}
		share := func(ms float64) string { return percent(ms / s.total()) }
		row(ranks, strconv.Itoa(p.Hosts), cmp.Or(p.Algorithm, none), batch,
			words.Rate(p.PerSecond), fmt.Sprintf("%.2f", p.SpeedUp), percent(p.Efficiency), spread,
			words.Rate(s.total()), share(s.Compute+s.Optimizer), share(s.Comm), share(s.Wait), share(s.Input+s.Other))
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%s\n%s\n\n", r.title(), r.method())
	_ = t.Print(&text) // writing to memory cannot fail
	fmt.Fprintf(&text, "\n%s\n", words.Line(r.Bottleneck))
	for _, note := range r.Notes {
		fmt.Fprintln(&text, words.Line(note))
	}
	_, err := io.WriteString(w, text.String())
	return err
}
