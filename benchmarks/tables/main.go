// Command tables compares gorun's tabular learners with XGBoost, LightGBM, scikit-learn, hnswlib and Spark MLlib.
// The tools run alternately, with the same files and the same number of threads.
//
//	benchmarks/tables/run.sh                      # all comparisons; installs the other tools
//	benchmarks/tables/run.sh -parts trees,kill
//
// It prints one line of CSV per run, and saves the CSV and a plot in benchmarks/results.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/worker"
)

// bench holds the flags and the state of one invocation.
type bench struct {
	gorun, python   string
	data, results   string // directories
	parts           string
	threads, rounds int
	short           bool

	scratch string
	peers   *python
	rows    []row
	out     io.Writer
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "rank" {
		path := os.Args[2]
		os.Args = os.Args[:1]
		worker.Main(func(ctx context.Context) error { return rank(ctx, path) })
		return
	}
	b := bench{out: os.Stdout}
	cache, _ := os.UserCacheDir() // on error, the data goes in the working directory
	flag.StringVar(&b.gorun, "gorun", "bin/gorun", "path of the gorun launcher")
	flag.StringVar(&b.python, "python", "python3", "Python interpreter with the libraries to compare against")
	flag.StringVar(&b.data, "data", filepath.Join(cache, "gorun", "benchmark-tables"), "cache `directory` for the data sets (1.5 GB)")
	flag.StringVar(&b.results, "results", "benchmarks/results", "`directory` for the CSV and the plot")
	flag.StringVar(&b.parts, "parts", partNames(), "comma-separated parts to run")
	flag.IntVar(&b.threads, "threads", 2, "number of threads for other libraries, and of single-threaded ranks for gorun")
	flag.IntVar(&b.rounds, "rounds", 1, "number of times to repeat all runs")
	flag.BoolVar(&b.short, "short", false, "smoke test with tiny tables; the result file names end in -short")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := b.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "tables:", err)
		os.Exit(1)
	}
}

// chosen returns the comparisons that the -parts flag selects. It also validates -threads and -rounds.
func (b *bench) chosen() (some []taskGroup, err error) {
	for name := range strings.SplitSeq(b.parts, ",") {
		at := slices.IndexFunc(parts, func(p taskGroup) bool { return p.name == name })
		if at < 0 {
			return nil, fmt.Errorf("-parts %s: want some of %s", name, partNames())
		}
		some = append(some, parts[at])
	}
	if b.threads < 1 || b.rounds < 1 {
		return nil, errors.New("-threads and -rounds must be above 0")
	}
	return some, nil
}

// run runs the selected parts. It continues after a part fails, and saves all results.
func (b *bench) run(ctx context.Context) error {
	chosen, err := b.chosen()
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(b.data, 0o700), os.MkdirAll(b.results, 0o777)); err != nil {
		return err
	}
	if b.scratch, err = os.MkdirTemp(b.data, "run-"); err != nil { // use the data directory, because /tmp may be in memory
		return err
	}
	defer os.RemoveAll(b.scratch)
	fmt.Fprintln(b.out, header)
	var failed []error
	for _, p := range slices.Repeat(chosen, b.rounds) {
		began := time.Now()
		if err := b.measure(ctx, p); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", p.name, err))
		}
		fmt.Fprintf(os.Stderr, "tables: the part %s took %.0f s\n", p.name, time.Since(began).Seconds())
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(append(failed, b.keep())...)
}

// measure runs a part with its own Python process, so that Spark's JVM is not still running during other parts.
func (b *bench) measure(ctx context.Context, p taskGroup) (err error) {
	if b.peers, err = startPython(ctx, b.python, b.scratch, b.threads); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.peers.close()) }()
	for _, t := range p.tasks {
		if t, err = b.prepare(t); err != nil {
			return err
		}
		if err := p.measure(ctx, b, p, t); err != nil {
			return fmt.Errorf("%s of %s: %w", t.Kind, t.Data, err)
		}
	}
	return nil
}
