package scaling

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// runner runs the jobs of a benchmark, one at a time.
type runner struct {
	Config
	signals <-chan os.Signal
	screen  *display.Screen
	dir     string          // temporary directory for the jobs' files
	warned  map[string]bool // job warnings that were already printed
	done    []measurement
}

// Run runs a benchmark whose Config has passed Check, and writes its report. If a job fails or a
// signal arrives, it reports what was measured until then, and returns a *words.Refusal.
func Run(c Config, signals <-chan os.Signal) error {
	dir, err := os.MkdirTemp("", "gorun-scaling-")
	if err != nil {
		return words.Refuse("cannot create a directory for the benchmark: %v; set TMPDIR to another location", err)
	}
	defer func() { _ = os.RemoveAll(dir) }() // it is temporary
	c.inherit()
	screen := &display.Screen{To: journal.NewSink(c.Stderr)}
	r := &runner{Config: c, signals: signals, screen: screen, dir: dir, warned: map[string]bool{}}
	err = r.measureAll()
	r.screen.Draw(nil)
	if len(r.done) == 0 {
		return err
	}
	return cmp.Or(err, r.publish(summarize(r.Plan, r.done)))
}

func (r *runner) measureAll() error {
	jobs, variants := r.schedule(), r.variants()
	r.screen.Say("%s of %d steps each, at -np %v", words.Plural(len(jobs), "run"), r.Warmup+r.Steps, r.Ranks)

	// One step at the largest size finds most failures early, and shows how many cores a rank can have.
	setups, _, err := r.runJob("trial run", variants[len(variants)-1], 1)
	if err != nil {
		return err
	}
	r.Threads = cmp.Or(r.Threads, tightest(setups).threadsPerRank())

	for i, v := range jobs {
		label := fmt.Sprintf("run %d of %d", i+1, len(jobs))
		setups, steps, err := r.runJob(label, v, r.Warmup+r.Steps)
		if err != nil {
			return err
		}
		m, ok := measure(v, setups, steps, r.Warmup)
		if !ok {
			return words.Refuse("%s reports no samples or times in the steps after its warm-up: raise --steps", r.Program)
		}
		r.done = append(r.done, m)
		unit := "samples"
		if m.batch == 0 {
			unit = "batches"
		}
		r.screen.Say("%s: %v: %s %s/s", label, v, words.Rate(m.perSecond()), unit)
	}
	return nil
}

// publish writes the plot, the table and the JSON. If the plot cannot be written, the other output is still
// produced.
func (r *runner) publish(report Report) error {
	var svg bytes.Buffer
	plotErr := report.drawSVG(&svg)
	if plotErr == nil {
		plotErr = os.WriteFile(r.Plot, svg.Bytes(), 0o644)
	}
	if plotErr == nil {
		report.Plot = r.Plot
		r.screen.Say("the plot is in %s", r.Plot)
	}
	var err error
	if r.JSON {
		_ = report.writeText(r.Stderr) // the JSON has the same information
		err = json.NewEncoder(r.Stdout).Encode(report)
	} else {
		err = report.writeText(r.Stdout)
	}
	if plotErr != nil {
		return &words.Refusal{Status: control.StatusCheckpoint, Text: fmt.Sprintf("-o %s: %v", r.Plot, words.Reason(plotErr))}
	}
	return err
}
