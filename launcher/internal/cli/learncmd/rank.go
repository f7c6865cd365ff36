package learncmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
)

// learnName is the hidden subcommand that each rank of gorun learn runs.
const learnName = "learn-rank"

// learnRankCommand returns the command that the ranks of gorun learn run. Running it exits the process.
func learnRankCommand() *cobra.Command {
	return &cobra.Command{
		Use: learnName, Hidden: true, DisableFlagParsing: true, Args: cobra.MinimumNArgs(1),
		Run: func(_ *cobra.Command, args []string) {
			debug.SetTraceback("single")
			worker.Main(func(ctx context.Context) error { return learnAsRank(ctx, args[0], args[1:]) })
		},
	}
}

func learnAsRank(ctx context.Context, name string, args []string) error {
	at := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
	if at < 0 {
		return worker.BadInput(fmt.Errorf("unknown model kind %q", name))
	}
	l := newLearnOptions(kinds[at])
	quiet, elsewhere := l.flags.Bool("quiet", false, ""), l.flags.Bool("elsewhere", false, "")
	if err := l.flags.Parse(args); err != nil {
		return worker.BadInput(err)
	}
	l.files = l.flags.Args()
	if err := l.check(); err != nil {
		return worker.BadInput(err)
	}
	var result report
	limited := debug.SetMemoryLimit(-1) < math.MaxInt64 // by GOMEMLIMIT
	first := false
	state := &worker.State{CheckOutput: export.Check(l.output, export.Trained{})} // the launcher may not see the output directory
	err := worker.Run(ctx, state, func(_ context.Context, s *worker.Session) (err error) {
		first = s.Rank() == 0
		if !limited { // make the garbage collector run before memory is exhausted
			sharing := s.Size()
			if *elsewhere {
				sharing = 1
			}
			budget, _ := ram.Budget(sharing)
			debug.SetMemoryLimit(budget / 4 * 3)
		}
		result, err = l.learn(s)
		return err
	})
	if *elsewhere {
		result.Host, _ = os.Hostname() // on error, the verdict still has the host name
	}
	switch { // print after Run, so that a later generation does not repeat the output
	case err != nil || !first:
		return err
	case l.json:
		return result.writeJSON(os.Stdout)
	case *quiet:
		return nil
	}
	return result.writeText(os.Stdout)
}

// learn opens the input files, trains the model, and returns the report to print. Every rank calls it again after
// each change in the job's membership, and it skips work that is already done.
func (l *learnOptions) learn(s *worker.Session) (r report, err error) {
	fresh, err := l.checkSettings(s)
	if err != nil {
		return r, err
	}
	opened, err := table.Open(s, l.table, l.files...)
	if err != nil {
		return r, err
	}
	defer opened.Close()
	if _, ok := opened.Target(); l.predicts && !ok {
		return r, worker.BadInput(errors.New("missing --target: name the column to predict"))
	}
	train, held := opened, (*table.Table)(nil)
	switch file, fraction := l.validation(); {
	case file != "":
		like := l.table
		like.Like = opened
		if held, err = table.Open(s, like, file); err != nil {
			return r, err
		}
		defer held.Close()
	case fraction > 0:
		if train, held = opened.Split(fraction, l.seed); train.Rows() == 0 || held.Rows() == 0 {
			return r, worker.BadInput(fmt.Errorf(
				"--validate %v leaves %d training rows and %d validation rows; choose another fraction",
				fraction, train.Rows(), held.Rows()))
		}
	}
	if fresh { // after opening the table, so that no checkpoint records a misspelled name
		if err := l.storeSettings(s); err != nil {
			return r, err
		}
	}
	in := &fitState{opened: opened, train: train, held: held, rawTrain: train, rawHeld: held, seed: l.seed}
	in.result = report{Kind: l.name, Bundle: l.output, Rows: train.Rows(), Columns: len(opened.Columns()), Read: summarizeInput(opened)}
	if held != nil {
		in.result.Held = held.Rows()
	}
	if file, _ := l.validation(); file != "" {
		_, in.result.Read.SkippedHeld = held.Omitted()
	}
	if l.folds > 0 {
		if in.result.CrossValidation, err = l.crossValidate(s, train); err != nil {
			return r, err
		}
	}
	err = l.fit(s, in)
	return in.result, err
}

// fit applies preprocessing and class weights to the training data, and then trains the model.
func (l *learnOptions) fit(s *worker.Session, in *fitState) error {
	if err := l.preprocess.apply(s, in); err != nil {
		return err
	}
	if err := classWeights(l.classes).apply(s, in); err != nil {
		return err
	}
	return l.learner.fit(s, in)
}
