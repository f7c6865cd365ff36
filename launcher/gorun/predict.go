//go:build !train

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// predictName is the command that gorun starts itself with, for each rank of a prediction.
const predictName = "predict-rank"

const verbatimUsage = "write texts to CSV unchanged (default: an apostrophe before what a spreadsheet would run as a formula)"

// predicting is the flags of gorun predict.
type predicting struct {
	output  string
	columns []string
	answers []string
	keep    []string
	missing []string
	strict  bool
	charset string
	names   []string
	decimal string
	order   string
	key     string
	engine  choice
	batch   int
	workers int
	reasons predict.Reasons

	verbatim bool
}

func (c *command) predictCommand() *cobra.Command {
	var o predicting
	cmd := &cobra.Command{
		Use: "predict BUNDLE[:VERSION] INPUT -o OUTPUT [flags]", Short: "Answer the rows of a file with a trained model", Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true,
		Long: "Answer the rows of INPUT with a version of BUNDLE's model, the newest if none is named, in their\n" +
			"order, to OUTPUT (.csv, .jsonl, .npy or .parquet). INPUT is CSV, JSON Lines, Parquet, xlsx, NPY or\n" +
			"libsvm: a file, which may be packed with gzip, a folder, or a pattern in quotes. To resume after\n" +
			"an interruption, give the same command again. With -np, ranks share the rows; one that is lost\n" +
			"is replaced. A model of gorun learn finds its columns by their names.",
		Example: "  gorun predict out/mnist rows.csv -o answers.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && o.output == "" {
				return launcher.Usage("predict: name a file for the answers, as in -o answers.csv")
			}
			if len(args) == 3 && cmd.Flags().Changed("explain") {
				return launcher.Usage("predict: one argument too many: name a method with =, as in --explain=occlusion")
			}
			if len(args) > 2 && o.output != "" {
				return launcher.Usage("predict: one INPUT only: name a folder, or put a pattern in quotes, as in 'rows/*.csv'")
			}
			if len(args) != 2 {
				return launcher.Usage("predict: of what, to where? gorun predict BUNDLE[:VERSION] INPUT -o OUTPUT")
			}
			if o.batch < 1 || o.workers < 0 {
				return launcher.Usage("predict: --batch must be above 0, --workers not below")
			}
			return c.predict(cmd, o, args[0], args[1])
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&o.output, "output", "o", "", "write the answers to `FILE`")
	f.StringSliceVar(&o.columns, "columns", nil, "`NAMES` of a table's columns that go to the model, in its order")
	f.StringSliceVar(&o.missing, "missing", nil, "`NUMBERS` that stand for missing values: one, or one for each column")
	f.BoolVar(&o.strict, "strict", false, "refuse a category that training never saw (default: take it as missing, and warn)")
	f.StringVar(&o.charset, "encoding", "", "the input's `ENCODING`, such as windows-1252, where it isn't found out")
	f.StringSliceVar(&o.names, "names", nil, "the columns' `NAMES`, where INPUT has no header; ... stands for all others")
	conventionFlags(f, &o.decimal, &o.order)
	f.StringSliceVar(&o.answers, "answers", nil, "what to write of each answer, a `LIST` of "+predict.AnswerNames()+" (default output; label,probabilities for a table's classes)")
	f.StringSliceVar(&o.keep, "keep", nil, "`NAMES` of columns of INPUT to write before the answers, as an id")
	f.BoolVar(&o.verbatim, "verbatim-csv", false, verbatimUsage)
	reasonFlags(f, &o.reasons)
	f.StringVar(&o.key, "key", "", "the bundle must be signed by a public key in `FILE`, PEM: see gorun bundle sign")
	o.engine.flag(f)
	f.IntVar(&o.batch, "batch", 256, "rows that go through the model at once")
	f.IntVar(&o.workers, "workers", 0, "batches at once, without -np (default: one a core)")
	f.StringVarP(&c.ranks, "np", "n", "", "share the rows out to `N` ranks, also as -np N")
	c.where.named(f)
	return cmd
}

func (c *command) predict(cmd *cobra.Command, o predicting, bundle, input string) (err error) {
	shared := cmd.Flags().Changed("np") || cmd.Flags().Changed("host") || cmd.Flags().Changed("hostfile")
	if shared && o.workers != 0 {
		return launcher.Usage("predict: --workers is for one process: each rank of -np computes one batch at a time")
	}
	reasons, err := askedReasons(cmd.Flags(), o.reasons)
	if err != nil {
		return err
	}
	if shared { // before anything is claimed: of several tasks only the first works
		if err := c.hosts(cmd); err != nil || c.waits {
			return err
		}
	}
	keys, err := trusted(o.key)
	if err != nil {
		return refused("predict", err)
	}
	open, err := o.engine.opener(runtime.GOMAXPROCS(0))
	if err != nil {
		return refused("predict", err)
	}
	dir, version, named := versioned(bundle)
	if named && version == 0 { // which is the newest in a request
		return refused("predict", fmt.Errorf("bundle %s has no version 0", dir))
	}
	if dir, input, err = c.fetchFor(cmd.Context(), dir, input); err != nil {
		return refused("predict", err)
	}
	begun := time.Now() // reading the input is a part of the work
	plan, err := predict.New(predict.Request{
		Bundle: dir, Version: version, Trusted: keys, Input: input, Columns: o.columns, Output: o.output, Batch: o.batch, Engine: string(o.engine), Answers: o.answers, Keep: o.keep,
		Missing: o.missing, Encoding: o.charset, Names: o.names, Strict: o.strict, Reasons: reasons, Verbatim: o.verbatim,
		Decimal: o.decimal, DateOrder: o.order,
	}, open)
	if err != nil {
		return refused("predict", err)
	}
	if plan.Reasons != nil {
		fmt.Fprintf(os.Stderr, "gorun: explaining by %s\n", plan.Reasons.Method)
	}
	if plan.Counted {
		fmt.Fprintf(os.Stderr, "gorun: the first row of %s was taken for a header: if it is data, put a line with the columns' names above it\n", input)
	}
	if len(plan.Guessed) > 0 {
		fmt.Fprintf(os.Stderr, "gorun: warning: these go to the model, in this order: %q; if it wants another, give it by --columns\n", plan.Guessed)
	}
	for _, note := range plan.Notes {
		fmt.Fprintf(os.Stderr, "gorun: note: %s\n", note)
	}
	for _, u := range plan.Unseen {
		fmt.Fprintf(os.Stderr, "gorun: warning: %s, %s\n", input, u)
	}
	w, err := predict.NewWorker(plan, open)
	if err != nil {
		return refused("predict", err)
	}
	strange, err := w.Strange()
	if err != nil {
		return refused("predict", err)
	}
	if strange != "" {
		fmt.Fprintf(os.Stderr, "gorun: warning: %s\n", strange)
	}
	done, claim, err := plan.Begin()
	if err != nil {
		return refused("predict", err)
	}
	defer func() { err = errors.Join(err, claim.Close()) }()
	if done > 0 {
		done = plan.RowsDone(plan.Parts())
		fmt.Fprintf(os.Stderr, "gorun: going on: %d of %d rows were done before\n", done, plan.Rows)
	}
	if shared {
		err = c.predictRanks(cmd, plan.Output)
	} else {
		err = c.predictHere(cmd.Context(), w, plan, done, o.workers)
	}
	if err != nil || c.status != 0 {
		return err
	}
	if err := w.Finish(); err != nil {
		return unwritten(err)
	}
	guarded, err := w.Guarded()
	if err != nil {
		return unwritten(err)
	}
	if guarded > 0 {
		fmt.Fprintf(os.Stderr, "gorun: warning: %s: %s\n", o.output, rows.GuardNotice(guarded))
	}
	took := time.Since(begun).Seconds()
	fmt.Fprintf(os.Stderr, "gorun: %d rows to %s · %.1f s · %.0f rows/s\n", plan.Rows, o.output, took, float64(plan.Rows)/took)
	return nil
}

// predictHere computes in this process. done is the number of rows that were done before.
func (c *command) predictHere(ctx context.Context, w *predict.Worker, plan *predict.Plan, done, workers int) error {
	if workers == 0 {
		workers = runtime.GOMAXPROCS(0)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c.listen()
	var received os.Signal
	var listening sync.WaitGroup
	listening.Go(func() {
		select {
		case received = <-c.signals:
			stop()
		case <-ctx.Done():
		}
	})
	said := counter{rows: plan.Rows, done: done, last: time.Now(), to: os.Stderr}
	err := predict.Run(ctx, w, workers, said.add)
	stop()
	listening.Wait()
	switch {
	case received != nil:
		c.status = 130
		if s, ok := received.(syscall.Signal); ok {
			c.status = 128 + int(s)
		}
		fmt.Fprintf(os.Stderr, "gorun: predict: %v: what is done stays in %s.parts: give the same command to go on\n", received, plan.Output)
		return nil
	case errors.As(err, new(*predict.InputError)):
		return refused("predict", err)
	case err != nil:
		return unwritten(err)
	}
	return nil
}

// unwritten is a disk that failed.
func unwritten(err error) error {
	err = &checkpoint.IOError{What: "answers", Err: err}
	return &launcher.Refusal{Status: control.StatusCheckpoint, Text: "predict: " + err.Error()}
}

// counter says how far it is, now and then.
type counter struct {
	rows int
	to   io.Writer

	mu   sync.Mutex
	done int
	last time.Time
}

const countEvery = 5 * time.Second

func (c *counter) add(rows int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done += rows
	if now := time.Now(); now.Sub(c.last) >= countEvery {
		c.last = now
		fmt.Fprintf(c.to, "gorun: %d of %d rows\n", c.done, c.rows)
	}
}

// predictRanks has ranks of a job compute, on the hosts that are chosen.
func (c *command) predictRanks(cmd *cobra.Command, output string) error {
	self, err := itself()
	if err != nil {
		return refused("predict", err)
	}
	o := &c.options
	o.Program, o.Args, o.Own = self, []string{predictName, output}, true
	o.RestartsSet = true // what is done stays, so all ranks may begin again too
	if o.NP, err = c.np(cmd); err != nil {
		return err
	}
	o.Command = os.Args[1:]
	o.ProgramAt = len(o.Command)
	return c.launch()
}

// predictRankCommand is what the ranks of a prediction run. It doesn't return.
func predictRankCommand() *cobra.Command {
	return &cobra.Command{
		Use: predictName, Hidden: true, DisableFlagParsing: true, Args: arguments(1, 1),
		Run: func(_ *cobra.Command, args []string) {
			worker.Main(func(ctx context.Context) error {
				plan, err := predict.Read(args[0])
				if err != nil {
					return worker.BadInput(err)
				}
				open, err := choice(plan.Engine).opener(runtime.GOMAXPROCS(0))
				if err != nil {
					return worker.BadInput(err)
				}
				w, err := predict.NewWorker(plan, open)
				if err != nil {
					return worker.BadInput(err)
				}
				return worker.Run(ctx, new(worker.State), func(ctx context.Context, s *worker.Session) error {
					last := time.Now()
					err := predict.Share(ctx, w, s.Comm(), func(parts int) {
						if now := time.Now(); now.Sub(last) >= countEvery {
							last = now
							s.Log("%d of %d rows", plan.RowsDone(parts), plan.Rows)
						}
					})
					if errors.As(err, new(*predict.InputError)) {
						return worker.BadInput(err)
					}
					if errors.As(err, new(*fs.PathError)) {
						return &checkpoint.IOError{What: "answers", Err: err}
					}
					return err
				})
			})
		},
	}
}
