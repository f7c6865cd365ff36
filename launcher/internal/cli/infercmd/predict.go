package infercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

const verbatimUsage = "write text to CSV unchanged (default: prefix an apostrophe to text that a spreadsheet would run as a formula)"

// predictFlags holds the flags of gorun predict.
type predictFlags struct {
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
	engine  modelarg.Engine
	batch   int
	workers int
	reasons predict.Reasons

	verbatim bool
}

func predictCommand(env *cli.Env) *cobra.Command {
	var o predictFlags
	cmd := &cobra.Command{
		Use: "predict BUNDLE[:VERSION] INPUT -o OUTPUT [flags]", Short: "Run batch inference on a file",
		Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true,
		Long: `Run a model on the rows of INPUT, and write the predictions to OUTPUT (.csv,
.jsonl, .npy or .parquet) in the same order. The default is BUNDLE's newest
version. INPUT is CSV, JSON Lines, Parquet, xlsx, NPY or libsvm data, given as a
file (optionally gzipped), a directory or a quoted glob pattern. To resume after
an interruption, run the same command again. With -np, the rows are divided
among ranks, and a failed rank is replaced. A model from gorun learn finds its
columns by name.`,
		Example: "  gorun predict out/mnist rows.csv -o answers.csv",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 && o.output == "" {
				return launcher.Usage("predict: missing output file; add one, as in -o answers.csv")
			}
			if len(args) == 3 && cmd.Flags().Changed("explain") {
				return launcher.Usage("predict: too many arguments; give the method after =, as in --explain=occlusion")
			}
			if len(args) > 2 && o.output != "" {
				return launcher.Usage("predict: only one INPUT is allowed; use a directory or a quoted pattern, as in 'rows/*.csv'")
			}
			if len(args) != 2 {
				return launcher.Usage("predict: expected a bundle and an input; usage: gorun predict BUNDLE[:VERSION] INPUT -o OUTPUT")
			}
			if o.batch < 1 || o.workers < 0 {
				return launcher.Usage("predict: --batch must be positive, and --workers must not be negative")
			}
			if err := control.CheckThreads(env.Options.Threads); err != nil {
				return launcher.Usage(fmt.Sprintf("predict: --threads %d: %v", env.Options.Threads, err))
			}
			return runPredict(env, cmd, o, args[0], args[1])
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVarP(&o.output, "output", "o", "", "write the predictions to `FILE`")
	f.StringSliceVar(&o.columns, "columns", nil, "`NAMES` of the table columns to feed to the model, in input order")
	f.StringSliceVar(&o.missing, "missing", nil, "replace missing values with `NUMBERS`: one for all columns, or one per column")
	f.BoolVar(&o.strict, "strict", false, "reject categories not seen in training (default: warn and treat them as missing)")
	f.StringVar(&o.charset, "encoding", "", "text `ENCODING` of INPUT, such as windows-1252 (default: detected)")
	f.StringSliceVar(&o.names, "names", nil, "column `NAMES` for an INPUT without a header; ... stands for the remaining columns")
	cmdline.ConventionFlags(f, &o.decimal, &o.order)
	f.StringSliceVar(&o.answers, "answers", nil, "`LIST` of fields to write per prediction, from "+predict.AnswerNames()+
		" (default: output; label,probabilities for a tabular classifier)")
	f.StringSliceVar(&o.keep, "keep", nil, "copy the INPUT columns with these `NAMES`, such as an ID, to the output")
	f.BoolVar(&o.verbatim, "verbatim-csv", false, verbatimUsage)
	explainFlags(f, &o.reasons)
	f.StringVar(&o.key, "key", "", "require the bundle to be signed by a public key in `FILE` (PEM); see gorun bundle sign")
	o.engine.AddFlag(f)
	f.IntVar(&o.batch, "batch", 256, "run the model on batches of `N` rows")
	f.IntVar(&o.workers, "workers", 0, "without -np, run `N` batches concurrently (default: one per core)")
	f.IntVar(&env.Options.Threads, "threads", 0, "compute on up to `N` threads, per rank with -np (default: one per core)")
	f.StringVarP(&env.Ranks, "np", "n", "", "divide the rows among `N` ranks; also -np")
	env.Hosts.AddSSHFlags(f)
	return cmd
}

func runPredict(env *cli.Env, cmd *cobra.Command, o predictFlags, bundle, input string) (err error) {
	shared := cmd.Flags().Changed("np") || cmd.Flags().Changed("host") || cmd.Flags().Changed("hostfile")
	if shared && o.workers != 0 {
		return launcher.Usage("predict: --workers applies only without -np: each rank of -np computes one batch at a time")
	}
	reasons, err := explainOptions(cmd.Flags(), o.reasons)
	if err != nil {
		return err
	}
	if shared { // before claiming the output, because only the first of several Slurm tasks proceeds
		selector := hostsel.New(env)
		if err := selector.Select(cmd); err != nil || selector.Idle() {
			return err
		}
	}
	keys, err := modelarg.TrustedKeys(o.key)
	if err != nil {
		return cli.Refuse("predict", err)
	}
	open, err := o.engine.ConsumingOpener(1)
	if err != nil {
		return cli.Refuse("predict", err)
	}
	dir, version, named := modelarg.SplitVersion(bundle)
	if named && version == 0 { // in a request, 0 would mean the newest version
		return cli.Refuse("predict", fmt.Errorf("bundle %s has no version 0", dir))
	}
	if dir, input, err = fetchPredictInputs(cmd.Context(), env, dir, input); err != nil {
		return cli.Refuse("predict", err)
	}
	begun := time.Now() // the reported time includes reading the input
	plan, err := predict.New(predict.Request{
		Bundle: dir, Version: version, Trusted: keys, Input: input, Columns: o.columns, Output: o.output,
		Batch: o.batch, Engine: string(o.engine), Answers: o.answers, Keep: o.keep,
		Missing: o.missing, Encoding: o.charset, Names: o.names, Strict: o.strict, Reasons: reasons, Verbatim: o.verbatim,
		Decimal: o.decimal, DateOrder: o.order,
	}, open)
	if err != nil {
		return cli.Refuse("predict", err)
	}
	if plan.Reasons != nil {
		fmt.Fprintf(os.Stderr, "gorun: explaining by %s\n", plan.Reasons.Method)
	}
	if plan.Counted {
		fmt.Fprintf(os.Stderr, "gorun: the first row of %s was treated as a header; if it is data, add a line of column names above it\n", input)
	}
	if len(plan.Guessed) > 0 {
		fmt.Fprintf(os.Stderr, "gorun: warning: passing these columns to the model, in this order: %q; use --columns to change that\n", plan.Guessed)
	}
	for _, note := range plan.Notes {
		fmt.Fprintf(os.Stderr, "gorun: note: %s\n", note)
	}
	for _, u := range plan.Unseen {
		fmt.Fprintf(os.Stderr, "gorun: warning: %s, %s\n", input, u)
	}
	w, err := predict.NewWorker(plan, open)
	if err != nil {
		return cli.Refuse("predict", err)
	}
	strange, err := w.Strange()
	if err != nil {
		return cli.Refuse("predict", err)
	}
	if strange != "" {
		fmt.Fprintf(os.Stderr, "gorun: warning: %s\n", strange)
	}
	done, claim, err := plan.Begin()
	if err != nil {
		return cli.Refuse("predict", err)
	}
	defer func() { err = errors.Join(err, claim.Close()) }()
	if done > 0 {
		done = plan.RowsDone(plan.Parts())
		fmt.Fprintf(os.Stderr, "gorun: resuming: %d of %d rows are already done\n", done, plan.Rows)
	}
	if shared {
		err = predictRanks(env, cmd, plan.Output)
	} else {
		err = predictLocally(cmd.Context(), env, w, plan, done, localWorkers(o.workers, env.Options.Threads))
	}
	if err != nil || env.Status != 0 {
		return err
	}
	if err := w.Finish(); err != nil {
		return outputError(err)
	}
	guarded, err := w.Guarded()
	if err != nil {
		return outputError(err)
	}
	if guarded > 0 {
		fmt.Fprintf(os.Stderr, "gorun: warning: %s: %s\n", o.output, rows.GuardNotice(guarded))
	}
	took := time.Since(begun).Seconds()
	fmt.Fprintf(os.Stderr, "gorun: %d rows to %s · %.1f s · %.0f rows/s\n", plan.Rows, o.output, took, float64(plan.Rows)/took)
	return nil
}

// localWorkers returns the number of concurrent batches for the values of --workers and --threads, where 0 is the
// default. Without -np, each batch runs on one thread.
func localWorkers(workers, threads int) int {
	workers = cmp.Or(workers, threads, runtime.GOMAXPROCS(0))
	return min(workers, cmp.Or(threads, workers))
}

// predictLocally runs the prediction in this process. done is the number of rows that an earlier attempt completed.
func predictLocally(ctx context.Context, env *cli.Env, w *predict.Worker, plan *predict.Plan, done, workers int) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	env.Listen()
	var received os.Signal
	var listening sync.WaitGroup
	listening.Go(func() {
		select {
		case received = <-env.Signals:
			stop()
		case <-ctx.Done():
		}
	})
	progress := progressCounter{rows: plan.Rows, done: done, last: time.Now(), to: os.Stderr}
	err := predict.Run(ctx, w, workers, progress.add)
	stop()
	listening.Wait()
	switch {
	case received != nil:
		env.Status = 130
		if s, ok := received.(syscall.Signal); ok {
			env.Status = 128 + int(s)
		}
		fmt.Fprintf(os.Stderr, "gorun: predict: %v: partial results are kept in %s.parts; run the same command to resume\n", received, plan.Output)
		return nil
	case errors.As(err, new(*predict.InputError)):
		return cli.Refuse("predict", err)
	case err != nil:
		return outputError(err)
	}
	return nil
}

// outputError wraps a failure to write the predictions.
func outputError(err error) error {
	err = &checkpoint.IOError{What: "answers", Err: err}
	return &launcher.Refusal{Status: control.StatusCheckpoint, Text: "predict: " + err.Error()}
}

// A progressCounter periodically prints the number of completed rows.
type progressCounter struct {
	rows int
	to   io.Writer

	mu   sync.Mutex
	done int
	last time.Time
}

const progressInterval = 5 * time.Second

func (c *progressCounter) add(rows int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done += rows
	if now := time.Now(); now.Sub(c.last) >= progressInterval {
		c.last = now
		fmt.Fprintf(c.to, "gorun: %d of %d rows\n", c.done, c.rows)
	}
}
