// Package sweep searches for the best values of a program's flags, by running it as many jobs.
//
// A study decides which trial is next, from events alone. The runner writes each event to a file before
// it acts on it, and starts a gorun for each leg of a trial.
package sweep

import (
	"cmp"
	"context"
	"os"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Config is what one call of Run is to do.
type Config struct {
	Plan
	Trials     int
	Dir        string // of the state and the trials' files; "" for one that follows from the plan
	Checkpoint string // folder or bucket for checkpoints; "" for Dir with ASHA, and none without

	// Hosts tells where trials can run. It is asked again and again.
	Hosts func(ctx context.Context) ([]Host, error)
	// Shared says that others use the hosts too, which may come and go.
	Shared   bool
	Patience time.Duration // for hosts, while no trial can train
	MaxNP    int           // ranks that a promoted trial grows to

	// Build returns what trials run in the place of the plan's program.
	Build   func() (program string, err error)
	Digest  string   // changes with the program; "" where it is unknown
	Gorun   string   // the executable
	Flags   []string // of each job
	Typed   []string // what precedes the program in the best command line
	Environ []string

	JSON           bool // the result is for machines
	Stdout, Stderr *os.File
}

// Run searches until all trials are done, or a signal arrives, and tells the result. An error is one
// line for the user; nothing is left running.
func Run(ctx context.Context, c Config, signals <-chan os.Signal) error {
	s, err := c.study(c.Trials)
	if err != nil {
		return words.Refuse("%v", err)
	}
	program, err := c.Build()
	if err != nil {
		return err
	}
	c.Dir = cmp.Or(c.Dir, c.folder())
	st, err := openState(c.Dir, s, c.Digest)
	if err != nil {
		return words.Refuse("%s: %v", c.Dir, err)
	}
	defer func() { _ = st.file.Close() }() // each line is on the disk already
	r := &runner{
		Config: c, study: s, state: st, program: program, screen: &display.Screen{To: journal.NewSink(c.Stderr)},
		legs: map[*trial]*leg{}, ended: make(chan *leg), saved: map[*trial]bool{}, rests: map[string]rest{}, breaks: map[*trial]int{},
	}
	for _, t := range s.trials {
		r.saved[t] = true // it may have died before it could remove them
	}
	r.introduce()
	if err := r.loop(ctx, signals); err != nil {
		return err
	}
	return r.conclude(ctx)
}
