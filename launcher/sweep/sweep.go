// Package sweep (implementation detail) implements gorun sweep, a hyperparameter search over a program's command-line
// flags. It samples trials with TPE or at random, optionally stops poor trials early with ASHA, and runs the trials as
// gorun jobs. The entry point is Run.
//
// Internally, a study decides which trial is next, based only on past events. The runner writes each event to a
// file before acting on it, and starts a gorun process to train a trial up to each rung.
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

// Config configures a call to Run.
type Config struct {
	Plan
	Trials     int
	Dir        string // directory for the state and the trials' files; "" derives one from the plan
	Checkpoint string // directory or URL for checkpoints; if "", Dir is used with ASHA, and otherwise none are saved

	// Hosts returns the hosts on which trials can run. It is polled throughout the sweep.
	Hosts func(ctx context.Context) ([]Host, error)
	// Shared is true if the hosts belong to a cluster that others also use, and whose hosts may join and leave.
	Shared   bool
	Patience time.Duration // how long to wait for hosts while no trial can run
	MaxNP    int           // maximum number of ranks for a promoted trial

	// Build compiles the plan's program and returns the executable that trials run.
	Build   func() (program string, err error)
	Digest  string   // digest of the program, to detect changes; "" if unknown
	Gorun   string   // path of the gorun executable
	Flags   []string // gorun flags for each job
	Typed   []string // the words before the program in the printed best command line
	Environ []string

	JSON           bool // print the result as JSON
	Stdout, Stderr *os.File
}

// Run runs the sweep until all trials are done or a signal arrives, and prints the result. A returned error is a
// one-line message for the user. No jobs are left running when Run returns.
func Run(ctx context.Context, c Config, signals <-chan os.Signal) error {
	s, err := c.study(c.Trials)
	if err != nil {
		return words.Refuse("%v", err)
	}
	program, err := c.Build()
	if err != nil {
		return err
	}
	c.Dir = cmp.Or(c.Dir, c.defaultDir())
	st, err := openState(c.Dir, s, c.Digest)
	if err != nil {
		return words.Refuse("%s: %v", c.Dir, err)
	}
	defer func() { _ = st.file.Close() }() // every line is already synced
	r := &runner{
		Config: c, study: s, state: st, program: program, screen: &display.Screen{To: journal.NewSink(c.Stderr)},
		jobs: map[*trial]*trialJob{}, ended: make(chan *trialJob), saved: map[*trial]bool{}, backoffs: map[string]backoff{}, interruptions: map[*trial]int{},
	}
	for _, t := range s.trials {
		r.saved[t] = true // an earlier process may have died before removing the checkpoints
	}
	r.introduce()
	if err := r.loop(ctx, signals); err != nil {
		return err
	}
	return r.conclude(ctx)
}
